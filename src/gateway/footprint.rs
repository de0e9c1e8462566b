//! Tests how much memory a request holds and how often it allocates, apart from its client's connection.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use http::{HeaderName, Method, Request};
use http_body_util::{BodyExt, Full};
use oncegate_core::domain::CallerRule;
use oncegate_embedded::{self as embedded, Embedded};
use oncegate_tower::{
    idempotency::{Protection, Shared},
    message::headers::TrustedProxies,
    routing::{Matcher, pattern::PathPattern},
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::UnixStream,
    runtime::Builder,
};
use tower::Service;

use super::{
    Gateway, Route,
    proxy::{Balance, KeyedConnections, Rewrite, Settings, Upstream, in_memory::InMemory},
};

/// hyper's connection to the upstream takes 26 KiB, and most of the rest is in futures. A step that loses
/// its box adds kilobytes.
const MAX_BYTES: i64 = 43 * 1024;

/// The allocations of a request, with room for two more.
const MAX_NEW_KEY: u64 = 84;
const MAX_REPLAY: u64 = 36;
const MAX_UNPROTECTED: u64 = 22;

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
    let shared =
        Shared::for_tests(Arc::new(Embedded::open(&embedded::Settings::memory()).unwrap()));
    let all = Matcher { host: None, paths: [PathPattern::prefix("/")].into(), methods: None };
    let scope = CallerRule::of_headers([HeaderName::from_static("x-api-key")]);
    let protection = Protection::for_tests("charges", scope);
    let route = Route::protecting(all, &upstream, shared.clone(), protection);
    Gateway::new(vec![route], shared, TrustedProxies::default())
}

fn request(method: Method, key: u32) -> Request<Full<Bytes>> {
    let request = Request::builder().method(method).uri("/v1/charges");
    let request = request.header("host", "api.example.com").header("x-api-key", "secret");
    request.header("idempotency-key", key).body("a=5".into()).unwrap()
}

async fn respond(mut connection: UnixStream) {
    while let Ok(byte) = connection.read_u8().await {
        // Only the body has this sign.
        if byte == b'=' {
            let response = b"HTTP/1.1 201 Created\r\ncontent-length: 2\r\n\r\n{}";
            connection.write_all(response).await.unwrap();
        }
    }
}

#[test]
fn a_running_payment_holds_little_memory() {
    let runtime = Builder::new_current_thread().enable_all().build().unwrap();
    let (api, mut connections) = InMemory::new();
    let mut gateway = runtime.block_on(async { gateway(api) });
    let mut running = Vec::new();
    let mut start = async |key: u32| {
        let payment = tokio::spawn(gateway.call(request(Method::POST, key)));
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

/// `benches/cost.sh` counts all work, but it needs an optimised build. This finds the worst changes earlier.
#[test]
fn a_request_allocates_seldom() {
    let runtime = Builder::new_current_thread().enable_all().start_paused(true).build().unwrap();
    let (api, mut connections) = InMemory::new();
    let mut gateway = runtime.block_on(async { gateway(api) });
    runtime.spawn(async move {
        while let Some(connection) = connections.recv().await {
            tokio::spawn(respond(connection));
        }
    });
    let mut allocations = |method: &Method, keys: std::ops::Range<u32>| {
        let requests: Vec<_> = keys.map(|key| request(method.clone(), key)).collect();
        let count = requests.len() as u64;
        let used = allocation_counter::measure(|| {
            for request in requests {
                runtime.block_on(async {
                    let response = gateway.call(request).await.unwrap();
                    assert_eq!(response.into_body().collect().await.unwrap().to_bytes(), "{}");
                });
            }
        });
        used.count_total / count
    };
    // The first ones also open connections, and fill what all requests share.
    allocations(&Method::POST, 0..1);
    allocations(&Method::PUT, 0..1);

    let new_key = allocations(&Method::POST, 1..PAYMENTS);
    let replay = allocations(&Method::POST, 1..PAYMENTS);
    let unprotected = allocations(&Method::PUT, 1..PAYMENTS);

    assert!(
        new_key <= MAX_NEW_KEY && replay <= MAX_REPLAY && unprotected <= MAX_UNPROTECTED,
        "a new key allocates {new_key} times, a replay {replay} times, and others {unprotected} times"
    );
}
