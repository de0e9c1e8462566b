//! Collects what the intent of a request stores about its key, resends, its references and the probe.

use std::sync::Arc;

use http::HeaderValue;
use oncegate_core::domain::{
    Annex, ClaimValues, KeyCarrier, KeyForm, PathValues, ReferenceRules, References, ReplacedKey,
    Sighting, StoredKey, Subject,
};

use super::{
    Probing, Protection,
    fingerprint::MAX_JSON_AT_ONCE,
    identify::{KeyHeader, KeyKind},
    keyed_route::KeyedRoute,
};
use crate::arbiter::KeyedCall;

/// `None` if there is nothing to store. Never fails a request.
///
/// `is_read` says whether the recipe of the call's fingerprint could read the body.
pub(super) async fn annex(
    call: &KeyedCall,
    kind: KeyKind,
    is_in_sources: bool,
    is_read: bool,
    claims: &ClaimValues,
    caller_name: Option<String>,
    KeyedRoute { shared, settings, recovery, .. }: &KeyedRoute,
) -> Option<Arc<Annex>> {
    let replaced = (KeyHeader::of(settings) == KeyHeader::Replaced).then(ReplacedKey::random);
    let form = || match replaced {
        Some(_) => KeyForm::Bare,
        None => KeyForm::of(call.subject.headers.get(&settings.header)),
    };
    let path = || settings.order.path_values(&call.subject.path);
    let is_valid_json = || is_read && call.fingerprint.recipe.reads_only_json();
    let resend = recovery.resend_mark(shared.arbiter.clock(), form);
    let mut references = match &settings.references {
        None => None,
        Some(rules) if call.subject.body.len() <= MAX_JSON_AT_ONCE => {
            Some(read(rules, &path(), &call.subject, claims, is_valid_json()))
        }
        Some(rules) => {
            let (rules, subject, claims) =
                (Arc::clone(rules), Arc::clone(&call.subject), claims.clone());
            let (path, is_valid_json) = (path(), is_valid_json());
            // Boxed, so that the futures of all other requests stay small.
            let reading = move || read(&rules, &path, &subject, &claims, is_valid_json);
            Box::pin(shared.hashing.run(call.permit.scope(), reading)).await
        }
    };
    if let (Some(name), Some(rules), Some(references)) =
        (caller_name, &settings.references, &mut references)
    {
        rules.add_caller(references, &name);
    }
    // On a route of orders, the intent must record that this key names no order.
    let is_client_key = kind == KeyKind::Client && KeyKind::of_route(settings) == KeyKind::Order;
    let probe = (kind != KeyKind::Content).then_some(&recovery.probe);
    let sighting =
        probe.and_then(|probe| unseen(call, is_in_sources, references.as_ref(), probe, settings));
    let references =
        references.filter(|all| !all.0.is_empty()).map(|all| StoredKey::Plain(all.0.into()));
    let keeps_name = settings.keeps_name;
    Annex { resend, replaced, sighting, references, is_client_key, keeps_name, ..Annex::default() }
        .shared()
}

/// Notes where the API gets the value that the probe searches by. `None` if it doesn't get it.
fn unseen(
    call: &KeyedCall,
    is_in_sources: bool,
    references: Option<&References>,
    probe: &Probing,
    settings: &Protection,
) -> Option<Sighting> {
    let Probing::Frees(rule, release) = probe else { return None };
    let headers = &call.subject.headers;
    let is_passed = KeyHeader::of(settings) == KeyHeader::Passed;
    let header = headers.get(&settings.header).filter(|_| is_passed).map(HeaderValue::as_bytes);
    if let Some(name) = rule.target.reference() {
        let value = references.and_then(|all| all.get(name)).unwrap_or_default();
        return release.unseen(value.as_bytes(), header, true);
    }
    let value = call.stored_key.as_ref()?;
    let is_elsewhere = if settings.key_from.is_some() {
        is_in_sources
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
    is_valid_json: bool,
) -> References {
    let query = subject.query.as_deref().unwrap_or_default();
    let request = KeyCarrier { path, query, headers: &subject.headers, body: &subject.body };
    rules.read_knowing(request, claims, is_valid_json)
}
