//! What the circuit breaker refuses, and what it lets through.

mod operations;
mod resends;
mod servers;

use tokio::time::{sleep, timeout};

use super::*;
use crate::{arbiter::Responses, routing::pattern::PathPattern};

const SECOND: Duration = Duration::from_secs(1);

/// In place of a status: the connection breaks.
const BREAKS: u16 = 0;

/// What the client gets from the breaker.
const REFUSED: u16 = 1;

struct Shop {
    world: World,
    keys: AtomicU32,
}

impl Shop {
    fn new() -> Self {
        Self::with_paths([PathPattern::prefix("/")])
    }

    fn with_paths<const N: usize>(paths: [PathPattern; N]) -> Self {
        let mut world = World::new();
        world.settings.circuit_breaker = Some(CircuitBreaker::new("charges", paths.into()));
        Self { world, keys: AtomicU32::new(0) }
    }

    /// Open for all callers since this moment.
    async fn open() -> Self {
        let shop = Self::new();
        shop.fail(10, &["a", "b"], 500).await;
        assert!(shop.is_open());
        shop
    }

    fn is_open(&self) -> bool {
        self.world.settings.is_circuit_open()
    }

    fn set_responses(&mut self, responses: Responses) {
        Arc::make_mut(&mut self.world.settings.policy).responses = Arc::new(responses);
    }

    fn new_key(&self) -> u32 {
        self.keys.fetch_add(1, Ordering::SeqCst)
    }

    /// If the API is called, it responds with `status` after `takes`.
    async fn send(
        &self,
        caller: &str,
        (path, key): (&str, u32),
        status: u16,
        takes: Duration,
    ) -> Answer {
        let calls = Arc::clone(&self.world.calls);
        let api = service_fn(move |request: Request<Full<Bytes>>| {
            calls.fetch_add(1, Ordering::SeqCst);
            let receipt = request.headers().get("idempotency-receipt").cloned();
            async move {
                sleep(takes).await;
                let mut response = Response::builder().status(status).header("location", "/moved");
                if let Some(receipt) = receipt {
                    response = response.header("idempotency-receipt", receipt);
                }
                response.body(Full::<Bytes>::default())
            }
        });
        let request = Request::post(path).header("host", "api").header("x-api-key", caller);
        let request = request.header("idempotency-key", key).body(Full::<Bytes>::default());
        let World { shared, settings, .. } = &self.world;
        let layer = ProtectLayer::new(shared.clone(), settings.clone());
        layer.layer(api).oneshot(request.unwrap()).await.unwrap()
    }

    async fn retry(&self, caller: &str, key: u32, status: u16) -> u16 {
        status_of(self.send(caller, ("/", key), status, Duration::ZERO).await).await
    }

    async fn pay(&self, caller: &str, status: u16) -> u16 {
        self.retry(caller, self.new_key(), status).await
    }

    /// Begins a slow call, whose client hangs up after 200 ms.
    async fn hang_up(&self, caller: &str, status: u16, takes: Duration) {
        let sending = self.send(caller, ("/", self.new_key()), status, takes);
        assert!(timeout(SECOND / 5, sending).await.is_err());
    }

    async fn fail(&self, times: usize, callers: &[&str], status: u16) {
        for caller in callers.iter().cycle().take(times) {
            sleep(SECOND / 5).await;
            assert_ne!(self.pay(caller, status).await, REFUSED);
        }
    }
}

async fn status_of(answer: Answer) -> u16 {
    let (head, body) = read(answer).await;
    let is_refused = String::from_utf8_lossy(&body).contains("circuit breaker");
    if is_refused { REFUSED } else { head.status.as_u16() }
}

#[tokio::test(start_paused = true)]
async fn a_key_that_the_breaker_refuses_runs_once_after_the_repair() {
    for failure in [500, 502, 503, BREAKS] {
        let shop = Shop::new();
        shop.fail(9, &["a", "b"], failure).await;
        assert!(!shop.is_open());
        shop.fail(3, &["a", "b"], failure).await;
        let key = shop.new_key();
        let (status, document) = problem(shop.send("c", ("/", key), 201, SECOND).await).await;
        assert_eq!((status.as_u16(), shop.world.calls()), (503, 12));
        assert_eq!(document["code"], "upstream-unreachable");
        assert_eq!(document["outcome"], "not_sent");
        assert_eq!(document["retry_same_key"], true);
        assert_eq!(document["new_key_safe"], false);

        sleep(SECOND).await;
        assert_eq!([shop.retry("c", key, 201).await, shop.retry("c", key, 500).await], [201; 2]);
        assert_eq!((shop.world.calls(), shop.is_open()), (13, false));
    }
}

#[tokio::test(start_paused = true)]
async fn failures_within_a_second_or_between_successes_refuse_nothing() {
    let shop = Shop::new();
    for _ in 0..50 {
        assert_eq!(shop.pay("a", 500).await, 500);
    }
    for success in [201, 303, 200] {
        assert_eq!(shop.pay("a", success).await, success);
        shop.fail(9, &["a", "b"], 500).await;
        assert!(!shop.is_open());
    }
}

#[tokio::test(start_paused = true)]
async fn one_callers_failures_keep_no_other_caller_out() {
    let shop = Shop::new();
    shop.fail(11, &["bad"], 500).await;
    assert_eq!((shop.pay("bad", 500).await, shop.is_open()), (REFUSED, false));
    for caller in ["a", "b", "c", "a"] {
        shop.hang_up(caller, 201, 10 * SECOND).await;
    }
    assert_eq!(shop.world.calls(), 15);

    // A second caller's failure opens it for all, but the first can't take both places.
    assert_eq!((shop.pay("d", 500).await, shop.is_open()), (500, true));
    assert_eq!([shop.pay("bad", 500).await, shop.pay("e", 201).await], [REFUSED, 201]);
}

#[tokio::test(start_paused = true)]
async fn a_route_without_callers_is_open_for_all() {
    let mut shop = Shop::new();
    shop.world.settings.scope = CallerRule::of_headers([]);
    shop.fail(11, &["a"], 500).await;
    assert_eq!((shop.pay("b", 201).await, shop.is_open()), (REFUSED, true));
}

#[tokio::test(start_paused = true)]
async fn a_trial_holds_its_place_for_as_long_as_the_breaker_has_been_open() {
    let shop = Shop::open().await;
    for seconds in [1_u32, 1, 2, 4, 8, 16, 30, 30] {
        assert_eq!([shop.pay("a", 500).await, shop.pay("b", 500).await], [500; 2]);
        let refusal = shop.send("c", ("/", shop.new_key()), 201, SECOND).await;
        assert_eq!(refusal.headers()["retry-after"], seconds.to_string());
        sleep(Duration::from_millis(u64::from(seconds) * 1000 - 100)).await;
        assert_eq!(shop.pay("c", 201).await, REFUSED);
        sleep(SECOND / 10).await;
    }
}

#[tokio::test(start_paused = true)]
async fn other_responses_free_their_place_and_close_nothing() {
    let shop = Shop::open().await;
    for status in [402, 401, 429, 307, 308, 500] {
        assert_eq!((shop.pay("a", status).await, shop.is_open()), (status, true));
    }
    assert_eq!(shop.pay("a", 201).await, REFUSED);
}

#[tokio::test(start_paused = true)]
async fn known_keys_pass_an_open_breaker_and_do_not_close_it() {
    let shop = Shop::new();
    assert_eq!([shop.pay("a", 201).await, shop.pay("a", 502).await], [201, 502]);
    shop.hang_up("a", 402, 5 * SECOND).await;
    shop.fail(11, &["a", "b"], 500).await;
    assert_eq!(shop.pay("a", 201).await, REFUSED);
    assert_eq!(shop.send("a", ("/other", 0), 200, SECOND).await.status(), 422);
    for (key, status) in [(0, 201), (1, 409), (3, 500), (2, 402)] {
        assert_eq!(shop.retry("a", key, 200).await, status);
    }
    assert_eq!((shop.world.calls(), shop.is_open()), (14, true));
}

#[tokio::test(start_paused = true)]
async fn a_double_click_joins_its_trial() {
    let shop = Shop::open().await;
    let key = shop.new_key();
    assert_eq!(tokio::join!(shop.retry("a", key, 201), shop.retry("a", key, 201)), (201, 201));
    assert_eq!(shop.world.calls(), 11);
}

#[tokio::test(start_paused = true)]
async fn a_request_that_follows_a_redirect_is_a_new_key() {
    let shop = Shop::open().await;
    let keys = [shop.new_key(), shop.new_key()];
    for key in keys {
        assert_eq!(shop.retry("a", key, 307).await, 307);
    }
    let follow =
        async |key| status_of(shop.send("a", ("/moved", key), 500, SECOND / 10).await).await;
    // The other path is another operation, so its failure opens the whole route.
    assert_eq!(status_of(shop.send("b", ("/moved", 99), 500, Duration::ZERO).await).await, 500);
    assert_eq!([follow(keys[0]).await, follow(keys[1]).await], [500, REFUSED]);
    assert_eq!((follow(keys[0]).await, shop.world.calls()), (500, 14));
}

#[tokio::test(start_paused = true)]
async fn a_minute_of_silence_fails_a_call_and_its_late_success_closes_the_breaker() {
    let shop = Shop::new();
    for caller in ["a", "b"].repeat(5) {
        shop.hang_up(caller, 201, 70 * SECOND).await;
    }
    for (seconds, is_open) in [(59, false), (2, true), (10, false)] {
        sleep(seconds * SECOND).await;
        assert_eq!(shop.is_open(), is_open);
    }
}

#[tokio::test(start_paused = true)]
async fn a_call_fails_only_once() {
    let shop = Shop::new();
    for caller in ["a", "b", "c"].repeat(3) {
        shop.hang_up(caller, 504, 70 * SECOND).await;
    }
    sleep(80 * SECOND).await;
    assert!(!shop.is_open());
    assert_eq!((shop.pay("a", 500).await, shop.is_open()), (500, true));
}

#[tokio::test(start_paused = true)]
async fn a_trial_that_hangs_or_is_dropped_does_not_keep_the_breaker_open() {
    let shop = Shop::open().await;
    sleep(60 * SECOND).await;
    for millis in 0..8 {
        let sending = shop.send("a", ("/", shop.new_key()), 402, Duration::from_millis(3));
        drop(timeout(Duration::from_millis(millis), sending).await);
        sleep(SECOND / 10).await;
        assert_eq!(shop.pay("a", 402).await, 402);
    }
    for caller in ["a", "b"] {
        shop.hang_up(caller, 201, 3600 * SECOND).await;
    }
    assert_eq!(shop.pay("c", 201).await, REFUSED);
    sleep(30 * SECOND).await;
    assert_eq!((shop.pay("c", 201).await, shop.is_open()), (201, false));
}

#[tokio::test(start_paused = true)]
async fn calls_that_a_stop_aborts_are_no_failures() {
    let shop = Shop::new();
    shop.fail(9, &["a", "b"], 500).await;
    shop.hang_up("a", 500, 10 * SECOND).await;
    assert_eq!(shop.world.shared.arbiter.abort(), 1);
    sleep(100 * SECOND).await;
    assert!(!shop.is_open());
}

#[tokio::test(start_paused = true)]
async fn a_replaced_breaker_never_opens_again() {
    let shop = Shop::open().await;
    shop.world.settings.circuit_breaker.as_ref().unwrap().end();
    shop.fail(20, &["a", "b"], 500).await;
    assert!(!shop.is_open());
}

#[tokio::test(start_paused = true)]
async fn the_refusal_is_a_503_with_retry_after_in_each_format() {
    use crate::message::ErrorFormat::{Acp, Problem, Stripe};
    let mut shop = Shop::open().await;
    shop.fail(2, &["a", "b"], 500).await;
    for format in [Problem, Stripe, Acp] {
        shop.world.settings.errors = format;
        let refusal = shop.send("c", ("/", shop.new_key()), 201, SECOND).await;
        assert_eq!(refusal.status(), 503);
        assert_eq!(refusal.headers()["retry-after"], "1");
    }
    assert_eq!(shop.world.calls(), 12);
}

#[tokio::test(start_paused = true)]
async fn a_status_below_400_is_a_success_even_if_it_leaves_the_key_unknown() {
    use crate::arbiter::Disposition::Unknown;
    let mut shop = Shop::new();
    shop.set_responses(Responses {
        classes: [(2, Unknown), (3, Unknown)].into(),
        ..Responses::default()
    });
    for status in [202, 200, 303, 307, 308] {
        shop.fail(30, &["a", "b"], status).await;
        assert!(!shop.is_open(), "{status}");
    }
    for (status, is_open) in [(202, false), (303, false), (307, true)] {
        shop.fail(10, &["a", "b"], 500).await;
        assert_eq!((shop.pay("c", status).await, shop.is_open()), (status, is_open));
    }
}
