//! How much memory the bodies of requests can take, and from whom.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll},
};

use http_body::{Body, Frame, SizeHint};
use tokio::{
    sync::mpsc,
    task::JoinHandle,
    time::{Instant, sleep},
};

use super::*;

const KIB: u64 = 1024;

/// A body that arrives piece by piece.
struct Arriving {
    announced: u64,
    pieces: mpsc::UnboundedReceiver<io::Result<Bytes>>,
}

impl Body for Arriving {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        self.pieces.poll_recv(cx).map(|piece| piece.map(|piece| piece.map(Frame::data)))
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.announced)
    }
}

impl From<Bytes> for Arriving {
    fn from(body: Bytes) -> Self {
        let announced = body.len() as u64;
        Self { announced, pieces: mpsc::unbounded_channel().1 }
    }
}

/// A client that sends a body of 100 KiB.
pub(super) struct Sending {
    pub(super) pieces: mpsc::UnboundedSender<io::Result<Bytes>>,
    pub(super) answer: JoinHandle<Answer>,
}

impl Sending {
    pub(super) async fn start(world: &World, caller: &str, key: &str) -> Self {
        let (pieces, receiver) = mpsc::unbounded_channel();
        let body = Arriving { announced: 100 * KIB, pieces: receiver };
        let request = Request::post("/v1/charges")
            .header("host", "api.example.com")
            .header("x-api-key", caller)
            .header("idempotency-key", key)
            .body(body)
            .unwrap();
        let inner = service_fn(|_: Request<Arriving>| async { Ok::<_, Infallible>(created()) });
        let layer = ProtectLayer::new(world.shared.clone(), world.settings.clone());
        let answer = layer.layer(inner).oneshot(request);
        let answer = tokio::spawn(async move { answer.await.unwrap() });
        // In paused time this lets every other task run first.
        sleep(Duration::from_millis(1)).await;
        Self { pieces, answer }
    }

    pub(super) async fn send(&self, length: u64) {
        let piece = vec![b'x'; usize::try_from(length).unwrap()];
        self.pieces.send(Ok(piece.into())).unwrap();
        sleep(Duration::from_millis(1)).await;
    }

    async fn code(self) -> String {
        problem(self.answer.await.unwrap()).await.1["code"].as_str().unwrap().to_owned()
    }
}

fn world(max: u64, max_per_scope: u64) -> World {
    let mut world = World::new();
    world.settings.max_stored_body = KIB;
    world.shared.buffered = Quota::new(max, max_per_scope);
    world
}

#[tokio::test(start_paused = true)]
async fn a_client_that_announces_a_body_and_sends_nothing_uses_no_limit() {
    let world = world(200 * KIB, 200 * KIB);
    let mut clients = Vec::new();
    for caller in 0..50 {
        clients.push(Sending::start(&world, &caller.to_string(), "k").await);
    }
    assert_eq!((world.shared.in_flight.held(), world.shared.buffered.held()), (0, 0));

    let honest = Sending::start(&world, "honest", "k").await;
    honest.send(100 * KIB).await;
    drop(honest.pieces);
    assert_eq!(honest.answer.await.unwrap().status(), StatusCode::CREATED);
}

#[tokio::test(start_paused = true)]
async fn a_body_that_no_longer_fits_is_refused_and_frees_its_memory() {
    let world = world(120 * KIB, 120 * KIB);
    let (first, second) =
        (Sending::start(&world, "a", "1").await, Sending::start(&world, "b", "2").await);
    first.send(70 * KIB).await;
    second.send(40 * KIB).await;
    second.send(40 * KIB).await;
    assert_eq!(second.code().await, "overloaded");
    first.send(30 * KIB).await;
    drop(first.pieces);
    assert_eq!(first.answer.await.unwrap().status(), StatusCode::CREATED);
    assert_eq!(world.shared.buffered.held(), 0);
}

#[tokio::test(start_paused = true)]
async fn one_caller_cannot_take_all_memory() {
    let world = world(1000 * KIB, 150 * KIB);
    let greedy = Sending::start(&world, "greedy", "1").await;
    greedy.send(99 * KIB).await;
    let more = Sending::start(&world, "greedy", "2").await;
    more.send(99 * KIB).await;
    assert_eq!(more.code().await, "overloaded");
    let other = Sending::start(&world, "other", "1").await;
    other.send(100 * KIB).await;
    drop(other.pieces);
    assert_eq!(other.answer.await.unwrap().status(), StatusCode::CREATED);
}

#[tokio::test(start_paused = true)]
async fn a_slow_body_gives_way_only_while_memory_is_scarce() {
    for (max, code, after) in [
        (150 * KIB, "overloaded", Duration::from_secs(1)),
        (300 * KIB, "request-timeout", Duration::from_secs(30)),
    ] {
        let world = world(max, max);
        let started = Instant::now();
        let slow = Sending::start(&world, "a", "k").await;
        slow.send(99 * KIB).await;
        assert_eq!(slow.code().await, code);
        assert_eq!(started.elapsed(), after);
        assert_eq!(world.shared.buffered.held(), 0);
    }
}

/// With `max_stored_body: 0`, no memory is reserved for it.
#[tokio::test(start_paused = true)]
async fn a_conflict_for_which_there_is_no_memory_is_not_the_final_answer() {
    let mut world = world(4, 4);
    world.settings.max_stored_body = 0;
    let in_use = |_| {
        let body = Full::from(r#"{"code":"idempotency_in_flight"}"#);
        Ok(Response::builder().status(StatusCode::CONFLICT).body(body).unwrap())
    };
    let (first, _) = read(world.send_to(keyed("k", "{}"), in_use).await).await;
    assert_eq!(first.status, StatusCode::CONFLICT);
    let (_, retry) = problem(world.send(keyed("k", "{}")).await).await;
    assert_eq!(retry["code"], "outcome-unknown");
    assert_eq!(world.calls(), 1);
}
