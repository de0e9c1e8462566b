//! Checks the limits of a request that has a key and a caller, and makes its call for the arbiter.
//!
//! All of this happens before any lock is taken, so a request that is refused here touches no key.

use std::sync::Arc;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, request::Parts};
use oncegate_core::{
    domain::{Annex, Origin},
    header_value,
    telemetry::{KeyedAccess, trace::Trace},
};
use tokio::time::Instant;

use super::{
    Mode, Protection,
    annex::annex,
    identify::{Id, Identity, Key, KeyKind, Named, out_of_memory, overloaded, subject},
    keyed_route::KeyedRoute,
};
use crate::{
    arbiter::{Client, Full, KeyedCall, PreviousCall, Share},
    message::{RequestId, problem::Problem},
    routing::Delay,
};

/// A request that may ask for its key.
pub(super) struct Admitted {
    pub(super) call: Arc<KeyedCall>,
    pub(super) kind: KeyKind,
    /// Memory for the answer.
    pub(super) room: Arc<Share>,
}

/// When a request without a key arrived. It is in the extensions of one that is admitted a second time.
#[derive(Clone, Copy)]
pub(super) struct Arrival(pub(super) Instant);

/// `headers` are those of the request, which `parts` need not have anymore. Cancel safe.
pub(super) async fn admit(
    parts: &Parts,
    headers: HeaderMap,
    body: Bytes,
    Named { key, mut payer }: Named,
    request_id: &RequestId,
    route @ KeyedRoute { shared, settings, .. }: &KeyedRoute,
) -> Result<Admitted, Problem> {
    let caller = settings.limited(payer.scope);
    // Taken only now, so that a client that sends nothing can't keep others out.
    let permit = shared.in_flight.take(caller, 1).map_err(too_many)?;
    // Reserved before the request can run, so that its answer can always be stored.
    let room = shared.buffered.take(caller, settings.max_stored_body).map_err(out_of_memory)?;

    let (kind, is_in_sources) = (key.kind, key.is_in_sources);
    let stored_key = stored_key(&key, &headers, settings);
    if kind == KeyKind::Content {
        route.graphql.look_at(&headers, &body, &settings.route, request_id.as_str());
    }
    let caller_name =
        route.caller_names.as_ref().and_then(|names| payer.name(names, &parts.extensions));
    // An alias that can't follow its key would stay blocked after a release, and outlive an erasure.
    if payer.plain.is_some() && !shared.arbiter.can_settle_aliases() {
        payer.plain = None;
    }
    let subject = Arc::new(subject(&parts.method, &parts.uri, headers, body, shared));
    let Identity { sent, plain, is_by_bytes, is_read } =
        Identity::of(key, &payer, subject, &settings.namespace, settings, &shared.hashing).await;
    if is_by_bytes && settings.mode == Mode::Protect {
        route.by_bytes.count(&settings.route, request_id.as_str(), shared.tally.as_ref());
    }
    let mut shared_call = Arc::new(call(sent.current, permit, parts, request_id, route));
    let call = Arc::get_mut(&mut shared_call).expect("it has no clone yet");
    call.stored_key = stored_key;
    let name = || shared.key_naming.name(&call.idempotency_key, &call.key);
    call.trace.keyed(name());
    if let (KeyKind::Content, Some(access)) = (kind, parts.extensions.get::<KeyedAccess>()) {
        access.set_key(call.key, name());
    }
    call.annex = annex(call, kind, is_in_sources, is_read, &payer.claims, caller_name, route).await;
    let alias = plain.map(|plain| {
        let mut alias = KeyedCall { annex: None, ..under(plain.current, call) };
        alias.previous = plain.previous.map(|id| previous(*id, &alias, parts, settings));
        alias
    });
    call.previous = sent.previous.map(|id| previous(*id, call, parts, settings));
    if let Some(alias) = alias {
        call.set_alias(alias);
    }
    // Only now, so that the limits count the requests that wait.
    if let Some(delay) = parts.extensions.get::<Delay>() {
        Box::pin(delay.wait()).await?;
    }
    Ok(Admitted { call: shared_call, kind, room: Arc::new(room) })
}

fn call(
    Id { id, key, subject, fingerprint }: Id,
    permit: Share,
    parts: &Parts,
    request_id: &RequestId,
    KeyedRoute { shared, settings, recovery, metrics, .. }: &KeyedRoute,
) -> KeyedCall {
    let keyless = settings.keyless.as_ref().filter(|_| id.is_keyless());
    let is_probed = recovery.has_probe() && keyless.is_none();
    let trace: Trace = parts.extensions.get().cloned().unwrap_or_default();
    KeyedCall {
        key: id,
        subject,
        fingerprint,
        idempotency_key: key,
        token_header: settings.verifier.as_ref().and_then(|it| it.token_header().cloned()),
        origin: Origin {
            route: Arc::clone(&settings.route),
            gateway: Arc::clone(&shared.gateway),
            request_id: Arc::from(request_id.as_str()),
            trace: trace.point(),
            link: None,
        },
        stored_key: None,
        annex: None,
        policy: Arc::clone(keyless.map_or(&settings.policy, |keyless| &keyless.policy)),
        rule_names: settings.rule_names.clone(),
        wait_until: settings.wait.map(|wait| Instant::now() + wait),
        arrived_at: keyless.map(|_| arrival(parts)),
        pauses_within: recovery.pauses_within(),
        heals_within: settings.heals_within,
        inquiry: shared.inquiry.as_ref().filter(|_| is_probed).cloned(),
        permit: Arc::new(permit),
        client: Client::default(),
        previous: None,
        alias: None,
        key_naming: shared.key_naming,
        metrics: metrics.clone(),
        trace,
    }
}

fn arrival(parts: &Parts) -> Instant {
    parts.extensions.get().map_or_else(Instant::now, |Arrival(at)| *at)
}

/// The same call under another id.
fn under(Id { id, key, subject, fingerprint }: Id, call: &KeyedCall) -> KeyedCall {
    KeyedCall { key: id, subject, fingerprint, idempotency_key: key, ..call.clone() }
}

/// What `current` stores about its key doesn't hold if its previous id is made from something else.
fn previous(id: Id, current: &KeyedCall, parts: &Parts, settings: &Protection) -> PreviousCall {
    let mut call = under(id, current);
    if let Some(keyless) = settings.keyless.as_ref().filter(|_| call.key.is_keyless()) {
        (call.policy, call.stored_key, call.inquiry) = (Arc::clone(&keyless.policy), None, None);
        call.arrived_at.get_or_insert_with(|| arrival(parts));
    } else if settings.order.leaves_header {
        let header = call.subject.headers.get(&settings.header);
        call.stored_key = header.filter(|_| settings.store_key).cloned();
    }
    if call.idempotency_key != current.idempotency_key {
        let rest = call.annex.as_deref().cloned().unwrap_or_default();
        call.annex = Some(Arc::new(Annex { sighting: None, is_client_key: true, ..rest }));
    }
    PreviousCall::new(call)
}

fn too_many(full: Full) -> Problem {
    overloaded(match full {
        Full::Total => "Too many requests are in flight.",
        Full::Scope => "Too many requests of this caller are in flight.",
    })
}

/// The key as a header, if the route stores it.
fn stored_key(key: &Key, headers: &HeaderMap, settings: &Protection) -> Option<HeaderValue> {
    if !settings.store_key || key.kind == KeyKind::Content {
        return None;
    }
    let header = headers.get(&settings.header).cloned();
    header
        .filter(|_| !settings.ignores_key_header() && !settings.is_unverified())
        .filter(|_| !settings.order.ignores_client_key)
        .or_else(|| header_value(&key.text.to_header()).ok())
}
