//! Reads as much of a request as its route needs to identify it.

use std::sync::Arc;

use bytes::Bytes;
use http::request::Parts;
use http_body::Body;
use oncegate_core::{
    boxed,
    domain::{ClaimValues, IdempotencyKey, Scope},
    telemetry::KeyedAccess,
};

use super::{
    caller::Payer,
    found::{Found, Head},
    key::{Received, in_header},
    kind::KeyKind,
    lack::{Lack, Reason},
    receive::receive,
};
use crate::{
    idempotency::{Mode, keyed_route::KeyedRoute},
    message::problem::Problem,
};

/// The body of a request, and what the request has shown about itself.
pub(in crate::idempotency) struct Identified<B> {
    pub(in crate::idempotency) body: Content<B>,
    pub(in crate::idempotency) found: Found,
}

/// The body of a request. A route that is switched off streams it, if it can.
pub(in crate::idempotency) enum Content<B> {
    Read(Bytes),
    Unread(B),
}

/// A copy of the body of a bypassed request, in its extensions. It only serves the access log.
#[derive(Clone)]
pub(in crate::idempotency) struct ReadAhead(pub(in crate::idempotency) Bytes);

/// Fails if the body can't be read, or the credentials are wrong. A protected route also refuses here all
/// else that the head lacks, because such a request gets no memory for its body.
pub(in crate::idempotency) async fn read<B>(
    parts: &mut Parts,
    body: B,
    route @ KeyedRoute { shared, settings, .. }: &KeyedRoute,
) -> Result<Identified<B>, Problem>
where
    B: Body<Data = Bytes>,
{
    let (mut body, is_on) = (Content::Unread(body), settings.mode == Mode::Protect);
    let key = in_header(&parts.headers, settings);
    if let (true, Err(lack)) = (is_on, &key) {
        return Err(lack.clone().into());
    }
    if !is_on && settings.needs_body_when_off(&parts.headers) {
        // Nothing is verified yet, so all these requests share the memory of one caller.
        body = Content::Read(body.read(Some(Scope::anonymous()), route).await?);
    }
    let payer = match settings.verifier {
        Some(_) => Box::pin(Payer::verified(parts, settings)).await,
        None => {
            Payer::with_claims(&parts.headers, &parts.extensions, ClaimValues::default(), settings)
        }
    };
    let head = Head { key, payer };
    if let (Ok(Some(key)), Ok(payer)) = (&head.key, &head.payer) {
        log_key(parts, key, payer, route);
    }
    if let Some(lack) = head.lack(&parts.headers, settings)
        && (is_on || lack.reason == Reason::Unverified)
    {
        return Err(lack.clone().into());
    }
    if is_on {
        body = Content::Read(body.read(head.limited(settings), route).await?);
    }
    let is_logged = matches!(head.key, Ok(Some(_)));
    let ahead = if is_on { None } else { parts.extensions.remove::<ReadAhead>() };
    let mut found = match body.bytes().or(ahead.as_ref().map(|ahead| &ahead.0)) {
        Some(body) if head.needs_body(settings) => {
            let (path, query, headers) = (parts.uri.path(), parts.uri.query(), &parts.headers);
            let request = Received { path, query, headers, body };
            boxed(|| head.with_body(request, settings, &shared.hashing)).await
        }
        Some(_) | None => head.without_body(&parts.headers, settings),
    };
    if let Ok(key) = &found.key {
        let key = key.as_ref().filter(|key| key.kind != KeyKind::Content);
        if let (Some(key), Ok(payer), false) = (key, &found.payer, is_logged) {
            log_key(parts, &key.text, payer, route);
        }
        if let (None, Some(misspelled)) = (key, parts.extensions.get::<Problem>()) {
            found.key = Err(Lack::new(Reason::KeyInvalid, misspelled.clone()));
        }
    }
    Ok(Identified { body, found })
}

/// Gives the access log the id of the key, also if the request is refused later.
fn log_key(
    parts: &Parts,
    key: &IdempotencyKey,
    payer: &Payer,
    KeyedRoute { shared, settings, .. }: &KeyedRoute,
) {
    let Some(access) = parts.extensions.get::<KeyedAccess>() else { return };
    // Nothing is stored there, so one id for all spellings shows best which orders ran twice.
    let (scope, trimmed) = if settings.mode == Mode::Bypass {
        (payer.plain_scope(), settings.trimmed_order(key))
    } else {
        (payer.scope, None)
    };
    let key = trimmed.as_ref().unwrap_or(key);
    let id = settings.current_ids(shared.secret.as_deref()).id(&scope, key);
    access.set_key(id, shared.key_naming.name(key, &id));
}

// === impl Content ===

impl<B: Body<Data = Bytes>> Content<B> {
    /// The whole body. What is read now counts for the memory of `caller`.
    pub(in crate::idempotency) async fn read(
        self,
        caller: Option<Scope>,
        KeyedRoute { shared, settings, .. }: &KeyedRoute,
    ) -> Result<Bytes, Problem> {
        match self {
            Self::Read(bytes) => Ok(bytes),
            Self::Unread(body) => {
                receive(body, Arc::new(shared.buffered.share(caller)), shared, settings).await
            }
        }
    }

    pub(in crate::idempotency) fn bytes(&self) -> Option<&Bytes> {
        match self {
            Self::Read(bytes) => Some(bytes),
            Self::Unread(_) => None,
        }
    }

    pub(in crate::idempotency) fn into_body(self) -> B
    where
        B: From<Bytes>,
    {
        match self {
            Self::Read(bytes) => bytes.into(),
            Self::Unread(body) => body,
        }
    }
}
