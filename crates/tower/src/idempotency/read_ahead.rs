//! Reads the body of a bypassed request before it is sent, if the access log needs it to name the key.

use std::sync::Arc;

use bytes::Bytes;
use http::{HeaderMap, Request};
use http_body::Body;
use oncegate_core::{BoxError, domain::Scope, telemetry::KeyedAccess};

use super::{
    Mode, Protect, Protection,
    execute::{Captured, capture},
    identify::ReadAhead,
    keyed_route::KeyedRoute,
};
use crate::message::{ResponseBody, counted};

// === impl Protect ===

impl<S> Protect<S> {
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
        // The layer itself reads a body that it needs, within stricter limits.
        if settings.mode != Mode::Bypass
            || request.extensions().get::<KeyedAccess>().is_none()
            || !depends_on_body(request.headers(), settings)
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
                request.extensions_mut().insert(ReadAhead(bytes.clone()));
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
