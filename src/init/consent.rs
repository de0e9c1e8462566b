//! Gets the user's statement for each setting that can pay twice or leak a response.
//!
//! Only the user knows whether such a statement is true, so it comes from `--allow` or from a "yes".

use std::collections::HashSet;

use oncegate_core::settings::{Danger, Name, Statement, meant};

use super::{
    draft::Draft,
    error::InitError,
    question::{Ask, Question},
    recipe::Allowed,
    shell::shell_word,
    token_cure,
};

/// What a new file, or the new routes of a file, get with the user's statements so far.
#[derive(Clone, Debug, Default)]
pub(crate) struct Findings {
    /// One for each subject and kind.
    dangers: Vec<Danger>,
    /// The other names that have an effect in `allow`.
    warnings: Vec<String>,
}

const FLAG: &str = "--allow";

/// Checks a value of `--allow`.
pub(super) fn line(text: &str) -> Result<String, String> {
    let name = text.split_once('/').map_or(text, |(name, _subject)| name);
    let known: Vec<_> = Name::ALL.iter().map(|name| name.as_str()).collect();
    if known.contains(&name) {
        return Ok(text.to_owned());
    }
    Err(match meant(name, &known) {
        Some(meant) => format!("did you mean `{meant}`?"),
        None => {
            "write one name that an error or a warning shows, like `scope-authorization`".to_owned()
        }
    })
}

/// Asks for each statement that no flag gives, and fails at the first "no".
///
/// `findings_with` loads the routes as they protect, with these lines. Shadow mode needs the same statements,
/// because its report would miss each duplicate that protection misses.
pub(super) fn get(
    draft: &Draft<'_>,
    is_watched: bool,
    findings_with: impl Fn(&[Allowed]) -> Result<Findings, InitError>,
) -> Result<Vec<Allowed>, InitError> {
    let findings_with = |allowed: &[Allowed]| {
        findings_with(allowed)
            .map(|findings| if is_watched { findings.spelled_out() } else { findings })
    };
    let first = findings_with(&[])?;
    let (mut findings, mut allowed) = (first.clone(), Vec::new());
    let mut flags: Vec<_> = draft.arguments.allow.iter().collect();
    // A statement about a secret changes what the other parts of its scope need.
    while let Some((flag, given)) =
        flags.iter().find_map(|it| Some((*it, findings.meaning(it).or_else(|| first.meaning(it))?)))
    {
        flags.retain(|other| *other != flag);
        allowed.push(given);
        findings = findings_with(&allowed)?;
    }
    // A plain name for several subjects is no mistake of its own, because their errors show a flag for each.
    if let Some(flag) =
        flags.iter().find(|flag| !first.statements().any(|it| it.1.name.as_str() == **flag))
    {
        let mistake = format!(
            "`{flag}` has no effect, because the file gets no such error or warning; leave it out"
        );
        return Err(InitError::Mistake { flag: FLAG, mistake });
    }
    while let Some(danger) = findings.dangers.first() {
        let Some(stated) = ask_for(danger, &token_cure::explain(danger, draft), draft.ask)? else {
            let refusals = findings.dangers.iter().map(|it| findings.refusal(it, &first, draft));
            return Err(InitError::Dangerous(refusals.collect::<Vec<_>>().join("\n\n")));
        };
        allowed.push(stated);
        findings = findings_with(&allowed)?;
    }
    Ok(allowed)
}

fn ask_for(danger: &Danger, explanation: &str, ask: Ask<'_>) -> Result<Option<Allowed>, InitError> {
    let mut before = format!("{explanation}\n");
    for statement in &danger.statements {
        let text = &format!("{before}Or do you guarantee that {}?", statement.fact);
        let question = Question { text, flag: FLAG, example: "no", ..Question::EXTRA };
        if question.is_yes(None, ask)? {
            return Ok(Some(Allowed::of(statement)));
        }
        before.clear();
    }
    Ok(None)
}

// === impl Findings ===

impl Findings {
    pub(crate) fn new(mut dangers: Vec<Danger>, warnings: Vec<String>) -> Self {
        let mut seen = HashSet::new();
        dangers.retain(|danger| seen.insert(danger.subject.line(danger.usual().name)));
        Self { dangers, warnings }
    }

    /// Makes each statement spell its subject out. A shorter line for a watched route would cover a protected one
    /// that comes later, because only that needs it.
    fn spelled_out(mut self) -> Self {
        for Danger { subject, statements, .. } in &mut self.dangers {
            for statement in statements.iter_mut().filter(|_| subject.upstream.is_some()) {
                statement.line = subject.line(statement.name);
            }
        }
        self
    }

    fn statements(&self) -> impl Iterator<Item = (&Danger, &Statement)> {
        let all = self.dangers.iter();
        all.flat_map(|danger| danger.statements.iter().map(move |it| (danger, it)))
    }

    /// What a value of `--allow` adds to the file, if it names one subject or a warning.
    fn meaning(&self, flag: &str) -> Option<Allowed> {
        for (danger, statement) in self.statements() {
            if flag == danger.subject.line(statement.name) {
                return Some(Allowed { line: flag.to_owned(), ..Allowed::of(statement) });
            }
            if flag == statement.line || flag == self.flag(danger, statement.name) {
                return Some(Allowed::of(statement));
            }
        }
        let is_warning = self.warnings.iter().any(|name| name == flag);
        is_warning.then(|| Allowed { line: flag.to_owned(), fact: None })
    }

    /// The value of `--allow` for a statement. The plain `name` will do if it can mean no other new subject.
    fn flag(&self, danger: &Danger, name: Name) -> String {
        let mut named = self.statements().filter(|(_, statement)| statement.name == name);
        match (named.next(), named.next()) {
            (Some((only, _)), None) if only.subject == danger.subject => name.as_str().to_owned(),
            _ => danger.subject.line(name),
        }
    }

    /// What is wrong, its cure, and the flag for each statement. The next run reads its flags with the `first`
    /// findings, so a plain name must fit those, too.
    fn refusal(&self, danger: &Danger, first: &Self, draft: &Draft<'_>) -> String {
        let mut refusal = token_cure::explain(danger, draft);
        refusal.extend(danger.statements.iter().map(|Statement { name, fact, .. }| {
            let flag = Some(self.flag(danger, *name)).filter(|it| *it == first.flag(danger, *name));
            let flag = shell_word(&flag.unwrap_or_else(|| danger.subject.line(*name)));
            format!("\nIf {fact}, add `{FLAG} {flag}` instead.")
        }));
        refusal
    }
}
