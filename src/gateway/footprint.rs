//! Tests how much memory a payment holds while the upstream works, apart from its client's connection.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use http::{HeaderName, Request};
use http_body_util::Full;
use oncegate_core::domain::ScopeRule;
use oncegate_embedded::{self as embedded, Embedded};
use oncegate_tower::{
    idempotency::{Protection, Shared},
    message::headers::TrustedProxies,
    routing::{Matcher, pattern::PathPattern},
};
use tokio::{io::AsyncReadExt, runtime::Builder};
use tower::Service;

use super::{
    Gateway, Route,
    proxy::{Balance, KeyedConnections, Rewrite, Settings, Upstream, in_memory::InMemory},
};

/// hyper's connection to the upstream takes 26 KiB, and most of the rest is in futures. A step that loses
/// its box adds kilobytes.
const MAX_BYTES: i64 = 43 * 1024;

const PAYMENTS: u32 = 50;

fn gateway(api: InMemory) -> Gateway {
    let hour = Duration::from_hours(1);
    let settings = Settings {
        name: "payments".into(),
        endpoints: Vec::new(),
        balance: Balance::RoundRobin,
        connect_timeout: hour,
        request_timeout: hour,
        idle_timeout: hour,
        stream_timeout: hour,
        max_answer_head: 1024,
        max_idle: 1,
        tls: None,
        keyed_connections: KeyedConnections::Reuse,
        not_sent_header: None,
        health: None,
    };
    let upstream = Arc::new(Upstream::in_memory(settings, Rewrite::default(), api));
    let shared = Shared::new(Arc::new(Embedded::open(&embedded::Settings::memory()).unwrap()));
    let all = Matcher { host: None, paths: [PathPattern::prefix("/")].into(), methods: None };
    let scope = ScopeRule::headers([HeaderName::from_static("x-api-key")]);
    let protection = Protection::new("charges", scope);
    let route = Route::protecting(all, &upstream, shared.clone(), protection);
    Gateway::new(vec![route], shared, TrustedProxies::default())
}

#[test]
fn a_running_payment_holds_little_memory() {
    let runtime = Builder::new_current_thread().enable_all().build().unwrap();
    let (api, mut connections) = InMemory::new();
    let mut gateway = runtime.block_on(async { gateway(api) });
    let mut running = Vec::new();
    let mut start = async |key: u32| {
        let request = Request::post("/v1/charges").header("host", "api.example.com");
        let request = request.header("x-api-key", "secret").header("idempotency-key", key);
        let payment = tokio::spawn(gateway.call(request.body(Full::<Bytes>::from("a=5")).unwrap()));
        tokio::select! {
            ended = payment => panic!("the payment has ended: {ended:?}"),
            Some(mut connection) = connections.recv() => {
                connection.read_u8().await.unwrap();
                running.push(connection.into_std().unwrap());
            }
        }
    };
    // The first one also fills what all payments share.
    runtime.block_on(start(0));

    let held = allocation_counter::measure(|| {
        for key in 1..=PAYMENTS {
            runtime.block_on(start(key));
        }
    });

    let each = held.bytes_current / i64::from(PAYMENTS);
    assert!(each <= MAX_BYTES, "each payment holds {each} bytes");
}
