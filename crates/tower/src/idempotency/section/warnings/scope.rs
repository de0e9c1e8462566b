//! Refuses scopes that don't prove who calls, or that change.

use http::header::{AUTHORIZATION, COOKIE};
use oncegate_core::{
    domain::{CallerRule, Identity, ScopePart},
    settings::Name,
};

use super::RouteWarnings;
use crate::idempotency::{Proof, Protection};

/// Headers that describe a client or its way here, beside `X-Forwarded-*`. None proves who calls.
const DESCRIPTIVE: [&str; 15] = [
    "accept",
    "accept-encoding",
    "accept-language",
    "cf-connecting-ip",
    "client-ip",
    "fastly-client-ip",
    "forwarded",
    "host",
    "origin",
    "referer",
    "true-client-ip",
    "user-agent",
    "via",
    "x-client-ip",
    "x-real-ip",
];

/// Words in the names of cookies that are no secret of one browser.
const PUBLIC_COOKIES: [&str; 9] =
    ["ga", "gid", "fbp", "consent", "country", "currency", "lang", "language", "locale"];

/// Parts of the names of headers whose credential is usually short-lived.
const RENEWED: [&str; 10] = [
    "assertion",
    "authorization",
    "bearer",
    "cookie",
    "dpop",
    "jwt",
    "oidc-data",
    "session",
    "signature",
    "token",
];

/// These describe a token, and not whose it is.
const COMMON_CLAIMS: [&str; 9] =
    ["iss", "aud", "typ", "ver", "token_type", "token_use", "scope", "scp", "active"];

impl RouteWarnings<'_, '_> {
    pub(super) fn scope(&mut self, rules: &Protection) {
        if rules.scope.is_none() {
            self.all.warn_of_written(
                Name::ScopeNone,
                &[self.section, &["scope"]].concat(),
                "all callers share their keys and get each other's responses; name a header that \
                 identifies the caller, unless there is only one caller",
            );
        }
        self.renewed_parts(rules);
        self.forgeable_parts(rules);
        self.common_claim(rules);
        self.previous_scope(rules);
        if rules.has_order_keys()
            && let Some(part) = rules.scope.names().iter().find(|part| is_short_lived(part))
        {
            let text = format!(
                "an order is paid once for each `{part}`, so a new token or another browser pays \
                 it again; name the account, like `claim:sub` with a `verifier`"
            );
            self.refuse_scope(rules, Name::OrderScope, &text);
        }
        if rules.scope.anonymous {
            self.warn(
                Name::ScopeAnonymous,
                &["scope_missing"],
                "callers without a header of the scope share their keys and get each other's \
                 responses; write `reject`",
            );
        }
    }

    /// Refuses each part that a client renews, because its retry then has another caller.
    fn renewed_parts(&mut self, rules: &Protection) {
        let proof = rules.verifier.as_ref().map(|it| it.proof());
        for identity in identities(&rules.scope) {
            if has_token(identity, proof.as_ref()) || is_renewed(identity) {
                let text = format!(
                    "{} can change when a token or a session is renewed, and a retry then pays \
                     again; {}",
                    shown(identity),
                    cure_of_renewal(identity, rules),
                );
                self.refuse_scope(rules, Name::ScopeAuthorization, &text);
            }
        }
    }

    /// Refuses a scope that a stranger can send. Beside a proof, a poor part gets only a warning.
    fn forgeable_parts(&mut self, rules: &Protection) {
        let scope = &rules.scope;
        let proof = rules.verifier.as_ref().map(|it| it.proof());
        let has_own_parts = scope.headers().next().is_some() || scope.cookies().next().is_some();
        let is_proof =
            |it: &Identity| it.is_credential() || is_verified(it) || has_token(it, proof.as_ref());
        if has_own_parts && !always_has(scope, is_proof) {
            match proof {
                None => {
                    let text = "nothing in this scope looks like a credential, so a stranger who \
                                sends the same value gets the caller's responses; add a header \
                                that the API checks, like `X-Api-Key`, or name a claim of a `verifier`";
                    return self.refuse_scope(rules, Name::ScopeForgeable, text);
                }
                Some(Proof::Token { .. }) => {
                    let text = "the verifier doesn't check these headers, so any valid token can \
                                name another caller; add a claim like `claim:sub`";
                    return self.refuse_scope(rules, Name::ScopeForgeable, text);
                }
                Some(Proof::Forwarded | Proof::Signature(_)) => {}
            }
        }
        for identity in identities(scope).filter(|it| is_descriptive(it) && !is_renewed(it)) {
            let text = format!(
                "{} does not prove who calls, and a retry with another value runs as a new \
                 request; leave it out, unless it never changes",
                shown(identity)
            );
            self.warn(Name::ScopeForgeable, &["scope"], &text);
        }
    }

    /// Refuses a scope of claims that all callers have.
    fn common_claim(&mut self, rules: &Protection) {
        let scope = &rules.scope;
        let is_of_token =
            matches!(rules.verifier.as_ref().map(|it| it.proof()), Some(Proof::Token { .. }));
        let is_proof = |part: &ScopePart| match part.identity {
            // These have their own errors.
            Identity::Header(_) | Identity::Cookie(_) => true,
            Identity::Claim(_) | Identity::Certificate(_) => {
                !part.is_optional && is_verified(&part.identity)
            }
        };
        if is_of_token
            && !scope.parts().iter().any(is_proof)
            && let Some(claim) = scope.claims().find(|claim| is_common(claim))
        {
            let text = format!(
                "many callers have the same `{claim}`, so they share their keys and get each \
                 other's responses; add a claim like `claim:sub`"
            );
            self.refuse_scope(rules, Name::ScopeNone, &text);
        }
    }

    /// The cure of a scope moves it here, so this is never an error.
    fn previous_scope(&mut self, rules: &Protection) {
        const WAIT: &str =
            "keep `previous_scope` as it is, until `oncegate doctor` shows that you can remove it";
        let Some(previous) = rules.previous.as_ref().map(|it| &it.scope) else { return };
        let is_former = |part: &&Identity| identities(&rules.scope).all(|own| own != *part);
        if let Some(identity) = identities(previous).filter(is_former).find(|it| is_renewed(it)) {
            let text = format!(
                "a retry finds a key from before the change only if {} was not renewed; {WAIT}",
                shown(identity)
            );
            self.warn(Name::ScopeAuthorization, &["previous_scope"], &text);
        }
    }

    /// Adds how to change the scope of a used ledger. Otherwise a retry would miss each stored key.
    fn refuse_scope(&mut self, rules: &Protection, name: Name, text: &str) {
        let step = if rules.previous.is_some() {
            "Change the scope only after the change that is under way has ended".to_owned()
        } else {
            format!(
                "If the route has stored keys, also write `previous_scope: {:?}`, or their retries run again",
                rules.scope.names()
            )
        };
        let text = format!("{text}. {step} (docs/operations/change-a-scope-or-secret.md)");
        self.refuse(name, &["scope"], &text);
    }
}

/// The whole cure, so that a new user needs no other page.
fn cure_of_renewal(identity: &Identity, rules: &Protection) -> String {
    const OTHERS: &str = "docs/use-cases/jwt-and-oauth-callers.md";
    if rules.verifier.is_some() {
        return "write a claim of the verifier in its place, like `claim:sub`".to_owned();
    }
    let header = match identity {
        Identity::Header(name) if name == AUTHORIZATION => String::new(),
        Identity::Header(name) if name != COOKIE => format!(", header: {name}"),
        Identity::Header(_)
        | Identity::Cookie(_)
        | Identity::Claim(_)
        | Identity::Certificate(_) => {
            return format!(
                "name a cookie that lasts for the whole login (docs/use-cases/browser-forms.md), or \
                 let a `verifier` with `forward_auth` name the caller ({OTHERS})"
            );
        }
    };
    // Without its other parts, the scope could join callers that it now separates.
    let others = rules.scope.parts().iter().filter(|part| !is_renewed(&part.identity));
    let scope: Vec<_> =
        ["claim:sub".to_owned()].into_iter().chain(others.map(ToString::to_string)).collect();
    format!(
        "let a verifier name the caller. For JWTs, write `verifiers: {{ callers: {{ jwt: {{ issuer: \
         ISS, audience: AUD{header} }} }} }}` at the top of the file, with the `iss` and `aud` of \
         your tokens. Here, write `verifier: callers` and `scope: {scope:?}`. For other \
         tokens, see {OTHERS}"
    )
}

fn identities(scope: &CallerRule) -> impl Iterator<Item = &Identity> {
    scope.parts().iter().map(|part| &part.identity)
}

/// Whether each request has such a part. It has at least one part, even if all are optional.
fn always_has(scope: &CallerRule, is_such: impl Fn(&Identity) -> bool) -> bool {
    identities(scope).all(&is_such)
        || scope.parts().iter().any(|part| !part.is_optional && is_such(&part.identity))
}

fn shown(identity: &Identity) -> String {
    match identity.cookie() {
        Some(cookie) => format!("the cookie `{}`", cookie.name()),
        None => format!("`{}`", identity.as_str()),
    }
}

/// Whether this is the header in which the verifier finds its token.
fn has_token(identity: &Identity, proof: Option<&Proof<'_>>) -> bool {
    let Some(Proof::Token { header: Some(header), .. }) = proof else { return false };
    matches!(identity, Identity::Header(name) if name == *header)
}

/// Whether a caller can't choose this part, and others don't have it.
fn is_verified(identity: &Identity) -> bool {
    matches!(identity, Identity::Certificate(_))
        || identity.claim().is_some_and(|it| !is_common(it))
}

fn is_common(claim: &str) -> bool {
    let first = claim.strip_prefix('/').and_then(|steps| steps.split('/').next());
    COMMON_CLAIMS.contains(&first.unwrap_or(claim))
}

fn is_renewed(identity: &Identity) -> bool {
    match identity {
        Identity::Header(name) => RENEWED.iter().any(|part| name.as_str().contains(part)),
        Identity::Cookie(cookie) => {
            let name = cookie.name().to_ascii_lowercase();
            // Rails, Laravel and Flask give such a cookie a new value with each response.
            let is_rewritten = name.split(['_', '-', '.']).next_back() == Some("session");
            is_rewritten || name.contains("token") || name.contains("jwt")
        }
        Identity::Claim(_) | Identity::Certificate(_) => false,
    }
}

fn is_descriptive(identity: &Identity) -> bool {
    match identity {
        Identity::Header(name) => {
            name.as_str().starts_with("x-forwarded-") || DESCRIPTIVE.contains(&name.as_str())
        }
        Identity::Cookie(cookie) => {
            let name = cookie.name().to_ascii_lowercase();
            name.split(['_', '-', '.']).any(|word| PUBLIC_COOKIES.contains(&word))
        }
        Identity::Claim(_) | Identity::Certificate(_) => false,
    }
}

/// Whether a part of a scope, as the file has it, names a token or a session.
fn is_short_lived(part: &str) -> bool {
    RENEWED.iter().any(|word| part.contains(word)) || part.ends_with("claim:sid")
}
