//! No resend leaves after `within`, however late its first byte is, or after `attempts`.

use oncegate_ledger::Gate;
use tokio::time::sleep;

use super::*;
use crate::{
    arbiter::{Disposition, Responses},
    call::{Guarantee, UpstreamError},
    idempotency::section::resend::ResendLimits,
};

const WITHIN: Duration = Duration::from_hours(23);

fn limited(has_receipts: bool) -> World {
    let mut world = World::new();
    world.settings.receipts = has_receipts.then(|| Guarantee::new("charges", "receipts"));
    world.settings.resend_limits =
        Some(ResendLimits { within: WITHIN, attempts: 9, destination: "api".into() });
    world
}

async fn lose(world: &World) -> StatusCode {
    world.send_to(keyed("k", ""), |_| Err("broken".into())).await.status()
}

#[tokio::test(start_paused = true)]
async fn within_counts_from_the_first_attempt() {
    for has_receipts in [false, true] {
        let world = limited(has_receipts);
        for calls in 1..=2 {
            assert_eq!((lose(&world).await, world.calls()), (StatusCode::BAD_GATEWAY, calls));
            sleep(WITHIN / 2).await;
        }
        assert_eq!((lose(&world).await, world.calls()), (StatusCode::CONFLICT, 2));
    }
}

#[tokio::test(start_paused = true)]
async fn a_retry_whose_time_ends_while_the_ledger_writes_is_not_resent() {
    let (world, start) = (limited(false), tokio::time::Instant::now());
    lose(&world).await;
    tokio::time::sleep_until(start + WITHIN - Duration::from_millis(1)).await;
    assert_eq!((lose(&world).await, world.calls()), (StatusCode::CONFLICT, 1));
}

#[tokio::test(start_paused = true)]
async fn a_retry_whose_time_ends_while_it_connects_is_not_resent() {
    let mut world = limited(false);
    lose(&world).await;
    world.settings.opens_gate = OpensGate::Service;
    let calls = Arc::clone(&world.calls);
    let slow = service_fn(move |request: Request<Full<Bytes>>| {
        let calls = Arc::clone(&calls);
        async move {
            sleep(WITHIN).await;
            let gate = request.extensions().get::<Gate>().unwrap();
            gate.open().map_err(|_| UpstreamError::Lapsed)?;
            calls.fetch_add(1, Ordering::SeqCst);
            Ok::<_, BoxError>(created())
        }
    });
    let layer = ProtectLayer::new(world.shared.clone(), world.settings.clone());
    let (_, refusal) = problem(layer.layer(slow).oneshot(keyed("k", "")).await.unwrap()).await;
    assert_eq!(refusal["outcome"], "unknown");
    assert_eq!((lose(&world).await, world.calls()), (StatusCode::CONFLICT, 1));
}

#[tokio::test(start_paused = true)]
async fn a_handler_that_says_it_is_busy_uses_up_its_attempts() {
    let world = limited(true);
    for _ in 0..12 {
        let busy = |request: Request<_>| {
            let (mut response, name) = (created(), "idempotency-receipt");
            *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
            response.headers_mut().insert("retry-after", 1.into());
            response.headers_mut().insert(name, request.headers()[name].clone());
            Ok(response)
        };
        world.send_to(keyed("k", ""), busy).await;
    }
    assert_eq!(world.calls(), 9);
}

/// Only under `forward_key: replace` does a decline show that no earlier attempt has paid.
#[tokio::test(start_paused = true)]
async fn a_declined_retry_uses_up_an_attempt_unless_the_gateway_has_made_the_key() {
    for (replaces_key, calls, status) in [(false, 9, 409), (true, 14, 201)] {
        let mut world = limited(false);
        world.settings.order.replaces_key = replaces_key;
        let responses = Responses {
            statuses: [(StatusCode::PAYMENT_REQUIRED, Disposition::Release)].into(),
            ..Responses::default()
        };
        Arc::make_mut(&mut world.settings.policy).responses = Arc::new(responses);
        lose(&world).await;

        for _ in 0..12 {
            let decline = |_| Ok(Response::builder().status(402).body(Full::default()).unwrap());
            world.send_to(keyed("k", ""), decline).await;
        }
        let last = world.send(keyed("k", "")).await;

        assert_eq!((world.calls(), last.status().as_u16()), (calls, status), "{replaces_key}");
    }
}

/// An API that got both keys could choose the client's, and would not know a retry that has another one.
#[tokio::test(start_paused = true)]
async fn the_api_gets_only_the_key_that_the_gateway_has_made() {
    let mut world = limited(false);
    world.settings.order.replaces_key = true;
    let echo_keys = |request: Request<Full<Bytes>>| {
        let mut response = created();
        for key in request.headers().get_all("idempotency-key") {
            response.headers_mut().append("x-key", key.clone());
        }
        Ok(response)
    };

    let response = world.send_to(keyed("k", ""), echo_keys).await;

    let keys: Vec<_> = response.headers().get_all("x-key").iter().collect();
    assert!(keys.len() == 1 && keys[0] != "k", "{keys:?}");
}
