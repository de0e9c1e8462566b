//! Collects what the intent of a request stores about its key, resends, its references and the probe.

use std::sync::Arc;

use http::HeaderValue;
use oncegate_core::domain::{
    Annex, ClaimValues, IdempotencyKey, KeyCarrier, KeyForm, KeyRules, PathValues, ReferenceRules,
    References, ReplacedKey, Sighting, StoredKey, Subject,
};

use super::{Protection, Shared, fingerprint::MAX_JSON_AT_ONCE, key};
use crate::arbiter::Call;

/// `None` if there is nothing to store. Never fails a request.
pub(super) async fn annex(
    call: &Call,
    claims: &ClaimValues,
    shared: &Shared,
    settings: &Protection,
) -> Option<Arc<Annex>> {
    let replaced = settings.order.replaces_key.then(ReplacedKey::random);
    let form = || match replaced {
        Some(_) => KeyForm::Bare,
        None => KeyForm::of(call.subject.headers.get(&settings.header)),
    };
    let path = || settings.order.path_values(&call.subject.path);
    let resend = settings.resend_mark(shared.arbiter.clock(), form);
    let references = match &settings.references {
        None => None,
        Some(rules) if call.subject.body.len() <= MAX_JSON_AT_ONCE => {
            Some(read(rules, &path(), &call.subject, claims))
        }
        Some(rules) => {
            let (rules, subject, claims) =
                (Arc::clone(rules), Arc::clone(&call.subject), claims.clone());
            let path = path();
            // Boxed, so that the futures of all other requests stay small.
            let reading = move || read(&rules, &path, &subject, &claims);
            Box::pin(shared.hashing.run(call.permit.scope(), reading)).await
        }
    };
    let is_client_key = may_be_client_key(call, settings)
        && Box::pin(in_sources(call, shared, settings)).await.is_none();
    let sighting = if settings.probe_options.release.is_some() && !call.key.is_keyless() {
        Box::pin(unseen(call, references.as_ref(), shared, settings)).await
    } else {
        None
    };
    let references =
        references.filter(|it| !it.0.is_empty()).map(|it| StoredKey::Plain(it.0.into()));
    let annex = Annex { resend, replaced, sighting, references, is_client_key };
    (annex != Annex::default()).then(|| Arc::new(annex))
}

/// Whether the route accepts a request without an order, and the key is the one in the header.
fn may_be_client_key(call: &Call, settings: &Protection) -> bool {
    settings.order.ignores_client_key
        && !settings.required
        && IdempotencyKey::read(&call.subject.headers, &settings.header, KeyRules::ANY)
            .is_ok_and(|key| key.as_ref() == Some(&call.idempotency_key))
}

/// The key that the request has at `key.from`.
async fn in_sources(call: &Call, shared: &Shared, settings: &Protection) -> Option<IdempotencyKey> {
    let Subject { path, query, headers, body, .. } = &*call.subject;
    let request = ((&**path, query.as_deref()), headers, body);
    let threads = (call.permit.scope(), &shared.hashing);
    key::find(settings.key_from.as_ref()?, request, settings, threads).await.ok()?
}

/// Notes where the API gets the value that the probe searches by. `None` if it doesn't get it.
async fn unseen(
    call: &Call,
    references: Option<&References>,
    shared: &Shared,
    settings: &Protection,
) -> Option<Sighting> {
    let (release, headers) = (settings.probe_options.release.as_ref()?, &call.subject.headers);
    let is_forwarded = settings.forward_key && !settings.order.replaces_key;
    let header = headers.get(&settings.header).filter(|_| is_forwarded).map(HeaderValue::as_bytes);
    if let Some(name) = settings.probe.as_ref()?.target.reference() {
        let value = references.and_then(|all| all.get(name)).unwrap_or_default();
        return release.unseen(value.as_bytes(), header, true);
    }
    let value = call.stored_key.as_ref()?;
    let is_elsewhere = if settings.key_from.is_some() {
        let key = IdempotencyKey::from_written(value.as_bytes(), KeyRules::ANY).ok()?;
        in_sources(call, shared, settings).await == Some(key)
    } else {
        settings.key_headers().skip(1).any(|name| headers.get(name) == Some(value))
    };
    release.unseen(value.as_bytes(), header, is_elsewhere)
}

fn read(
    rules: &ReferenceRules,
    path: &PathValues,
    subject: &Subject,
    claims: &ClaimValues,
) -> References {
    let query = subject.query.as_deref().unwrap_or_default();
    rules.read(KeyCarrier { path, query, headers: &subject.headers, body: &subject.body }, claims)
}
