//! Step 2 of a request's [path](super::path): decides by the route's mode whether it is protected.
//!
//! | mode | protects | refuses |
//! |---|---|---|
//! | `protect` | each request with a key | whatever a request lacks |
//! | `retire` | those whose key the ledger has | wrong credentials, and what can hide a stored key |
//! | `bypass` | none | wrong credentials |
//!
//! A gateway forwards the requests of a route with `watch` at once, and identifies them afterwards.
//!
//! Nothing here writes a key, so a request can be dropped at each `await`.

use bytes::Bytes;
use http::{HeaderMap, request::Parts};
use http_body::Body;
use oncegate_core::domain::Receipt;

use super::{
    Mode, Protection,
    admit::{Admitted, Arrival, admit},
    identify::{Content, Identified, KeyHeader, Lack, Named, Reason, overloaded},
    keyed_route::KeyedRoute,
};
use crate::{
    arbiter::Share,
    message::{RequestId, problem::Problem},
};

/// What becomes of a request that is not refused.
pub(super) enum Way<B> {
    /// The headers and the body are in the call.
    Protect(Admitted),
    /// With this body. The share counts it as in flight.
    Forward(B, Share),
}

pub(super) async fn choose<B>(
    parts: &mut Parts,
    request: Identified<B>,
    id: &RequestId,
    route: &KeyedRoute,
) -> Result<Way<B>, Problem>
where
    B: Body<Data = Bytes> + From<Bytes>,
{
    if route.settings.mode != Mode::Protect {
        // Boxed, so that the futures of protected routes stay small.
        return Box::pin(switched_off(parts, request, id, route)).await;
    }
    let Identified { body, found } = request;
    match found.named(&parts.headers, &route.settings)? {
        Some(named) => protect(parts, body, named, id, route).await,
        None => forward(body, route).map_err(Problem::without_key),
    }
}

async fn switched_off<B>(
    parts: &mut Parts,
    Identified { body, found }: Identified<B>,
    id: &RequestId,
    route: &KeyedRoute,
) -> Result<Way<B>, Problem>
where
    B: Body<Data = Bytes> + From<Bytes>,
{
    let KeyedRoute { shared, settings, recovery, .. } = route;
    let unverified = found.lacks().find(|lack| lack.reason == Reason::Unverified).cloned();
    // Without its body, a bypassed request shows too little to have ids.
    let needs_ids = settings.mode == Mode::Retire || body.bytes().is_some();
    let mut has_no_key = false;
    match found.named(&parts.headers, settings) {
        Ok(Some(named)) if needs_ids => {
            let (headers, bytes) = (parts.headers.clone(), body.bytes().cloned());
            let admitted =
                admit(parts, headers, bytes.unwrap_or_default(), named.clone(), id, route).await?;
            let call = &admitted.call;
            if settings.mode == Mode::Retire && shared.arbiter.may_have(call).await? {
                if let Some(at) = call.arrival() {
                    // Its window may have ended during the look-up.
                    parts.extensions.insert(Arrival(at));
                }
                // It now counts for the memory of its caller, and its wait begins.
                drop(admitted);
                return protect(parts, Content::Unread(body.into_body()), named, id, route).await;
            }
            if recovery.receipts().is_some() {
                let receipt = Receipt::new(&call.key, &call.fingerprint);
                parts.headers.insert(Receipt::HEADER, receipt.to_header());
            }
        }
        Ok(Some(_)) => {}
        Ok(None) => has_no_key = needs_ids,
        Err(lack) if !is_waived(&lack, &parts.headers, settings) => return Err(lack.into()),
        Err(_) => unverified.map_or(Ok(()), Err)?,
    }
    KeyHeader::strip(&mut parts.headers, settings);
    forward(body, route).map_err(|full| if has_no_key { full.without_key() } else { full })
}

async fn protect<B: Body<Data = Bytes>>(
    parts: &mut Parts,
    body: Content<B>,
    named: Named,
    id: &RequestId,
    route: &KeyedRoute,
) -> Result<Way<B>, Problem> {
    let body = match body {
        Content::Read(bytes) => bytes,
        // Boxed, because only a retired route gets here.
        unread @ Content::Unread(_) => {
            Box::pin(unread.read(route.settings.limited(named.payer.scope), route)).await?
        }
    };
    // Only a request that runs needs a copy of the headers.
    let headers = std::mem::take(&mut parts.headers);
    admit(parts, headers, body, named, id, route).await.map(Way::Protect)
}

fn forward<B>(body: Content<B>, route: &KeyedRoute) -> Result<Way<B>, Problem>
where
    B: Body<Data = Bytes> + From<Bytes>,
{
    // Anybody can send these requests, so they must not keep payments out.
    let permit = route.shared.in_flight.take_spare(1);
    let permit = permit.map_err(|_| overloaded("Too many requests are in flight."))?;
    Ok(Way::Forward(body.into_body(), permit))
}

/// Whether only protection needs what a request lacks. A retired route needs all that can hide a stored key.
fn is_waived(lack: &Lack, headers: &HeaderMap, settings: &Protection) -> bool {
    match lack.reason {
        Reason::Unverified => false,
        _ if settings.mode == Mode::Bypass => true,
        Reason::KeyMissing => !headers.contains_key(&settings.header),
        Reason::KeyInvalid => !may_hide_key(headers, settings),
        Reason::Caller if lack.has_several_callers => false,
        Reason::Caller => {
            let cookies = settings.scope.cookies();
            let mut unread = cookies.filter_map(|cookie| cookie.read(headers).err());
            // The request can have all that its previous id needs.
            settings.previous.is_none() && unread.all(|why| why.is_absence())
        }
    }
}

/// Whether an invalid key can be two keys, or a valid one beside it.
fn may_hide_key(headers: &HeaderMap, settings: &Protection) -> bool {
    let lines: Vec<_> = settings.key_headers().flat_map(|name| headers.get_all(name)).collect();
    // A proxy can join two lines with a comma.
    settings.key_from.is_some()
        || lines.len() > 1
        || lines.iter().any(|line| line.as_bytes().contains(&b','))
}
