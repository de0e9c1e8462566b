//! Refuses scopes that may not prove who calls, or that may change.
//!
//! Only what is known to be safe passes. Any other header or cookie needs the user's statement.

use http::header::{AUTHORIZATION, COOKIE};
use oncegate_core::{
    domain::{CallerRule, Identity, Presence, Role, ScopePart},
    settings::{Fact, Name},
};

use super::RouteWarnings;
use crate::idempotency::{Proof, Protection};

const NEVER_RENEWED: Fact =
    (Name::ScopeAuthorization, "this credential never changes between a request and its retries");

const SECRET: Fact = (Name::ScopeAuthorization, "it is a secret that never changes");

const SET_BY_PROXY: Fact = (
    Name::ScopeForgeable,
    "your proxy sets this value, the same in each retry, and removes the client's",
);

const CHECKED_BY_VERIFIER: Fact = (
    Name::ScopeForgeable,
    "the verifier checks this value or your proxy sets it, and it is the same in each retry",
);

const SAME_IN_RETRIES: Fact = (Name::ScopeAuthorization, "it is the same in each retry");

/// Marks a subject whose scope also has a proof. Its statement is weaker, so it must not cover the same header in
/// a scope without one.
const BESIDE: &str = "+";

/// What a part of a scope needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Need {
    Nothing,
    /// It is known as a credential that clients renew.
    NoRenewal,
    /// Another part proves who calls.
    Constancy,
    /// It must prove who calls, and never change.
    Proof,
}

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
        for identity in identities(&rules.scope) {
            let need = self.need(identity, rules);
            self.part(identity, need, rules);
            if rules.has_order_keys() && (identity.is_short_lived() || need == Need::Constancy) {
                self.part_of_order(identity, rules);
            }
        }
        self.common_claim(rules);
        self.optional_claim(rules);
        self.previous_scope(rules);
        if rules.scope.anonymous {
            self.warn(
                Name::ScopeAnonymous,
                &["scope_missing"],
                "callers without a header of the scope share their keys and get each other's \
                 responses; write `reject`",
            );
        }
    }

    fn need(&self, identity: &Identity, rules: &Protection) -> Need {
        if is_renewed(identity, rules) {
            return Need::NoRenewal;
        }
        if !is_sent(identity) || identity.role() == Role::ConstantSecret {
            return Need::Nothing;
        }
        // A part that a request can lack vouches for no other.
        let required = rules.scope.parts().iter().filter(|part| part.is_required());
        let mut others = required.map(|part| &part.identity).filter(|other| *other != identity);
        let is_known_proof = |other: &Identity| {
            matches!(other.role(), Role::Verified | Role::ConstantSecret)
                || is_renewed(other, rules)
        };
        // Two stated parts must not make each other's statement needless.
        let is_stated = |name, it: &Identity| self.all.is_stated(name, it.as_str(), self.section);
        let is_own_stated = is_stated(SECRET.0, identity) || is_stated(SET_BY_PROXY.0, identity);
        let is_proof =
            |other| is_known_proof(other) || !is_own_stated && is_stated(SECRET.0, other);
        // Each request has one of the alternatives, so together they vouch for the other parts.
        let mut alternatives = rules.scope.alternatives().peekable();
        let is_proven_by_each = alternatives.peek().is_some()
            && alternatives.all(|other| other != identity && is_proof(other));
        let is_proven =
            rules.webhook().is_some() || others.clone().any(is_proof) || is_proven_by_each;
        if !names_account(identity) {
            return if is_proven { Need::Constancy } else { Need::Proof };
        }
        // Such a part needs a statement of its own, and that about a secret also settles this one.
        let will_be_proof = |other: &Identity| {
            is_sent(other)
                && !names_account(other)
                && !self.all.may_be_stated(SET_BY_PROXY.0, other.as_str(), self.section)
        };
        if is_proven || others.any(will_be_proof) { Need::Nothing } else { Need::Proof }
    }

    fn part(&mut self, identity: &Identity, need: Need, rules: &Protection) {
        let (subject, shown) = (identity.as_str(), shown(identity));
        let proof = rules.verifier.as_ref().map(|it| it.proof());
        let by_others = match proof {
            Some(Proof::Forwarded) => CHECKED_BY_VERIFIER,
            Some(Proof::Token { .. } | Proof::Signature(_)) | None => SET_BY_PROXY,
        };
        match need {
            Need::Nothing => {}
            Need::NoRenewal => {
                let text = format!(
                    "{shown} can change when a token or a session is renewed, and a retry then \
                     pays again; {}",
                    cure_of_renewal(identity, rules),
                );
                self.refuse_scope(rules, &[NEVER_RENEWED], subject, &text);
            }
            Need::Constancy => {
                let text = format!(
                    "{shown} may be different in a retry, which then pays again; leave it out if it \
                     keeps no callers apart, or else name a claim of a `verifier` in its place"
                );
                self.refuse_scope(rules, &[SAME_IN_RETRIES], &format!("{BESIDE}{subject}"), &text);
            }
            Need::Proof if identity.is_credential() || identity.role() == Role::Login => {
                let text = format!(
                    "{shown} is not known as a constant secret, so a renewed value could pay again, \
                     and a guessed one could get the caller's responses; {}",
                    cure_of_renewal(identity, rules),
                );
                self.refuse_scope(rules, &[SECRET, by_others], subject, &text);
            }
            Need::Proof => {
                let cure = if is_alternative(identity, rules) {
                    "no other part with `either:` vouches for it, so name a header that the API \
                     checks, like `either:X-Api-Key`"
                } else if proof.is_some() {
                    "add a claim of the verifier, like `claim:sub`"
                } else {
                    "add a header that the API checks, like `X-Api-Key`, or name a claim of a `verifier`"
                };
                let text = format!(
                    "{shown} is not known as a secret, so a stranger who sends the same value could \
                     get the caller's responses; {cure}"
                );
                self.refuse_scope(rules, &[by_others, SECRET], subject, &text);
            }
        }
    }

    fn part_of_order(&mut self, identity: &Identity, rules: &Protection) {
        const LASTS: Fact =
            (Name::OrderScope, "this value stays the same for as long as an order can be paid");
        let part = identity.as_str();
        let text = format!(
            "an order is paid once for each `{part}`, so a new token or another browser pays it \
             again; name the account, like `claim:sub` with a `verifier`"
        );
        self.refuse_scope(rules, &[LASTS], part, &text);
    }

    /// Refuses a scope of claims that all callers have.
    fn common_claim(&mut self, rules: &Protection) {
        const UNIQUE: Fact = (Name::ScopeNone, "no two callers have the same value");
        let scope = &rules.scope;
        let is_of_token =
            matches!(rules.verifier.as_ref().map(|it| it.proof()), Some(Proof::Token { .. }));
        // Headers and cookies have their own errors.
        let is_proof = |part: &ScopePart| match part.presence {
            // A request with the token has none of the other alternatives.
            Presence::Either if scope.alternative_claim().is_some() => {
                part.identity.claim().is_some() && part.identity.role() == Role::Verified
            }
            Presence::Required => is_sent(&part.identity) || part.identity.role() == Role::Verified,
            Presence::Optional | Presence::Either => is_sent(&part.identity),
        };
        let mut common = identities(scope).filter(|it| it.role() != Role::Verified);
        if is_of_token
            && !scope.parts().iter().any(is_proof)
            && let Some(claim) = common.find_map(Identity::claim)
        {
            let text = format!(
                "many callers have the same `{claim}`, so they share their keys and get each \
                 other's responses; add a claim like `claim:sub`"
            );
            self.refuse_scope(rules, &[UNIQUE], claim, &text);
        }
    }

    /// Such a scope looks as if its other parts could replace the token.
    fn optional_claim(&mut self, rules: &Protection) {
        let (claims, others): (Vec<_>, Vec<_>) =
            rules.scope.parts().iter().partition(|part| part.identity.claim().is_some());
        let is_all_optional =
            !claims.is_empty() && claims.iter().all(|part| part.presence == Presence::Optional);
        if is_all_optional && !others.is_empty() && rules.needed_header().is_some() {
            self.warn(
                Name::OptionalClaim,
                &["scope"],
                "an optional claim still needs a token, so a request without one gets 401; to take a \
                 token or an API key, write `[\"either:claim:sub\", \"either:X-Api-Key\"]`. If the route \
                 has stored keys, keep the present scope as `previous_scope`, and first make sure that no \
                 client sends both",
            );
        }
    }

    /// The cure of a scope moves it here, so this is never an error.
    fn previous_scope(&mut self, rules: &Protection) {
        const WAIT: &str =
            "keep `previous_scope` as it is, until `oncegate doctor` shows that you can remove it";
        let Some(previous) = rules.previous.as_ref().map(|it| &it.scope) else { return };
        let is_former = |part: &&Identity| identities(&rules.scope).all(|own| own != *part);
        if let Some(identity) = identities(previous).filter(is_former).find(|it| it.is_renewed()) {
            let text = format!(
                "a retry finds a key from before the change only if {} was not renewed; {WAIT}",
                shown(identity)
            );
            let path = [self.section, &["previous_scope"]].concat();
            self.all.warn_of_written(Name::ScopeAuthorization, &path, &text);
        }
    }

    /// Adds how to change the scope of a used ledger. Otherwise a retry would miss each stored key.
    fn refuse_scope(&mut self, rules: &Protection, facts: &[Fact], subject: &str, text: &str) {
        let step = if rules.previous.is_some() {
            "Change the scope only after the change that is under way has ended".to_owned()
        } else {
            format!(
                "If the route has stored keys, also write `previous_scope: {:?}`, or their retries run again",
                rules.scope.names()
            )
        };
        let text = format!("{text}. {step} (docs/operations/change-a-scope-or-secret.md)");
        self.all.refuse_unless(facts, subject, &[self.section, &["scope"]].concat(), &text);
    }
}

/// The whole cure, so that a new user needs no other page.
fn cure_of_renewal(identity: &Identity, rules: &Protection) -> String {
    const OTHERS: &str = "docs/use-cases/jwt-and-oauth-callers.md";
    let claim = if is_alternative(identity, rules) { "either:claim:sub" } else { "claim:sub" };
    if rules.scope.alternative_claim().is_some() && is_alternative(identity, rules) {
        return "no other part with `either:` vouches for it, so name a secret that stays the same, \
                like `either:X-Api-Key`".to_owned();
    }
    if rules.verifier.is_some() {
        return format!("write a claim of the verifier in its place, like `{claim}`");
    }
    let header = match identity {
        Identity::Header(name) if name == AUTHORIZATION => String::new(),
        Identity::Header(name) if name != COOKIE && identity.role() == Role::PerTry => {
            return format!(
                "let a `verifier` with `forward_auth` name the caller, or see \
                 {OTHERS}#tokens-that-the-gateway-cant-verify"
            );
        }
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
    let is_kept = |part: &&ScopePart| part.identity != *identity && !part.identity.is_renewed();
    let others = rules.scope.parts().iter().filter(is_kept);
    let scope: Vec<_> =
        [claim.to_owned()].into_iter().chain(others.map(ToString::to_string)).collect();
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

fn is_alternative(identity: &Identity, rules: &Protection) -> bool {
    rules.scope.alternatives().any(|other| other == identity)
}

fn shown(identity: &Identity) -> String {
    match identity.cookie() {
        Some(cookie) => format!("the cookie `{}`", cookie.name()),
        None => format!("`{}`", identity.as_str()),
    }
}

/// Whether the client chooses its value.
fn is_sent(identity: &Identity) -> bool {
    matches!(identity, Identity::Header(_) | Identity::Cookie(_))
}

/// A name like `X-User-Key` can also be that of a login's token.
fn names_account(identity: &Identity) -> bool {
    identity.role() == Role::Account && !identity.is_credential()
}

/// Also holds for the header in which the verifier finds its token.
fn is_renewed(identity: &Identity, rules: &Protection) -> bool {
    let token_header = rules.verifier.as_ref().and_then(|it| it.token_header());
    identity.is_renewed()
        || matches!(identity, Identity::Header(name) if Some(name) == token_header)
}
