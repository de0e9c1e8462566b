//! Finds the key of a bypassed request for the access log, so that an operator can see which keys ran twice.
//!
//! The log is no reason to refuse a payment. If the key can't be found, the request is logged without it.

use std::sync::Arc;

use bytes::Bytes;
use http::{HeaderMap, Request, request::Parts};
use http_body::Body;
use oncegate_core::{
    BoxError,
    domain::{ClaimValues, KeyId, Scope},
    telemetry::KeyedAccess,
};

use super::{
    Idempotency, Mode, Protection,
    caller::caller_of,
    execute::{Captured, capture},
    key::{in_header, in_request},
    keyed_route::KeyedRoute,
};
use crate::message::{ResponseBody, counted};

/// The whole body of a request, in its extensions.
#[derive(Clone)]
struct ReadBody(Bytes);

// === impl Idempotency ===

impl<S> Idempotency<S> {
    /// Reads the body if the log needs it, up to `max_request_body` and while there is memory. The request
    /// keeps its whole body, in which `stream` puts the unread rest after what was read.
    ///
    /// If this is dropped, nothing was sent.
    pub async fn read_for_log<B>(
        &self,
        request: &mut Request<B>,
        stream: impl FnOnce(ResponseBody<B>) -> B,
    ) -> Result<(), BoxError>
    where
        B: Body<Data = Bytes, Error: Into<BoxError>> + From<Bytes> + Unpin,
    {
        let KeyedRoute { shared, settings, .. } = &*self.route;
        if settings.mode != Mode::Bypass
        || request.extensions().get::<KeyedAccess>().is_none()
        || !depends_on_body(request.headers(), settings)
        // Then `unprotected` reads it, within stricter limits.
        || settings.needs_body_when_off(request.headers())
        || request.body().size_hint().lower() > settings.max_request_body
        {
            return Ok(());
        }
        // Nothing is verified yet, so all these requests share the memory of one caller.
        let share = Arc::new(shared.buffered.share(Some(Scope::anonymous())));
        let body = std::mem::replace(request.body_mut(), Bytes::new().into());
        *request.body_mut() = match capture(body, settings.max_request_body, &share).await? {
            Captured::Whole(bytes) => {
                let bytes = counted(bytes, share);
                request.extensions_mut().insert(ReadBody(bytes.clone()));
                bytes.into()
            }
            Captured::Cut(_, read, rest) => stream(ResponseBody::resumed(read, rest, share)),
        };
        Ok(())
    }
}

fn depends_on_body(headers: &HeaderMap, settings: &Protection) -> bool {
    settings.key_from.is_some()
        && (settings.order.ignores_client_key || !headers.contains_key(&settings.header))
}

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
        let id = KeyId::new(shared.secret.as_deref(), &settings.namespace, &scope, &key);
        access.set_key(id, shared.key_naming.name(&key, &id));
    }
}
