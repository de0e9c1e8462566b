//! Warns about scopes that don't prove who calls, or that change.

use http::{HeaderName, header::AUTHORIZATION};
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
        let scope = ["scope"];
        if rules.scope.is_none() {
            self.warn(
                Name::ScopeNone,
                &scope,
                "all callers share their keys and get each other's responses; name a header that \
                 identifies the caller, unless there is only one caller",
            );
        }
        for header in rules.scope.headers() {
            if let Some((name, wrong)) = weakness(header) {
                self.warn(name, &scope, &format!("`{header}` {wrong}"));
            }
        }
        for cookie in rules.scope.cookies() {
            if let Some((name, wrong)) = cookie_weakness(cookie.name()) {
                self.warn(name, &scope, &format!("the cookie `{}` {wrong}", cookie.name()));
            }
        }
        if rules.has_order_keys()
            && let Some(part) = rules.scope.names().iter().find(|part| is_short_lived(part))
        {
            let text = format!(
                "an order is paid once for each `{part}`, so a new token or another browser pays \
                 it again; name the account, like `claim:sub`"
            );
            self.warn(Name::OrderScope, &scope, &text);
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

    pub(super) fn verified_scope(&mut self, rules: &Protection) {
        let Some(Proof::Token { header, .. }) = rules.verifier.as_ref().map(|it| it.proof()) else {
            return;
        };
        if rules.scope.headers().any(|it| Some(it) == header) {
            let text = "a retry with a renewed token runs again; write a claim like `claim:sub` \
                        instead of the token's header";
            self.warn(Name::ScopeAuthorization, &["scope"], text);
        } else {
            self.proven_scope(&["scope"], &rules.scope);
        }
    }

    /// Warns unless each caller has a part that it can't choose, and that others don't have.
    fn proven_scope(&mut self, path: &[&str], scope: &CallerRule) {
        let is_common = |claim: &str| {
            let first = claim.strip_prefix('/').and_then(|steps| steps.split('/').next());
            COMMON_CLAIMS.contains(&first.unwrap_or(claim))
        };
        let is_proof = |part: &ScopePart| match &part.identity {
            // It has its own warning.
            Identity::Header(name) => name == AUTHORIZATION,
            Identity::Cookie(_) => false,
            proven @ (Identity::Claim(_) | Identity::Certificate(_)) => {
                !part.is_optional && !proven.claim().is_some_and(is_common)
            }
        };
        if scope.parts().iter().any(is_proof) {
            return;
        }
        if scope.headers().next().is_some() || scope.cookies().next().is_some() {
            let text = "the verifier doesn't check these headers, so any valid token can name \
                        another caller; add a claim like `claim:sub`";
            self.warn(Name::ScopeForgeable, path, text);
        } else if let Some(claim) = scope.claims().find(|claim| is_common(claim)) {
            let text = format!(
                "many callers have the same `{claim}`, so they share their keys and get each \
                 other's responses; add a claim like `claim:sub`"
            );
            self.warn(Name::ScopeNone, path, &text);
        }
    }
}

/// Why a well-known cookie is a poor identity, and what to do.
fn cookie_weakness(name: &str) -> Option<(Name, &'static str)> {
    const PUBLIC: [&str; 9] =
        ["ga", "gid", "fbp", "consent", "country", "currency", "lang", "language", "locale"];
    let name = name.to_ascii_lowercase();
    let mut words = name.split(['_', '-', '.']);
    // Rails, Laravel and Flask name their cookies like this.
    if words.clone().next_back() == Some("session") || name == "xsrf-token" {
        return Some((
            Name::ScopeAuthorization,
            "gets a new value with each response in some frameworks, and a later click then runs as a \
             new request; name a cookie that stays the same (docs/use-cases/browser-forms.md)",
        ));
    }
    words.any(|word| PUBLIC.contains(&word)).then_some((
        Name::ScopeForgeable,
        "is no secret of one browser, so others could get its responses; name the cookie of the \
         session, like `cookie:sessionid`",
    ))
}

/// Whether a part of a scope, as the file has it, names a token or a session.
fn is_short_lived(part: &str) -> bool {
    RENEWED.iter().any(|word| part.contains(word)) || part.ends_with("claim:sid")
}

/// Why a header is a poor identity, and what to do.
fn weakness(header: &HeaderName) -> Option<(Name, &'static str)> {
    let name = header.as_str();
    if RENEWED.iter().any(|part| name.contains(part)) {
        return Some((
            Name::ScopeAuthorization,
            "changes when a token or a session is renewed, and a retry then runs as a new request; \
             add a `verifier` and name a claim, like `claim:sub` (docs/guide/keys-and-callers.md), or a header that \
             stays the same",
        ));
    }
    (name.starts_with("x-forwarded-") || DESCRIPTIVE.contains(&name)).then_some((
        Name::ScopeForgeable,
        "does not prove who calls: any client can set it, and a retry with another value runs as a \
         new request; name a credential that the API checks, like `X-Api-Key`",
    ))
}
