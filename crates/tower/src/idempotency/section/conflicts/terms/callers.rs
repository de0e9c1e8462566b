//! Terms about scopes, verifiers, webhooks, references and browsers.

use http::{HeaderName, header};
use oncegate_core::domain::{CallerRule, Identity, NoteKind, Presence, ReferenceSource, ScopePart};
use oncegate_ledger::codec::Note;

use crate::{
    idempotency::{
        Proof,
        section::{
            conflicts::term::{
                Place,
                Term::{self, Each, Fact, This, Where},
            },
            credentials, webhook_defaults,
        },
    },
    webhook::Scheme,
};

/// A header in `scope` or `previous_scope`.
pub(crate) const SCOPE_HEADER: Term = This(|_, _| true);

pub(crate) const SCOPE_LIST: Term = Where("scope", |_, scope| scope.is_list());

/// A claim in `scope` or `previous_scope`.
pub(crate) const SCOPE_WITH_CLAIM: Term =
    This(|facts, _| facts.scope.is_some_and(|scope| scope.claims().next().is_some()));

/// A part with `either:` in `scope` or `previous_scope`.
pub(crate) const ALTERNATIVE: Term =
    This(|facts, _| facts.scope.is_some_and(|scope| scope.alternatives().next().is_some()));

/// No second part with `either:`.
pub(crate) const ONE_ALTERNATIVE: Term =
    Fact(|facts| facts.scope.is_some_and(|scope| scope.alternatives().count() == 1));

/// A claim with `either:`, and another claim that is not optional.
pub(crate) const CLAIM_BESIDE_ALTERNATIVE: Term = Fact(|facts| {
    let is_needed =
        |part: &&ScopePart| part.identity.claim().is_some() && part.presence != Presence::Optional;
    facts.scope.is_some_and(|scope| {
        scope.alternative_claim().is_some() && scope.parts().iter().filter(is_needed).count() > 1
    })
});

/// A claim with `either:` in `scope`.
pub(crate) const ALTERNATIVE_CLAIM: Term =
    Where("scope", |facts, _| facts.scope.is_some_and(|scope| scope.alternative_claim().is_some()));

/// The header of the verifier's token in `scope`.
pub(crate) const TOKEN_IN_SCOPE: Term = Fact(|facts| {
    let mut parts = facts.scope.into_iter().flat_map(CallerRule::parts);
    parts.any(
        |part| matches!(&part.identity, Identity::Header(name) if Some(name) == facts.token_header),
    )
});

pub(crate) const ANONYMOUS: Term =
    Where("scope_missing", |facts, _| facts.scope.is_some_and(|scope| scope.anonymous));

/// An equal `scope`.
pub(crate) const SAME_SCOPE: Term = Fact(|facts| facts.previous_scope == facts.scope);

/// A `scope` without parts.
pub(crate) const ONE_CALLER: Term =
    Fact(|facts| facts.scope.is_some_and(|scope| scope.parts().is_empty()));

/// A `scope` of several parts.
pub(crate) const SCOPE_OF_PARTS: Term =
    Fact(|facts| facts.scope.is_some_and(|scope| scope.parts().len() > 1));

/// A claim in `scope`.
pub(crate) const CLAIM: Term = This(|facts, _| !facts.claims.is_empty());

/// A claim in `scope` that is not a header name.
pub(crate) const CLAIM_THAT_IS_NO_HEADER: Term =
    This(|facts, _| facts.claims.iter().any(|claim| claim.parse::<HeaderName>().is_err()));

/// `verifier` with claims.
pub(crate) const VERIFIER_WITH_CLAIMS: Term =
    Fact(|facts| facts.proof.is_some() && !facts.is_webhook());

/// A `forward_auth` verifier.
pub(crate) const FORWARD_AUTH: Term = Fact(|facts| matches!(facts.proof, Some(Proof::Forwarded)));

/// `verifier` for a webhook.
pub(crate) const WEBHOOK: Term = Fact(|facts| facts.scheme().is_some());

/// A webhook with `sender: unverified`.
pub(crate) const UNVERIFIED: Term = Fact(|facts| facts.scheme() == Some(&Scheme::Unverified));

/// A webhook with `sender: standard`.
pub(crate) const STANDARD_WEBHOOK: Term = Fact(|facts| facts.scheme() == Some(&Scheme::Standard));

/// A webhook whose signature covers the event's id.
pub(crate) const SIGNED_ID: Term = Fact(|facts| {
    let from = facts.items("key.from");
    let from: Vec<_> = from.iter().filter_map(|part| part.text().map(str::to_owned)).collect();
    let header = facts.get("header").and_then(|header| header.text()).unwrap_or_default();
    facts.scheme().is_some_and(|scheme| {
        *scheme != Scheme::Unverified
            && webhook_defaults::is_id_signed(*scheme == Scheme::Standard, header, &from)
    })
});

/// A header of the delivery, like its signature, in `header`, `scope` or `fingerprint.headers`.
pub(crate) const RENEWED_HEADER: Term = Each(|facts| {
    let is_renewed = |text: &str| {
        let name = Presence::split(text).1.parse().ok();
        facts.scheme().zip(name).is_some_and(|(scheme, name)| scheme.renews(&name))
    };
    let lists = ["fingerprint.headers", "scope"].into_iter().filter_map(|path| facts.get(path));
    let fields = lists.flat_map(|list| list.items()).chain(facts.get("header"));
    fields.filter(|field| field.text().is_some_and(is_renewed)).map(Place::from).collect()
});

/// A `header:NAME` in `references`.
pub(crate) const HEADER_REFERENCE: Term =
    This(|_, text| matches!(ReferenceSource::parse(text), Some(ReferenceSource::Header(_))));

/// A name of a credential, like that in `scope` or of the verifier's token.
pub(crate) const CREDENTIAL: Term =
    This(|facts, text| match (ReferenceSource::parse(text), facts.scope) {
        (Some(ReferenceSource::Header(name)), Some(scope)) => {
            credentials::is_credential(&name, scope, facts.proof)
        }
        _ => false,
    });

/// A `claim:NAME` in `references`.
pub(crate) const CLAIM_REFERENCE: Term =
    This(|_, text| matches!(ReferenceSource::parse(text), Some(ReferenceSource::Claim(_))));

/// A `claim:NAME` in `references` that names no header, or a credential.
pub(crate) const UNFIT_CLAIM_REFERENCE: Term = This(|_, text| {
    matches!(ReferenceSource::parse(text), Some(ReferenceSource::Claim(name))
            if !name.parse().is_ok_and(|name| !credentials::sounds_secret(&name)))
});

/// A header in `echo_headers`.
pub(crate) const ECHO: Term = This(|_, _| true);

/// The same name in `scope`.
pub(crate) const NAMED_IN_SCOPE: Term = This(|facts, text| {
    let scope = facts.get("scope").map_or_default(|scope| scope.items());
    scope.iter().any(|part| names_header(part.text(), text))
});

/// The name of `replay_header`, or of another header that describes the response.
pub(crate) const DESCRIBES_RESPONSE: Term = This(|facts, text| {
    let name = text.to_ascii_lowercase();
    names_header(facts.get("replay_header").and_then(|field| field.text()), text)
        || ["content-", "access-control-"].iter().any(|prefix| name.starts_with(prefix))
        || name == header::LOCATION.as_str()
        || Note::kind_in(&name) == Some(NoteKind::NextHop)
});

/// A required cookie in `scope`.
pub(crate) const REQUIRED_COOKIE: Term = Fact(|facts| {
    let mut parts = facts.scope.into_iter().flat_map(CallerRule::parts);
    parts.any(|part| part.is_required() && part.identity.cookie().is_some())
});

/// `answer_secrets` that encrypt.
pub(crate) const SEALING: Term = Fact(|facts| facts.is_sealing);

/// `Set-Cookie` in `drop_headers`.
pub(crate) const DROPPED_COOKIES: Term = Where("drop_headers", |_, list| {
    list.items().iter().any(|item| names_header(item.text(), "set-cookie"))
});

/// `OPTIONS` in `match.methods` of a route with `idempotency`.
pub(crate) const PROTECTED_OPTIONS: Term = This(|_, method| method.eq_ignore_ascii_case("OPTIONS"));

/// Only the reader of `cors_origins` checks the group with this term.
pub(crate) const CORS_ORIGINS: Term = Fact(|_| true);

/// Whether `text` is this header name, after any prefixes like `optional:`.
fn names_header(text: Option<&str>, name: &str) -> bool {
    text.and_then(|text| text.rsplit(':').next()).is_some_and(|own| own.eq_ignore_ascii_case(name))
}
