//! Gets an answer from a flag or from the terminal.

pub(super) use super::typed::NONE;
use super::{
    caller,
    error::InitError,
    grammar::{self, Grammar},
    input::Input,
    typed,
};

/// A question, and the flag that answers it. The example is valid, so that each answer can be checked before
/// the next question.
#[derive(Clone, Copy)]
pub(super) struct Question<'a> {
    pub(super) text: &'a str,
    pub(super) flag: &'static str,
    pub(super) grammar: Grammar,
    pub(super) example: &'a str,
}

/// Where the answers come from, unless a flag gives them.
pub(super) type Ask<'a> = &'a Input<'a>;

// === impl Question ===

impl Question<'static> {
    /// The base of a question that has no flag.
    pub(super) const EXTRA: Self =
        Self { text: "", flag: "answer", grammar: grammar::any, example: "" };

    pub(super) const UPSTREAM: Self = Self {
        text: "Where is your API?",
        flag: "--upstream",
        grammar: grammar::any,
        example: "http://127.0.0.1:9000",
    };

    pub(super) const PATH: Self = Self {
        text: "Which path has the requests that must not run twice?",
        flag: "--path",
        grammar: grammar::path,
        example: "/v1/charges",
    };
}

impl Question<'_> {
    /// Takes the `given` flag, or asks until the answer has no mistake.
    pub(super) fn answer(
        &self,
        given: Option<&str>,
        ask: Ask<'_>,
        mistake: impl Fn(&str) -> Option<String>,
    ) -> Result<String, InitError> {
        self.read(given, ask, |answer| mistake(answer).map_or_else(|| Ok(answer.to_owned()), Err))
    }

    /// Like [`answer`](Self::answer), but returns what `read` makes of it.
    pub(super) fn read<T>(
        &self,
        given: Option<&str>,
        ask: Ask<'_>,
        read: impl Fn(&str) -> Result<T, String>,
    ) -> Result<T, InitError> {
        let mut remark = String::new();
        loop {
            let answer = given.map(str::to_owned).or_else(|| self.ask(&remark, ask));
            let answer = answer.ok_or(InitError::Unanswered(self.flag))?;
            let answer = typed::answer(&answer, self.example);
            let doubt = (self.grammar)(&answer).err().filter(|_| answer != self.example);
            let mistake = match (read(&answer), doubt) {
                (Ok(value), None) => return Ok(value),
                (Err(mistake), _) | (Ok(_), Some(mistake)) => mistake,
            };
            if given.is_some() {
                return Err(InitError::Mistake { flag: self.flag, mistake });
            }
            remark = ask.refuse(self.flag, &mistake)?;
        }
    }

    /// Asks until the caller has no `mistake`.
    pub(super) fn caller(
        &self,
        given: Option<&str>,
        ask: Ask<'_>,
        mistake: impl Fn(&str) -> Option<String>,
    ) -> Result<String, InitError> {
        self.read(given, ask, |answer| {
            let caller = caller::read(answer)?;
            mistake(&caller).map_or(Ok(caller), Err)
        })
    }

    /// Asks a question that has no flag. `None` without a dialogue, or if nobody answers.
    pub(super) fn offer<T>(
        &self,
        ask: Ask<'_>,
        read: impl Fn(&str) -> Result<T, String>,
    ) -> Result<Option<T>, InitError> {
        if !ask.has_asked() {
            return Ok(None);
        }
        match self.read(None, ask, read) {
            Err(InitError::Unanswered(_)) => Ok(None),
            answer => answer.map(Some),
        }
    }

    /// Takes the `default` if nobody answers.
    pub(super) fn answer_or(
        &self,
        default: &str,
        given: Option<&str>,
        ask: Ask<'_>,
        mistake: impl Fn(&str) -> Option<String>,
    ) -> Result<String, InitError> {
        match self.answer(given, ask, mistake) {
            Err(InitError::Unanswered(_)) => Ok(default.to_owned()),
            answer => answer,
        }
    }

    /// No answer is a no.
    pub(super) fn is_yes(&self, given: Option<&str>, ask: Ask<'_>) -> Result<bool, InitError> {
        match self.read(given, ask, typed::yes_or_no) {
            Err(InitError::Unanswered(_)) => Ok(false),
            answer => answer,
        }
    }

    /// An empty line means the example. Where a guess would be unsafe, the example is empty.
    fn ask(&self, remark: &str, ask: Ask<'_>) -> Option<String> {
        let example =
            if self.example.is_empty() { String::new() } else { format!("[{}] ", self.example) };
        let answer = ask.line(&format!("{remark}{} {example}", self.text))?;
        Some(if answer.is_empty() { self.example.to_owned() } else { answer })
    }
}
