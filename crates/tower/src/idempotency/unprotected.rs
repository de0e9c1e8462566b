//! Decides which requests of a retired or bypassed route are forwarded without protection.
//!
//! Nothing here writes a key, so a request can be dropped at each `await`.

use std::sync::Arc;

use bytes::Bytes;
use http::{HeaderMap, Request, request::Parts};
use http_body::Body;
use http_body_util::Full;
use oncegate_core::domain::{Code, IdempotencyKey, Receipt, Scope};

use super::{
    Mode, Protection,
    admit::{Admission, Admitted, KeyedRequest, admit},
    caller::claims_of,
    key::in_header,
    keyed_route::KeyedRoute,
    logged_key,
    receive::{overloaded, receive},
    signature::check_signature,
};
use crate::{
    arbiter::Share,
    message::{RequestId, problem::Problem},
};

/// What becomes of a request that is not refused.
pub(super) enum Way {
    /// The ledger has its key. This is the one in its header.
    Protect(Option<IdempotencyKey>),
    /// The share counts it as in flight.
    Forward(Share),
}

pub(super) async fn choose<B>(
    request: Request<B>,
    id: &RequestId,
    route: &KeyedRoute,
) -> Result<(Request<B>, Way), Problem>
where
    B: Body<Data = Bytes> + From<Bytes>,
{
    let KeyedRoute { shared, settings, .. } = route;
    let (mut parts, mut body) = request.into_parts();
    let (needs_body, mut read) = (settings.needs_body_when_off(&parts.headers), Bytes::new());
    if needs_body {
        // Nothing is verified yet, so all these requests share the memory of one caller.
        let share = Arc::new(shared.buffered.share(Some(Scope::anonymous())));
        read = receive(body, share, shared, settings).await?;
        body = B::from(read.clone());
    }
    if settings.mode == Mode::Bypass && !needs_body {
        let claims = claims_of(&parts, settings).await?;
        logged_key::note(&mut parts, &claims, route).await;
    } else if let Some(Admitted { call, ids, .. }) = identify(&parts, read, id, route).await? {
        if settings.mode == Mode::Retire && shared.arbiter.may_have(&call, &ids).await? {
            let key = in_header(&parts.headers, settings)?;
            return Ok((Request::from_parts(parts, body), Way::Protect(key)));
        }
        if settings.receipts.is_some() {
            let receipt = Receipt::new(&call.key, &call.fingerprint);
            parts.headers.insert(Receipt::HEADER, receipt.to_header());
        }
    }
    if !settings.forward_key {
        for name in settings.key_headers() {
            parts.headers.remove(name);
        }
    }
    let permit = shared.in_flight.take_spare(1);
    let permit = permit.map_err(|_| overloaded("Too many requests are in flight."))?;
    Ok((Request::from_parts(parts, body), Way::Forward(permit)))
}

/// Verifies a copy of the request, and finds its ids. `None` if it has no key or no caller.
async fn identify(
    parts: &Parts,
    body: Bytes,
    id: &RequestId,
    route: &KeyedRoute,
) -> Result<Option<Admitted>, Problem> {
    let KeyedRoute { shared, settings, .. } = route;
    let admitted = async {
        let key = in_header(&parts.headers, settings)?;
        let request = Request::from_parts(parts.clone(), Full::new(body.clone()));
        admit(KeyedRequest { request, key, id }, route).await
    };
    match admitted.await {
        Ok(Admission::Keyed(admitted)) => Ok(Some(admitted)),
        Ok(Admission::Unprotected(..)) => Ok(None),
        Err(problem) if is_waived(&problem, &parts.headers, settings) => {
            // The refusal may have come before these checks.
            claims_of(parts, settings).await?;
            check_signature(&parts.headers, &body, settings, (None, &shared.hashing)).await?;
            Ok(None)
        }
        Err(problem) => Err(problem),
    }
}

/// Whether only protection needs this refusal. A retired route keeps those that can hide a stored key.
fn is_waived(problem: &Problem, headers: &HeaderMap, settings: &Protection) -> bool {
    let is = |code: Code| problem.exact_code() == code.into();
    let is_bypassed = settings.mode == Mode::Bypass;
    let mut unread = settings.scope.cookies().filter_map(|cookie| cookie.read(headers).err());
    // The request can have all that its previous id needs.
    let is_changing = settings.previous.is_some();
    is(Code::KeyMissing) && (is_bypassed || !headers.contains_key(&settings.header))
        || is(Code::ScopeMissing)
            && (is_bypassed || !is_changing && unread.all(|it| it.is_absence()))
        || is(Code::KeyInvalid) && (is_bypassed || !may_hide_key(headers, settings))
}

/// Whether an invalid key can be two keys, or a valid one beside it.
fn may_hide_key(headers: &HeaderMap, settings: &Protection) -> bool {
    let lines: Vec<_> = settings.key_headers().flat_map(|name| headers.get_all(name)).collect();
    // A proxy can join two lines with a comma.
    settings.key_from.is_some()
        || lines.len() > 1
        || lines.iter().any(|line| line.as_bytes().contains(&b','))
}
