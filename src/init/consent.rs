//! Gets the user's statement for each setting that can pay twice or leak a response.
//!
//! Only the user knows whether such a statement is true, so it comes from `--allow` or from a "yes".

use oncegate_core::settings::{Danger, Name, meant};

use super::{
    error::InitError,
    question::{Ask, Question},
};

/// What a new file, or the new routes of a file, get without any statement of the user.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    pub(crate) dangers: Vec<Danger>,
    /// The other names that have an effect in `allow`.
    pub(crate) warnings: Vec<String>,
}

#[derive(Debug, Default)]
pub(super) struct Consent {
    /// What to add to `allow`.
    pub(super) names: Vec<Name>,
    /// The warnings about the statements that only the switch to protection will need.
    pub(super) warnings: String,
}

const FLAG: &str = "--allow";

const VERIFIER: &str = "let the gateway verify the login, and name its account:
  for JWTs:           --issuer URL --audience NAME --caller claim:sub
  for opaque tokens:  --introspection URL --client-id ID --audience NAME --caller claim:sub
  for other logins:   --forward-auth URL --caller claim:X-Account-Id";

/// The cures in terms of flags. Any other error names a cure that also fits `init`.
const CURES: [(Name, &str); 5] = [
    (Name::ScopeAuthorization, VERIFIER),
    (Name::OrderScope, VERIFIER),
    (
        Name::ScopeForgeable,
        "name a credential that your API checks, like `--caller X-Api-Key` or `--caller \
         cookie:sessionid`, or a verified claim, like `--issuer URL --audience NAME --caller claim:sub`.",
    ),
    (Name::KeylessScope, "name the cookie of the session, like `--caller cookie:sessionid`."),
    (
        Name::LedgerAuth,
        "give `--store` a URL with the password. The address of etcd can't have one, so there, add \
         the flag below, and then replace its name in `allow` with the login.",
    ),
];

/// Reads a value of `--allow`.
pub(super) fn name(text: &str) -> Result<Name, String> {
    let found = Name::ALL.iter().copied().find(|name| name.as_str() == text);
    found.ok_or_else(|| {
        let known: Vec<_> = Name::ALL.iter().map(|name| name.as_str()).collect();
        match meant(text, &known) {
            Some(meant) => format!("did you mean `{meant}`?"),
            None => "write one name that an error or a warning shows, like `scope-authorization`"
                .to_owned(),
        }
    })
}

/// Asks for each statement that is not `given`, and fails at the first "no".
///
/// Shadow mode protects nothing, so its routes only get a warning.
pub(super) fn get(
    given: &[Name],
    findings: &Findings,
    is_shadow: bool,
    ask: Ask<'_>,
) -> Result<Consent, InitError> {
    let mut consent = Consent::default();
    for &name in given {
        findings.check_effect(name)?;
        if !consent.names.contains(&name) {
            consent.names.push(name);
        }
    }
    let mut refusals = Vec::new();
    for danger in findings.first_of_each_kind().filter(|it| !given.contains(&it.kind)) {
        let (name, explanation) = (danger.kind.as_str(), findings.explanation(danger.kind));
        let statement = danger.kind.statement().unwrap_or("you accept that");
        if is_shadow && is_of_route(danger) {
            consent.warnings.extend([format!(
                "warning: the switch to protection will be refused, because {explanation}\n\
                 If {statement}, write `{name}` into `allow` instead.\n"
            )]);
        } else if refusals.is_empty() && is_stated(&explanation, statement, ask)? {
            consent.names.push(danger.kind);
        } else {
            refusals.push(format!("{explanation}\nIf {statement}, add `{FLAG} {name}` instead."));
        }
    }
    if refusals.is_empty() { Ok(consent) } else { Err(InitError::Dangerous(refusals.join("\n\n"))) }
}

pub(super) fn is_of_route(danger: &Danger) -> bool {
    danger.error.field().starts_with("routes[")
}

fn is_stated(explanation: &str, statement: &str, ask: Ask<'_>) -> Result<bool, InitError> {
    let text = &format!("{explanation}\nOr do you guarantee that {statement}?");
    Question { text, flag: FLAG, example: "no", ..Question::EXTRA }.is_yes(None, ask)
}

/// What is wrong, and its cure.
pub(super) fn explain(danger: &Danger) -> String {
    // The last sentences are about stored keys, which a new route lacks, and about `allow`.
    let text = danger.error.text();
    let text = text.split_once(". If ").map_or(text, |(before, _)| before);
    let wrong = text.split_once("; ").map_or(text, |(wrong, _)| wrong);
    // A browser's cookie is no token that a verifier could read.
    let is_renewed_cookie =
        danger.kind == Name::ScopeAuthorization && wrong.starts_with("the cookie ");
    match CURES.iter().find(|(name, _)| *name == danger.kind && !is_renewed_cookie) {
        Some((_, cure)) => format!("{wrong}; {cure}"),
        None => format!("{text}."),
    }
}

// === impl Findings ===

impl Findings {
    fn check_effect(&self, name: Name) -> Result<(), InitError> {
        let text = name.as_str();
        if self.dangers.iter().any(|it| it.kind == name)
            || self.warnings.iter().any(|it| it == text)
        {
            return Ok(());
        }
        let mistake = format!(
            "`{text}` has no effect, because the file gets no such error or warning; leave it out"
        );
        Err(InitError::Mistake { flag: FLAG, mistake })
    }

    /// One name in `allow` covers all routes, so it gets one question.
    fn first_of_each_kind(&self) -> impl Iterator<Item = &Danger> {
        let is_first = |(at, danger): &(usize, &Danger)| {
            self.dangers[..*at].iter().all(|earlier| earlier.kind != danger.kind)
        };
        self.dangers.iter().enumerate().filter(is_first).map(|(_, danger)| danger)
    }

    /// Each different cause of the dangers of this `kind`.
    fn explanation(&self, kind: Name) -> String {
        let mut causes = Vec::new();
        for cause in self.dangers.iter().filter(|it| it.kind == kind).map(explain) {
            if !causes.contains(&cause) {
                causes.push(cause);
            }
        }
        causes.join("\n")
    }
}
