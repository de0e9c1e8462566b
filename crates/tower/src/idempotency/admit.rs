//! Verifies a request, reads its key, scope and body, and computes its fingerprint.
//!
//! All of this happens before any lock is taken, so a request that is refused here touches no key.

use std::sync::Arc;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, Request, Uri, header, request::Parts};
use http_body::Body;
use oncegate_core::{
    domain::{ClaimValues, Fingerprint, IdempotencyKey, KeyId, Origin, Scope, Subject},
    telemetry::{KeyedAccess, trace::Trace},
};
use tokio::time::Instant;

use super::{
    Mode, Protection, Shared,
    alias::alias,
    annex::annex,
    caller::{caller_of, check_previous, claims_of, unidentified},
    fingerprint::fingerprint,
    key,
    keyed_route::KeyedRoute,
    plain::Plain,
    previous,
    receive::{out_of_memory, overloaded, receive},
    signature::check_signature,
};
use crate::{
    arbiter::{Call, Full, Ids, Share},
    message::{RequestId, problem::Problem},
    routing::Delay,
};

/// What becomes of a request that is not refused.
#[expect(clippy::large_enum_variant, reason = "the large one is the usual one")]
pub(super) enum Admission {
    Keyed(Admitted),
    /// It has no key and needs none. The share counts it as in flight.
    Unprotected(Request<Bytes>, Share),
}

/// A keyed request whose body has been read.
pub(super) struct Admitted {
    pub(super) call: Call,
    pub(super) ids: Ids,
    /// Without the headers, which are in the call's subject.
    pub(super) parts: Parts,
    /// Memory for the answer.
    pub(super) room: Arc<Share>,
}

/// A request whose body is still to be read.
pub(super) struct KeyedRequest<'a, B> {
    pub(super) request: Request<B>,
    /// The key in its header.
    pub(super) key: Option<IdempotencyKey>,
    pub(super) id: &'a RequestId,
}

pub(super) async fn admit<B>(
    KeyedRequest { request, key, id }: KeyedRequest<'_, B>,
    route @ KeyedRoute { shared, settings, metrics, .. }: &KeyedRoute,
) -> Result<Admission, Problem>
where
    B: Body<Data = Bytes>,
{
    let (mut parts, body) = request.into_parts();
    let claims = claims_of(&parts, settings).await;
    let caller = caller_of(&parts.headers, &parts.extensions);
    let identified = claims.as_ref().map_err(Problem::clone).and_then(|claims| {
        settings.scope.identify(caller, claims).map_err(|it| unidentified(&it, &settings.scope))
    });
    let (scope, missing) = match identified {
        Ok(scope) => (scope, None),
        // A request without a key needs no caller. All such requests share the limits of one.
        Err(missing) if settings.may_pass(&parts.headers) => (Scope::anonymous(), Some(missing)),
        Err(missing) => return Err(missing),
    };
    let previous_scope = settings
        .previous
        .as_ref()
        .and_then(|it| it.scope.identify(caller, claims.as_ref().ok()?).ok());
    let access = parts.extensions.get::<KeyedAccess>();
    let noted = |key: &IdempotencyKey, id: KeyId| {
        if let Some(access) = access {
            access.set_key(id, shared.key_naming.name(key, &id));
        }
        id
    };
    let secret = shared.secret.as_deref();
    let identify =
        |key: &IdempotencyKey| noted(key, KeyId::new(secret, &settings.namespace, &scope, key));
    let known_id = key.as_ref().map(identify);
    // With `scope: none` all requests have the same scope, so the limits per caller don't apply.
    let caller = (!settings.scope.is_none()).then_some(scope);
    let buffered = Arc::new(shared.buffered.share(caller));
    let body = receive(body, Arc::clone(&buffered), shared, settings).await?;
    let threads = (caller, &shared.hashing);
    check_signature(&parts.headers, &body, settings, threads).await?;
    let received = ((parts.uri.path(), parts.uri.query()), &parts.headers, &body);
    let key = key::in_request(key, received, settings, threads).await?;
    if key.is_none()
        && let Some(misspelled) = parts.extensions.get::<Problem>()
    {
        return Err(misspelled.clone());
    }
    let keyless = settings.keyless.as_ref().filter(|_| key.is_none());
    let Some(key) = key.or_else(|| keyless.map(|_| IdempotencyKey::absent())) else {
        // Anybody can send these requests, so they must not keep payments out.
        let permit = shared
            .in_flight
            .take_spare(1)
            .map_err(|_| overloaded("Too many requests are in flight.").without_key())?;
        return Ok(Admission::Unprotected(Request::from_parts(parts, body), permit));
    };
    if let Some(missing) = missing {
        return Err(missing);
    }
    let known_id = known_id.or_else(|| keyless.is_none().then(|| identify(&key)));
    check_previous(&parts.headers, settings)?;
    // Taken only now, so that a client that sends nothing can't keep others out.
    let permit = shared.in_flight.take(caller, 1).map_err(too_many)?;
    // Reserved before the request can run, so that its answer can always be stored.
    let room = buffered.another(settings.max_stored_body).map_err(out_of_memory)?;

    let stored_key = keyless.is_none().then(|| stored_key(&key, &parts.headers, settings));
    // Only a request that runs needs a copy of the headers.
    let headers = std::mem::take(&mut parts.headers);
    let subject = Arc::new(subject(&parts.method, &parts.uri, headers, body, shared));
    let (fingerprint, by_content, plain) =
        compare(&subject, keyless.is_none().then_some(&key), scope, id, route).await;
    let key_id = by_content.map(|id| noted(&key, id)).or(known_id);
    let key_id = key_id.unwrap_or_else(|| identify(&key));
    let trace: Trace = parts.extensions.get().cloned().unwrap_or_default();
    let origin = Origin {
        route: Arc::clone(&settings.route),
        gateway: Arc::clone(&shared.gateway),
        request_id: Arc::from(id.as_str()),
        trace: trace.point(),
    };
    trace.keyed(shared.key_naming.name(&key, &key_id));
    let probe = settings.probe.as_ref().filter(|_| keyless.is_none());
    let call = Call {
        key: key_id,
        subject,
        fingerprint,
        origin,
        stored_key: stored_key.flatten(),
        policy: Arc::clone(keyless.map_or(&settings.policy, |it| &it.policy)),
        wait_until: settings.wait.map(|wait| Instant::now() + wait),
        permit: Arc::new(permit),
        idempotency_key: key,
        inquiry: probe.and_then(|_rule| shared.inquiry.clone()),
        key_naming: shared.key_naming,
        metrics: metrics.clone(),
        trace,
    };
    let ids = ids(&call, (previous_scope, plain), &claims.unwrap_or_default(), route).await;
    // Only now, so that the limits count the requests that wait.
    if let Some(delay) = parts.extensions.get::<Delay>() {
        Box::pin(delay.wait()).await?;
    }
    Ok(Admission::Keyed(Admitted { call, ids, parts, room: Arc::new(room) }))
}

/// Returns the fingerprint of a request, its id if it has no `key`, and its plain spelling.
async fn compare(
    subject: &Arc<Subject>,
    key: Option<&IdempotencyKey>,
    scope: Scope,
    request_id: &RequestId,
    KeyedRoute { shared, settings, by_bytes, .. }: &KeyedRoute,
) -> (Fingerprint, Option<KeyId>, Option<Box<Plain>>) {
    let (namespace, threads) = (&*settings.namespace, &shared.hashing);
    if let (None, Some(keyless)) = (key, &settings.keyless) {
        let own = keyless.identify_all(subject, namespace, (&settings.scope, scope), threads).await;
        if own.is_by_bytes && settings.mode == Mode::Protect {
            by_bytes.count(&settings.route, request_id.as_str(), shared.tally.as_ref());
        }
        return (own.fingerprint, Some(own.id), own.plain);
    }
    let plain = match key {
        Some(key) => Plain::of_order((subject, key), (namespace, scope), settings, threads).await,
        None => None,
    };
    let caller = (!settings.scope.is_none()).then_some(scope);
    (fingerprint(subject, &settings.recipe, caller, threads).await, None, plain)
}

/// Collects what `call` has no fields for.
async fn ids(
    call: &Call,
    (previous_scope, plain): (Option<Scope>, Option<Box<Plain>>),
    claims: &ClaimValues,
    KeyedRoute { shared, settings, .. }: &KeyedRoute,
) -> Ids {
    let mut ids = previous::ids(call, previous_scope, shared, settings).await;
    ids.pauses_within = settings.pauses_within;
    ids.leaves_header = settings.order.leaves_header;
    ids.annex = annex(call, claims, shared, settings).await;
    if let Some(plain) = plain {
        // Boxed, so that the futures of all other requests stay small.
        let alias = Box::pin(alias(*plain, (call, &ids), previous_scope, (shared, settings))).await;
        ids.alias = Some(alias);
    }
    ids
}

fn too_many(full: Full) -> Problem {
    overloaded(match full {
        Full::Total => "Too many requests are in flight.",
        Full::Scope => "Too many requests of this caller are in flight.",
    })
}

fn stored_key(
    key: &IdempotencyKey,
    headers: &HeaderMap,
    settings: &Protection,
) -> Option<HeaderValue> {
    let header = settings.store_key.then(|| headers.get(&settings.header).cloned())?;
    header
        .filter(|_| !settings.ignores_key_header() && !settings.is_unverified())
        .filter(|_| !settings.order.ignores_client_key)
        .or_else(|| key.to_header().try_into().ok())
}

/// The parts of a request that can be compared.
pub fn subject(
    method: &Method,
    target: &Uri,
    headers: HeaderMap,
    body: Bytes,
    shared: &Shared,
) -> Subject {
    let authority = match target.authority() {
        Some(authority) => authority.as_str().to_ascii_lowercase(),
        None => headers
            .get(header::HOST)
            .map(|host| String::from_utf8_lossy(host.as_bytes()).to_ascii_lowercase())
            .unwrap_or_default(),
    };
    Subject {
        method: method.clone(),
        authority: authority.into(),
        path: target.path().into(),
        query: target.query().map(Into::into),
        headers,
        body,
        secret: shared.secret.clone(),
    }
}
