//! What resends count for, and which of them an open breaker holds back.

use oncegate_ledger::Aliases;

use super::*;
use crate::{call::Guarantee, idempotency::section::resend::ResendLimits};

const DAY: Duration = Duration::from_hours(23);

impl Shop {
    fn resending(has_receipts: bool, within: Duration, attempts: u32) -> Self {
        let mut shop = Self::new();
        let settings = &mut shop.world.settings;
        settings.receipts = has_receipts.then(|| Guarantee::new("charges", "receipts"));
        settings.resend_limits = Some(ResendLimits { within, attempts, destination: "api".into() });
        shop
    }

    /// The keys 0 to 9 of the caller `a` are unknown, and the breaker is open for all callers.
    async fn spoil_ten(&self) {
        self.fail(10, &["a"], 502).await;
        self.fail(1, &["b"], 502).await;
        assert!(self.is_open());
    }
}

#[tokio::test(start_paused = true)]
async fn the_failed_resends_of_one_key_open_nothing() {
    for status in [409, 502, BREAKS] {
        let shop = Shop::resending(false, DAY, 100);
        assert_eq!(shop.pay("a", 502).await, 502);
        for _ in 0..20 {
            sleep(SECOND).await;
            assert_ne!(shop.retry("a", 0, status).await, REFUSED);
        }
        let pay = async || shop.send("a", ("/", shop.new_key()), 201, SECOND).await.status();
        assert_eq!(<[_; 3]>::from(tokio::join!(pay(), pay(), pay())), [201; 3]);
    }
}

#[tokio::test(start_paused = true)]
async fn resends_pass_unless_receipts_limit_their_attempts_and_a_success_closes_the_breaker() {
    for (has_receipts, attempts) in [(false, 5), (true, ResendLimits::ANY_ATTEMPTS)] {
        let shop = Shop::resending(has_receipts, DAY, attempts);
        shop.spoil_ten().await;
        for key in 0..10 {
            assert_eq!(shop.retry("a", key, 502).await, 502);
        }
        assert_eq!((shop.retry("a", 0, 201).await, shop.is_open()), (201, false));
    }
}

#[tokio::test(start_paused = true)]
async fn patient_clients_keep_their_attempts_through_an_outage() {
    let shop = Shop::resending(true, DAY, 5);
    shop.spoil_ten().await;
    for second in 0..120 {
        shop.pay("b", 502).await;
        // The first of them is always the first at a free place.
        for key in 0..10 {
            assert_ne!(shop.retry("a", key, 502).await, 409, "key {key} after {second} s");
        }
        sleep(SECOND).await;
    }
    sleep(30 * SECOND).await;
    assert_eq!(shop.pay("b", 201).await, 201);
    let before = shop.world.calls();
    for key in (0..10).chain(0..10) {
        assert_eq!(shop.retry("a", key, 201).await, 201);
    }
    assert_eq!(shop.world.calls(), before + 10);
}

#[tokio::test(start_paused = true)]
async fn a_last_attempt_becomes_a_trial_once_no_other_request_tries_the_api() {
    let shop = Shop::resending(true, DAY, 2);
    shop.spoil_ten().await;
    sleep(100 * SECOND).await;
    assert_eq!(shop.pay("b", 502).await, 502);
    sleep(59 * SECOND).await;
    assert_eq!(shop.retry("a", 0, 201).await, REFUSED);
    sleep(SECOND).await;
    assert_eq!((shop.retry("a", 0, 201).await, shop.is_open()), (201, false));
}

#[tokio::test(start_paused = true)]
async fn a_held_resend_says_that_the_outcome_is_unknown() {
    let shop = Shop::resending(true, DAY, 5);
    shop.spoil_ten().await;
    assert_eq!(shop.retry("a", 0, 502).await, 502);
    // The trial's own key waits, too.
    for key in [0, 1] {
        let refusal = shop.send("a", ("/", key), 201, SECOND).await;
        assert_eq!(refusal.headers()["retry-after"], "1");
        assert_eq!(refusal.headers()["x-should-retry"], "true");
        let (status, document) = problem(refusal).await;
        assert_eq!((status.as_u16(), &document["code"]), (503, &"upstream-unreachable".into()));
        assert_eq!(document["outcome"], "unknown");
        assert_eq!(document["retry_same_key"], true);
        assert_eq!(document["new_key_safe"], false);
    }
    assert_eq!(shop.world.calls(), 12);
}

#[tokio::test(start_paused = true)]
async fn resends_and_new_keys_take_no_place_from_each_other() {
    let shop = Shop::resending(true, DAY, 5);
    shop.spoil_ten().await;
    assert_eq!([shop.retry("a", 0, 502).await, shop.retry("b", 10, 502).await], [502, REFUSED]);
    assert_eq!([shop.pay("a", 502).await, shop.pay("b", 502).await], [502; 2]);

    sleep(SECOND).await;
    assert_eq!([shop.pay("a", 502).await, shop.pay("b", 502).await], [502; 2]);
    assert_eq!((shop.retry("a", 1, 201).await, shop.is_open()), (201, false));
}

#[tokio::test(start_paused = true)]
async fn replays_conflicts_and_reused_keys_are_not_held() {
    let shop = Shop::resending(true, DAY, 2);
    let [paid, used_up] = [100, 101];
    assert_eq!(shop.retry("a", paid, 201).await, 201);
    for _ in 0..2 {
        assert_eq!(shop.retry("c", used_up, 502).await, 502);
    }
    shop.fail(10, &["a", "b"], 502).await;
    assert_eq!(shop.retry("a", 2, 502).await, REFUSED);

    let calls = shop.world.calls();
    assert_eq!([shop.retry("a", paid, 500).await, shop.retry("c", used_up, 201).await], [201, 409]);
    assert_eq!(shop.send("a", ("/?other", 2), 201, SECOND).await.status(), 422);
    assert_eq!(shop.world.calls(), calls);
}

/// Only the spelling of the first attempt is resent, so the other one would be asked to retry in vain.
#[tokio::test(start_paused = true)]
async fn another_spelling_of_an_unknown_key_is_not_held_like_its_resend() {
    const KEY: u32 = 100;
    let mut shop = Shop::resending(true, DAY, 2);
    let clock = shop.world.shared.arbiter.clock().clone();
    let settings = embedded::Settings { clock: clock.clone(), ..embedded::Settings::memory() };
    let ledger = Arc::new(Embedded::with_latency(&settings, Duration::from_millis(1)));
    let aliases = Arc::new(Aliases::new(ledger.clone(), ledger.clone(), Sealing::default()));
    let limits =
        Limits { max_waiters_per_key: 1, replay_cache: 0, stored: StoredLimits::default() };
    shop.world.shared.arbiter =
        Arbiter::sealing((ledger, Some(aliases)), Sealing::default(), limits, clock);
    let send_with_two_lines = async || {
        let request = Request::post("/").header("host", "api").header("idempotency-key", KEY);
        let request = request.header("x-api-key", "c").header("x-api-key", "c");
        let request = request.body(Full::default()).unwrap();
        status_of(shop.world.send_to(request, |_| Err("broken".into())).await).await
    };
    assert_eq!(send_with_two_lines().await, 502);
    shop.spoil_ten().await;
    let calls = shop.world.calls();

    let statuses = [send_with_two_lines().await, shop.retry("c", KEY, 201).await];

    assert_eq!((statuses, shop.world.calls()), ([REFUSED, 409], calls));
}

#[tokio::test(start_paused = true)]
async fn a_resend_passes_if_its_time_would_end_during_the_pause() {
    let shop = Shop::resending(true, 100 * SECOND, 5);
    shop.spoil_ten().await;
    sleep(60 * SECOND).await;
    assert_eq!([shop.retry("a", 0, 502).await, shop.retry("a", 1, 502).await], [502, REFUSED]);
    sleep(15 * SECOND).await;
    assert_eq!([shop.pay("a", 502).await, shop.retry("a", 1, 201).await], [502, 201]);
}
