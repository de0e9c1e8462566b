//! Checks each answer in its recipe, and asks the questions that several recipes have.

use oncegate_core::settings::Environment;

use super::{
    Init,
    error::InitError,
    grammar,
    kind::Kind,
    login, path,
    question::{Ask, NONE, Question},
    recipe::{self, FirstVerifier, RouteRecipe},
    typed,
};
use crate::{config, verifier};

/// A recipe with the answers so far, and examples in place of the others.
pub(super) struct Draft<'a> {
    pub(super) arguments: &'a Init,
    pub(super) environment: &'a dyn Environment,
    pub(super) ask: Ask<'a>,
    pub(super) recipe: RouteRecipe,
    pub(super) verifier: Option<FirstVerifier>,
    /// Those with which the routes of the file that exists check their callers.
    pub(super) verifiers_of_file: Vec<verifier::Settings>,
    /// The parts of the scope, with commas between them.
    pub(super) caller: String,
    /// An upstream of the file that exists, in place of the recipe's.
    pub(super) upstream: Option<String>,
    /// Keeps a provider's requests apart from the others of the file that exists.
    pub(super) host: Option<String>,
    /// The user has said no to `store_key: always`.
    pub(super) has_declined_names: bool,
    /// The notes that ask for a change of the file, or that the first start needs.
    pub(super) notes: String,
    /// All other notes.
    pub(super) remarks: String,
}

const CALLER: Question<'_> = Question {
    text: "\
Who is the caller? Name something that stays the same for an account.
  X-Api-Key         a header, like this one
  cookie:sessionid  the session cookie of a browser
  claim:sub         a claim of an OAuth token, which the gateway then verifies
  none              there is only one caller, and nobody else can reach the gateway
Which applies?",
    flag: "--caller",
    grammar: grammar::caller,
    example: "X-Api-Key",
};

// === impl Draft ===

impl<'a> Draft<'a> {
    pub(super) fn new(
        kind: Kind,
        arguments: &'a Init,
        environment: &'a dyn Environment,
        ask: Ask<'a>,
    ) -> Self {
        let (recipe, notes) = (kind.recipe(), String::new());
        Self {
            arguments,
            environment,
            ask,
            recipe,
            verifier: None,
            verifiers_of_file: Vec::new(),
            caller: String::new(),
            upstream: None,
            host: None,
            has_declined_names: false,
            notes,
            remarks: String::new(),
        }
    }

    /// Asks until the recipe has no mistake after the `change`, and then makes it.
    pub(super) fn put(
        &mut self,
        question: &Question<'_>,
        given: Option<&str>,
        change: impl Fn(&mut RouteRecipe, &str) -> Result<(), String>,
    ) -> Result<String, InitError> {
        let answer = question.answer(given, self.ask, |answer| {
            let mut tried = self.recipe.clone();
            let mistake = change(&mut tried, answer).err();
            mistake.or_else(|| (tried != self.recipe).then(|| tried.mistake(self.environment))?)
        })?;
        let flag = question.flag;
        change(&mut self.recipe, &answer)
            .map_err(|mistake| InitError::Mistake { flag, mistake })?;
        Ok(answer)
    }

    /// Like [`put`](Self::put), but takes the example if nobody answers.
    pub(super) fn put_or_example(
        &mut self,
        question: &Question<'_>,
        given: Option<&str>,
        change: impl Fn(&mut RouteRecipe, &str) -> Result<(), String>,
    ) -> Result<String, InitError> {
        match self.put(question, given, &change) {
            Err(InitError::Unanswered(_)) => self.put(question, Some(question.example), change),
            answer => answer,
        }
    }

    pub(super) fn note(&mut self, text: &str) {
        self.notes.extend(["note: ", text, "\n"]);
    }

    /// Like [`note`](Self::note), for a text that needs no change of the file.
    pub(super) fn remark(&mut self, text: &str) {
        self.remarks.extend(["note: ", text, "\n"]);
    }

    pub(super) fn path(
        &mut self,
        question: &Question<'_>,
        is_whole: bool,
        methods: &[String],
    ) -> Result<String, InitError> {
        let path = path::ask(question, self.arguments.first_path(), self.ask, |path| {
            path::spelling_mistake(path).or_else(|| {
                let mut tried = self.recipe.clone();
                tried.set_path(path, is_whole, methods);
                tried.mistake(self.environment)
            })
        })?;
        self.recipe.set_path(&path, is_whole, methods);
        self.note_batches(&path);
        Ok(path)
    }

    pub(super) fn note_batches(&mut self, path: &str) {
        if let Some(advice) = config::batch_advice(path) {
            self.remark(advice);
        }
    }

    /// For a recipe that doesn't ask for them.
    pub(super) fn given_methods(&self) -> Result<Vec<String>, InitError> {
        let methods = self.arguments.flags.method.as_deref().map(typed::methods).transpose();
        let methods = methods.map_err(|mistake| InitError::Mistake { flag: "--method", mistake });
        Ok(methods?.unwrap_or_default())
    }

    /// A claim leads to the questions for its verifier.
    pub(super) fn caller(&mut self) -> Result<String, InitError> {
        let (arguments, environment) = (self.arguments, self.environment);
        let mistake = |caller: &str, verifier: Option<&FirstVerifier>| {
            let mut tried = self.recipe.clone();
            tried.set_caller(&recipe::scope(caller), verifier);
            tried.mistake(environment)
        };
        let mut caller = arguments.caller.clone();
        if arguments.login.first_flag().is_none() {
            caller = Some(CALLER.caller(caller.as_deref(), self.ask, |caller| {
                if login::has_claim(caller) { None } else { mistake(caller, None) }
            })?);
        }
        let (given, of_file) = (caller.as_deref(), &self.verifiers_of_file);
        let verifier = arguments.login.verifier(given, None, of_file, self.ask, |verifier| {
            mistake(login::caller_question(verifier).example, Some(verifier))
        })?;
        if let Some(verifier) = &verifier {
            let question = login::caller_question(verifier);
            let mistake = |caller: &str| {
                login::lacks_claim(caller, &question).or_else(|| mistake(caller, Some(verifier)))
            };
            // A typed claim that doesn't fit the verifier is asked again.
            let given = arguments.login.caller(caller.as_deref());
            let given = given.filter(|it| arguments.caller.is_some() || mistake(it).is_none());
            caller = Some(question.caller(given.as_deref(), self.ask, mistake)?);
        }
        let caller = caller.ok_or(InitError::Unanswered(CALLER.flag))?;
        self.recipe.set_caller(&recipe::scope(&caller), verifier.as_ref());
        self.verifier = verifier;
        self.caller.clone_from(&caller);
        self.note_tomcat(&caller);
        Ok(caller)
    }

    pub(super) fn note_tomcat(&mut self, caller: &str) {
        if caller.contains("JSESSIONID") {
            self.remark(
                "set Tomcat's `tracking-mode` to `COOKIE`, because the gateway refuses a path with \
                 `;jsessionid` (docs/use-cases/browser-forms.md)",
            );
        }
    }

    pub(super) fn reference(
        &mut self,
        name: &str,
        question: &Question<'_>,
        given: Option<&str>,
        is_asked: bool,
    ) -> Result<(), InitError> {
        let usual = self.recipe.reference(name).unwrap_or_else(|| NONE.to_owned());
        let given = given.or((!is_asked).then_some(&*usual));
        let question = Question { example: &usual, ..*question };
        let answer = self.put_or_example(&question, given, |recipe, source| {
            if source != usual {
                let source = typed::source(source)?;
                recipe.set_reference(name, Some(&*source).filter(|it| *it != NONE));
            }
            Ok(())
        });
        answer.map(drop)
    }
}
