//! Finds the key of a bypassed request for the access log, so that an operator can see which keys ran twice.
//!
//! The log is no reason to refuse a payment. If the key can't be found, the request is logged without it.

use bytes::Bytes;
use http::request::Parts;
use oncegate_core::{
    domain::{ClaimValues, KeyId},
    telemetry::KeyedAccess,
};

use super::{
    caller::caller_of,
    key::{in_header, in_request},
    keyed_route::KeyedRoute,
};

/// The whole body of a request, in its extensions.
#[derive(Clone)]
pub(super) struct ReadBody(pub(super) Bytes);

/// Gives the access log the id that the key has with protection. Cancel safe.
pub(super) async fn note(
    parts: &mut Parts,
    claims: &ClaimValues,
    KeyedRoute { shared, settings, .. }: &KeyedRoute,
) {
    let body = parts.extensions.remove::<ReadBody>();
    let Parts { uri, headers, extensions, .. } = &*parts;
    let Some(access) = extensions.get::<KeyedAccess>() else { return };
    let Ok(scope) = settings.scope.identify(caller_of(headers, extensions), claims) else { return };
    let mut key = in_header(headers, settings).ok().flatten();
    if let Some(ReadBody(body)) = &body {
        let request = ((uri.path(), uri.query()), headers, body);
        key =
            in_request(key, request, settings, (Some(scope), &shared.hashing)).await.ok().flatten();
    }
    if let Some(key) = key {
        // All spellings of an order get one id.
        let key = settings.trimmed_order(&key).unwrap_or(key);
        let id = KeyId::new(shared.secret.as_deref(), &settings.namespace, &scope, &key);
        access.set_key(id, shared.key_naming.name(&key, &id));
    }
}
