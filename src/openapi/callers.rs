//! Reads how the callers of an API identify themselves.

use std::collections::BTreeMap;

use http::HeaderName;
use oncegate_core::domain::{Identity, Presence, Role};

use super::document::Document;

/// What the security schemes say.
#[derive(Debug, Default)]
pub(super) struct Credentials {
    /// The headers with credentials, by their name in lower case.
    headers: BTreeMap<String, String>,
    has_tokens: bool,
}

/// Advice about the scope.
pub(crate) struct Callers<'a> {
    credentials: &'a Credentials,
    /// The headers that choose one of a caller's accounts, as parts of a scope.
    accounts: Vec<String>,
}

const CONSTANT_ENDS: [&str; 4] = ["key", "passphrase", "password", "secret"];

/// Some files list it as a credential. A client that upgrades between two tries would be another caller.
fn is_version(header: &str) -> bool {
    header.to_lowercase().contains("version")
}

/// Whether a credential of this name, in lower case, usually outlives a retry.
fn is_constant(header: &str) -> bool {
    let is_credential = header.parse().is_ok_and(|name| Identity::Header(name).is_credential());
    is_credential && CONSTANT_ENDS.iter().any(|end| header.ends_with(end))
}

/// A suggestion gets pasted into a shell.
fn is_plain(header: &str) -> bool {
    header.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_'))
}

// === impl Credentials ===

impl Credentials {
    pub(super) fn add(&mut self, document: &Document<'_>) {
        let root = document.root;
        let lists =
            [root.get("components").get("securitySchemes"), root.get("securityDefinitions")];
        for (_, scheme) in lists.into_iter().flat_map(|list| document.members(list)) {
            let Ok(scheme) = document.resolve(scheme) else { continue };
            let is = |field, value| scheme.get(field).text().eq_ignore_ascii_case(value);
            let is_token =
                is("type", "oauth2") || is("type", "openIdConnect") || is("bearerFormat", "JWT");
            let header = if is_token || is("type", "http") || is("type", "basic") {
                "Authorization"
            } else if is("in", "header") {
                scheme.get("name").text()
            } else {
                continue;
            };
            self.has_tokens |= is_token;
            if document.step(header)
                && is_plain(header)
                && !is_version(header)
                && let Ok(name) = header.parse::<HeaderName>()
            {
                self.headers.insert(name.to_string(), header.to_owned());
            }
        }
    }
}

// === impl Callers ===

impl<'a> Callers<'a> {
    /// `keyed` has the headers of each operation with a key, and whether it requires them.
    pub(super) fn new(
        credentials: &'a Credentials,
        keyed: impl Iterator<Item = &'a BTreeMap<String, bool>>,
    ) -> Self {
        let (mut operations, mut requiring) = (0, BTreeMap::<&str, usize>::new());
        for headers in keyed {
            operations += 1;
            for (name, required) in
                headers.iter().filter(|(it, _)| Role::chooses_account(it) && is_plain(it))
            {
                *requiring.entry(name).or_default() += usize::from(*required);
            }
        }
        requiring.retain(|name, _| !credentials.headers.contains_key(*name));
        let part =
            |(name, count)| format!("{}{name}", if count < operations { "optional:" } else { "" });
        Self { credentials, accounts: requiring.into_iter().map(part).collect() }
    }

    /// The kind of verifier that the API needs, if any.
    pub(crate) fn verifier(&self) -> Option<&'static str> {
        let with_id = self.id_and_secret().map(|_| "forward_auth");
        let needs_token = self.credentials.has_tokens && self.constant().is_empty();
        needs_token.then_some("jwt").or(with_id)
    }

    /// A value for `--caller` that begins with `identity`.
    pub(crate) fn with_accounts(&self, identity: &str) -> String {
        let accounts = self.accounts.iter().flat_map(|part| [",", part]);
        [identity].into_iter().chain(accounts).collect()
    }

    /// A value for `--caller` without a verifier. With several credentials, any of them is enough.
    /// A token is left out if there is a constant one, because a renewed token would pay again.
    pub(crate) fn headers(&self) -> Option<String> {
        let mut headers = self.constant();
        if headers.is_empty() {
            headers.extend(self.credentials.headers.values().map(String::as_str));
        }
        let prefix = if headers.len() > 1 { "optional:" } else { "" };
        let parts: Vec<_> = headers.iter().map(|name| format!("{prefix}{name}")).collect();
        (!parts.is_empty()).then(|| self.with_accounts(&parts.join(",")))
    }

    /// The options for `init` that are safe to follow, and why others are not.
    pub(crate) fn suggestion(&self) -> Option<String> {
        let headers = self.headers()?;
        let verified =
            |flags, claim| format!("a verifier: `{flags} --caller {}`", self.with_accounts(claim));
        let options = if self.id_and_secret().is_some() {
            verified("--forward-auth URL", "claim:X-Account-Id")
        } else if self.verifier().is_some() {
            verified("--issuer URL --audience NAME", "claim:sub")
        } else {
            format!("`--caller {headers}`")
        };
        let advice = self.advice(&headers).into_iter();
        Some(advice.fold(options, |text, advice| format!("{text}\nnote: {advice}")))
    }

    /// What users must know about this value of `--caller`.
    pub(crate) fn advice(&self, caller: &str) -> Vec<String> {
        self.advice_in_lines(caller, " ")
    }

    /// The same, with `gap` wherever a line may end.
    pub(crate) fn advice_in_lines(&self, caller: &str, gap: &str) -> Vec<String> {
        let parts = caller.split(',').map(|part| Presence::split(part.trim()).1);
        let headers: Vec<_> = parts.filter(|part| !part.contains(':')).collect();
        let has = |name: &str| headers.iter().any(|it| it.eq_ignore_ascii_case(name));
        let mut advice = Vec::new();
        if self.credentials.has_tokens && has("authorization") {
            advice.push(format!(
                "this API uses OAuth or other tokens that expire: a renewed token is another caller,{gap}\
                 so a retry with it runs again;{gap}to verify tokens, run `init` with `--issuer URL` or \
                 `--introspection URL`, and `--caller {}`",
                self.with_accounts("claim:sub")
            ));
        }
        if self.credentials.has_tokens
            && !has("authorization")
            && !caller.contains("claim:")
            && let Some(constant) = self.constant().into_iter().find(|it| has(it))
        {
            advice.push(format!(
                "this API also takes tokens,{gap}but a caller that sends one without `{constant}` gets \
                 400;{gap}if you have such callers, run `init` with `--issuer URL` and `--caller {}`",
                self.with_accounts(&format!("either:claim:sub,either:{constant}"))
            ));
        }
        if let Some((id, secret)) = self.id_and_secret()
            && (has(secret) || has(id) && !caller.contains("claim:"))
        {
            advice.push(format!(
                "anybody can send `{id}`,{gap}so alone it lets a stranger get a caller's responses;{gap}\
                 `{secret}` changes when it is rotated,{gap}so a retry after that runs again;{gap}to verify \
                 both, run `init` with `--forward-auth URL` (docs/use-cases/jwt-and-oauth-callers.md)"
            ));
        }
        advice.extend(headers.iter().filter(|it| is_version(it) && is_plain(it)).map(|version| {
            format!("`{version}` names no caller,{gap}so a retry with another version runs again;{gap}leave it out")
        }));
        advice
    }

    /// The credentials that are no tokens.
    fn constant(&self) -> Vec<&'a str> {
        let headers = self.credentials.headers.iter().filter(|(name, _)| is_constant(name));
        headers.map(|(_, written)| written.as_str()).collect()
    }

    /// The headers of an API whose clients send their id beside a secret.
    fn id_and_secret(&self) -> Option<(&'a str, &'a str)> {
        let headers = || self.credentials.headers.iter();
        let is_id = |name: &str| name.ends_with("id");
        let id = headers().find(|(name, _)| is_id(name))?.1;
        let secret = headers().find(|(name, _)| !is_id(name) && *name != "authorization")?.1;
        Some((id, secret))
    }
}
