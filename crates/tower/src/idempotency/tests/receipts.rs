//! A payment with a receipt is sent again after a broken connection, but only while that is safe.

use std::future::pending;

use metrics_exporter_prometheus::PrometheusBuilder;
use oncegate_core::domain::Receipt;
use oncegate_ledger::Gate;
use tokio::time::{Instant, sleep, timeout};

use super::{
    pieces::{Piece, Pieces},
    *,
};
use crate::call::{Delivery, UpstreamError};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const SLOW_CONNECT: Duration = Duration::from_secs(20);

/// Uses up all sends of an attempt.
const LOST: &[Call] = &[Call::Breaks; 3];

/// How one send goes.
#[derive(Clone, Copy, Debug)]
enum Call {
    Pays,
    /// The API responds from its receipt.
    Replays,
    /// A server without the middleware responds with this status.
    LacksEcho(u16),
    /// A success repeats the receipt of another request.
    EchoesAnother,
    /// A server without the middleware pays, and the body of its response fails.
    LacksEchoAndFails(fn() -> UpstreamError),
    Breaks,
    /// The connection breaks when `request_timeout` is over.
    BreaksLate,
    /// The connection breaks after as long as a slow connect takes.
    BreaksSlowly,
    /// The connection breaks after the attempt has been told to send nothing more.
    BreaksWhenShut,
    /// The API turns the head of the request away, and that response breaks.
    BreaksBeforeBody,
    TimesOut,
    Hangs,
    IsUnreachable,
    ConnectsSlowly,
    /// A reused connection is dead, and the next one never opens.
    NeverConnects,
}

// === impl Call ===

impl Call {
    /// Plays the gateway's proxy and the API. `calls` counts the requests that reach the API.
    async fn play(
        self,
        request: Request<Full<Bytes>>,
        calls: Arc<AtomicU32>,
    ) -> Result<Response<Pieces>, UpstreamError> {
        let gate = request.extensions().get::<Gate>().unwrap();
        let delivery = request.extensions().get::<Arc<Delivery>>().unwrap();
        let deadline = delivery.deadline(Instant::now() + REQUEST_TIMEOUT);
        if matches!(self, Self::ConnectsSlowly) {
            sleep(SLOW_CONNECT).await;
        }
        gate.open().map_err(|_| UpstreamError::Lapsed)?;
        if matches!(self, Self::IsUnreachable | Self::NeverConnects | Self::BreaksBeforeBody) {
            gate.nothing_written();
        } else {
            calls.fetch_add(1, Ordering::SeqCst);
        }
        let bare = Response::builder().status(201);
        let echo = &request.headers()[Receipt::HEADER];
        let mut body = Piece::Data("paid".into());
        let head = match self {
            Self::Pays | Self::ConnectsSlowly => bare.header(Receipt::HEADER, echo),
            Self::Replays => bare.header(Receipt::HEADER, echo).header(Receipt::REPLAYED, "true"),
            Self::LacksEcho(status) => bare.status(status),
            Self::EchoesAnother => bare.header(Receipt::HEADER, "0".repeat(64)),
            Self::LacksEchoAndFails(error) => {
                body = Piece::Error(error());
                bare
            }
            Self::Breaks | Self::BreaksBeforeBody => return Err(reset()),
            Self::BreaksLate => {
                tokio::time::sleep_until(deadline).await;
                return Err(reset());
            }
            Self::BreaksSlowly => {
                sleep(SLOW_CONNECT).await;
                return Err(reset());
            }
            Self::BreaksWhenShut => {
                gate.shut();
                return Err(reset());
            }
            Self::TimesOut => return Err(UpstreamError::TimedOut),
            Self::IsUnreachable => return Err(UpstreamError::NotSent("refused".into())),
            Self::Hangs | Self::NeverConnects => pending().await,
        };
        Ok(head.body(Pieces::new([body])).unwrap())
    }
}

fn reset() -> UpstreamError {
    UpstreamError::Interrupted("reset".into())
}

fn with_receipts() -> World {
    let mut world = World::new();
    world.settings.opens_gate = OpensGate::Service;
    reload(&mut world);
    world
}

fn within(limit: Duration) -> World {
    let mut world = with_receipts();
    world.settings.resend_limits =
        Some(ResendLimits { within: limit, attempts: 9, destination: "api".into() });
    world
}

/// Makes the route trust its receipts, whatever the API has done so far.
fn reload(world: &mut World) {
    world.use_receipts(Guarantee::new("charges", "receipts"));
}

/// Sends one request of a client. Its sends go as `script` says, and any further one pays.
async fn pay(world: &World, key: &'static str, script: &[Call]) -> Answer {
    let (script, sends) = (script.to_vec(), Arc::new(AtomicU32::new(0)));
    let calls = Arc::clone(&world.calls);
    let proxy = service_fn(move |request: Request<Full<Bytes>>| {
        let next = script.get(sends.fetch_add(1, Ordering::SeqCst) as usize);
        next.unwrap_or(&Call::Pays).play(request, Arc::clone(&calls))
    });
    let layer = ProtectLayer::new(world.shared.clone(), world.settings.clone());
    let responding = layer.layer(proxy).oneshot(keyed(key, ""));
    let response = timeout(2 * REQUEST_TIMEOUT, responding).await.expect("it hangs").unwrap();
    let (head, body) = response.into_parts();
    Response::from_parts(head, ResponseBody::whole(body.collect().await.unwrap().to_bytes()))
}

#[tokio::test(start_paused = true)]
async fn only_a_broken_connection_is_resent_at_most_twice_and_within_one_request_timeout() {
    let cases: [(&[Call], u16, u32); 7] = [
        (&[Call::Breaks], 201, 2),
        (&[Call::Breaks, Call::Breaks], 201, 3),
        (LOST, 502, 3),
        (&[Call::BreaksLate], 502, 1),
        (&[Call::Breaks, Call::BreaksLate], 502, 2),
        (&[Call::TimesOut], 504, 1),
        (&[Call::IsUnreachable], 502, 0),
    ];
    for (script, status, calls) in cases {
        let world = with_receipts();

        let response = pay(&world, "k", script).await;

        assert_eq!((response.status().as_u16(), world.calls()), (status, calls), "{script:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_resend_that_is_not_allowed_is_not_counted() {
    let cases: [(&[Call], u32); 4] =
        [(&[Call::Breaks], 1), (LOST, 2), (&[Call::BreaksSlowly], 0), (&[Call::BreaksWhenShut], 0)];
    for (script, resends) in cases {
        let recorder = PrometheusBuilder::new().build_recorder();
        let _local = metrics::set_default_local_recorder(&recorder);
        let world = within(SLOW_CONNECT / 2);

        pay(&world, "k", script).await;

        let shown = recorder.handle().render();
        let name = "oncegate_resends_total{route=\"charges\"} ";
        let counted = shown.lines().find_map(|line| line.strip_prefix(name)).unwrap_or("0");
        assert_eq!((counted.parse(), world.calls()), (Ok(resends), resends + 1), "{script:?}");
    }
}

/// Its error doesn't show that it has stopped working on the request.
#[tokio::test(start_paused = true)]
async fn a_service_that_is_not_the_proxy_gets_no_resend() {
    let mut world = with_receipts();
    world.settings.opens_gate = OpensGate::Layer;

    let response = pay(&world, "k", &[Call::Breaks]).await;

    assert_eq!((response.status(), world.calls()), (StatusCode::BAD_GATEWAY, 1));
}

#[tokio::test(start_paused = true)]
async fn a_resend_leaves_only_if_it_has_connected_before_the_end_of_within() {
    for (limit, status, calls) in [(2 * SLOW_CONNECT, 201, 2), (SLOW_CONNECT / 2, 502, 1)] {
        let world = within(limit);

        let response = pay(&world, "k", &[Call::Breaks, Call::ConnectsSlowly]).await;

        assert_eq!((response.status().as_u16(), world.calls()), (status, calls), "{limit:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn within_does_not_limit_the_first_send_of_a_payment() {
    let world = within(SLOW_CONNECT / 2);

    let response = pay(&world, "k", &[Call::ConnectsSlowly]).await;

    assert_eq!((response.status(), world.calls()), (StatusCode::CREATED, 1));
}

#[tokio::test(start_paused = true)]
async fn the_outcome_is_unknown_if_any_send_has_left_however_the_others_end() {
    for script in [
        [Call::Breaks, Call::IsUnreachable],
        [Call::Breaks, Call::NeverConnects],
        [Call::BreaksBeforeBody, Call::Hangs],
    ] {
        let world = with_receipts();
        let stop = async {
            sleep(REQUEST_TIMEOUT / 2).await;
            world.shared.arbiter.abort();
        };

        let (response, ()) = tokio::join!(pay(&world, "k", &script), stop);

        let (_, error) = problem(response).await;
        assert_eq!((error["outcome"].as_str(), world.calls()), (Some("unknown"), 1), "{script:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_success_without_its_echo_stops_the_retries_of_unknown_keys() {
    for (other_payment, status, calls) in [
        (Call::Pays, 201, 1),
        (Call::LacksEcho(404), 201, 1),
        (Call::LacksEcho(502), 201, 1),
        (Call::LacksEcho(201), 409, 0),
        (Call::EchoesAnother, 409, 0),
        (Call::LacksEchoAndFails(reset), 409, 0),
    ] {
        let world = with_receipts();
        pay(&world, "lost", LOST).await;
        pay(&world, "other", &[other_payment]).await;
        let before = world.calls();

        let retry = pay(&world, "lost", &[]).await;

        let seen = (retry.status().as_u16(), world.calls() - before);
        assert_eq!(seen, (status, calls), "{other_payment:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn while_receipts_are_suspended_a_new_payment_is_sent_exactly_once() {
    for (call, status) in [(Call::Pays, 201), (Call::Breaks, 502)] {
        let world = with_receipts();
        pay(&world, "other", &[Call::LacksEcho(201)]).await;
        let before = world.calls();

        let response = pay(&world, "new", &[call]).await;

        assert_eq!((response.status().as_u16(), world.calls() - before), (status, 1), "{call:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_success_without_an_echo_whose_body_fails_is_an_error_and_never_runs_again() {
    for (call, code) in [
        (Call::LacksEchoAndFails(reset), "upstream-interrupted"),
        (Call::LacksEchoAndFails(|| UpstreamError::TimedOut), "upstream-timeout"),
    ] {
        let mut world = with_receipts();

        let response = pay(&world, "k", &[call]).await;
        reload(&mut world);
        let retry = pay(&world, "k", &[]).await;

        assert!(response.status().is_server_error(), "{code}: {}", response.status());
        let (_, error) = problem(response).await;
        assert_eq!(error["code"], code);
        assert_eq!(error["outcome"], "unknown");
        assert_eq!(error["retry_same_key"], false);
        assert_eq!((retry.status(), world.calls()), (StatusCode::CONFLICT, 1), "{code}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_apis_mark_of_a_replay_is_hidden_only_if_the_gateway_alone_has_repeated_the_request() {
    let cases: [(bool, &[Call], bool); 4] = [
        (false, &[Call::Replays], true),
        (false, &[Call::Breaks, Call::Replays], false),
        (true, &[Call::Replays], true),
        (true, &[Call::Breaks, Call::Replays], true),
    ];
    for (is_retry, script, is_marked) in cases {
        let world = with_receipts();
        if is_retry {
            pay(&world, "k", LOST).await;
        }

        let response = pay(&world, "k", script).await;

        assert_eq!(response.status(), StatusCode::CREATED);
        assert!(!response.headers().contains_key(Receipt::HEADER));
        let has_mark = response.headers().contains_key(Receipt::REPLAYED);
        assert_eq!(has_mark, is_marked, "{script:?}, retry: {is_retry}");
    }
}
