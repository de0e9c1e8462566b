//! How long each kind of route waits for an API that is slow.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use bytes::Bytes;
use http::Request;
use http_body_util::{BodyExt, Full};
use oncegate_core::{domain::Clock, telemetry::trace::Tracer};
use oncegate_ledger::{
    Observed,
    backend::{IfInUse, Opened},
};
use oncegate_tower::counts::Tally;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::sleep,
};
use tower::ServiceExt;

use crate::{
    app::{build, descriptors::Descriptors},
    config::Setup,
    gateway::proxy::in_memory,
};

/// Paused time jumps to the next timer even if a socket is ready, so a timer must always be near.
const TICK: Duration = Duration::from_millis(100);

/// Starts an API that pauses for these seconds before the head and before the body of each response.
fn start_api([before_head, before_body]: [u64; 2]) {
    let mut connections = in_memory::listen();
    tokio::spawn(async move {
        while let Some(mut stream) = connections.recv().await {
            assert!(stream.read(&mut [0; 4096]).await.unwrap() > 0);
            let head = "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 2\r\n\r\n";
            for (seconds, part) in [(before_head, head), (before_body, "ok")] {
                sleep(Duration::from_secs(seconds)).await;
                // It fails if the gateway has given up.
                stream.write_all(part.as_bytes()).await.ok();
            }
        }
    });
    tokio::spawn(async {
        loop {
            sleep(TICK).await;
        }
    });
}

/// The status of a payment, and how many unknown keys shadow mode predicts.
async fn pay(timeouts: &str, mode: Option<&str>, pauses: [u64; 2]) -> (u16, u64) {
    let rules = mode.map(|mode| format!("idempotency: {{ scope: none, mode: {mode} }}"));
    let text = format!(
        "listen: {{ address: ':8080' }}\n\
         admin: {{ address: 'localhost:9090' }}\n\
         ledger: {{ kind: embedded, embedded: {{ durability: memory }} }}\n\
         upstreams: {{ api: {{ endpoints: 'http://127.0.0.1:2', {timeouts} }} }}\n\
         routes: [{{ name: all, match: {{ path_prefix: / }}, upstream: api, {} }}]\n",
        rules.unwrap_or_default()
    );
    let config = Setup::parse("x.yaml", text.as_bytes(), &BTreeMap::new()).unwrap();
    start_api(pauses);
    let (plan, clock) = (config.plan(), Clock::system());
    let id = plan.new_gateway_id();
    let (Opened { ledger, operator, watch, rules, .. }, disputes) =
        plan.open(&id, IfInUse::Fail).await.unwrap();
    let tally = Tally::start(watch, &id, clock.clone());
    let arbiter = plan.arbiter((&ledger, &operator), &rules, clock);
    let descriptors = Descriptors::claim(&config, 1);
    let shared = build::shared(&config, arbiter, &tally, Tracer::default(), descriptors);
    let upstreams: Vec<Arc<_>> = build::upstreams(&config, &[]).unwrap();
    let gateway = build::gateway(&config, &shared, &upstreams, &disputes);

    tokio::time::pause();
    let request = Request::post("/").header("host", "shop.test").header("idempotency-key", "k");
    let response = gateway.oneshot(request.body(Full::<Bytes>::default()).unwrap()).await.unwrap();
    let status = response.status().as_u16();
    response.collect().await.unwrap();
    // Shadow mode counts in a task of its own.
    sleep(TICK).await;
    tokio::time::resume();

    tally.flush().await;
    let counts = operator.watched(2).await.unwrap();
    let unknown = counts.iter().flat_map(|day| day.of(Observed::WouldBeUnknown).into_values());
    (status, unknown.sum())
}

#[tokio::test]
async fn only_protected_requests_are_cut_off_by_the_default_and_shadow_mode_counts_them() {
    for (timeouts, mode, pauses, expected) in [
        ("", None, [75, 0], (200, 0)),
        ("", None, [85, 0], (504, 0)),
        ("stream_timeout: 2m", None, [115, 0], (200, 0)),
        ("stream_timeout: 5s", None, [75, 0], (200, 0)),
        ("request_timeout: 30s", None, [35, 0], (504, 0)),
        ("", Some("protect"), [33, 0], (200, 0)),
        ("", Some("protect"), [75, 0], (200, 0)),
        ("stream_timeout: 2m", Some("protect"), [85, 0], (504, 0)),
        ("", Some("watch"), [75, 0], (200, 0)),
        ("stream_timeout: 2m", Some("watch"), [85, 0], (200, 1)),
        ("", Some("watch"), [45, 45], (200, 1)),
    ] {
        assert_eq!(pay(timeouts, mode, pauses).await, expected, "{timeouts} {mode:?} {pauses:?}");
    }
}
