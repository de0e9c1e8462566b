//! How many payments callers can have in flight, and what a flood leaves for the others.

use oncegate_core::settings::{
    Checker, Diagnostics, References, Shape, Value as Setting,
    forms::{GIB, MIB},
    source::Source,
    tree,
};
use tokio::{task::JoinSet, time::sleep};

use super::*;
use crate::common::{self, Lending, usable};

/// The memory limit in the chart.
const CHART: u64 = 2 * GIB;

/// A layer in front of an API that takes ten seconds.
struct Shop {
    world: World,
    payments: JoinSet<StatusCode>,
    sent: u32,
}

impl Shop {
    /// `limits` is that section of a file, and `memory` the limit of the process.
    fn new(limits: &str, memory: u64) -> Self {
        let shop = Self { world: World::new(), payments: JoinSet::new(), sent: 0 };
        shop.reload(limits, memory);
        shop
    }

    fn read(&self, limits: &str) -> (Lending, common::Limits) {
        let text = format!("limits: {{ {limits} }}");
        let (source, environment) = (Source::new("", &text), std::collections::BTreeMap::new());
        let diagnostics = Diagnostics::new(&source);
        let references = &References::new(&environment, std::path::Path::new(""));
        let mut file = tree::parse(&text).unwrap();
        let (lending, span) = (Lending::read(&file), file.span);
        let checker = Checker { diagnostics: &diagnostics, references };
        checker.check(&mut file, span, "", &Shape::Section(&[common::LIMITS]));
        let section = Setting::root(&file, &diagnostics).get("limits").unwrap();
        let limits = common::Limits::read(&section, self.world.settings.max_buffered()).unwrap();
        (lending, limits)
    }

    fn reload(&self, limits: &str, memory: u64) {
        let (lending, limits) = self.read(limits);
        let (requests, bodies) = lending.bounds(&limits, usable(memory));
        self.world.shared.in_flight.set(requests);
        self.world.shared.buffered.set(bodies);
    }

    /// Starts `count` payments of `caller`, and returns how many have reached the API.
    async fn pay(&mut self, caller: &str, count: u32) -> u32 {
        let (before, calls) = (self.world.calls(), Arc::clone(&self.world.calls));
        let api = service_fn(move |_: Request<Full<Bytes>>| {
            calls.fetch_add(1, Ordering::SeqCst);
            async {
                sleep(Duration::from_secs(10)).await;
                Ok::<_, Infallible>(Response::new(Full::<Bytes>::from("paid")))
            }
        });
        let World { shared, settings, .. } = &self.world;
        let service = ProtectLayer::new(shared.clone(), settings.clone()).layer(api);
        for _ in 0..count {
            self.sent += 1;
            let mut request = keyed("k", "{}");
            request.headers_mut().insert("x-api-key", caller.parse().unwrap());
            request.headers_mut().insert("idempotency-key", self.sent.into());
            let response = service.clone().oneshot(request);
            self.payments.spawn(async { response.await.unwrap().status() });
        }
        sleep(Duration::from_millis(100)).await;
        self.world.calls() - before
    }

    /// Checks that each payment has got its response, or 503 without having run.
    async fn finish(self) {
        let statuses = self.payments.join_all().await;
        let count = |status| statuses.iter().filter(|it| **it == status).count();
        let calls = self.world.calls();
        assert_eq!(count(StatusCode::OK), calls as usize);
        assert_eq!(count(StatusCode::SERVICE_UNAVAILABLE), (self.sent - calls) as usize);
        assert_eq!((self.world.shared.in_flight.held(), self.world.shared.buffered.held()), (0, 0));
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "is slow: run tests/run.sh"]
async fn one_caller_borrows_spare_capacity_and_floods_leave_room_for_others() {
    let mut shop = Shop::new("", CHART);
    assert_eq!(shop.pay("large", 5_000).await, 5_000);
    assert_eq!(shop.pay("large", 1_100).await, 1_000);
    assert_eq!(shop.pay("small", 10).await, 10);
    assert!(!shop.world.shared.buffered.is_scarce(), "slow bodies of others would be refused");

    for flood in ["second", "third"] {
        assert_eq!(shop.pay(flood, 1_100).await, 1_000);
    }
    assert_eq!(shop.pay("small", 100).await, 100);
    assert!(shop.world.shared.in_flight.take_spare(1).is_ok(), "for a request without a key");
    shop.finish().await;
}

#[tokio::test(start_paused = true)]
#[ignore = "is slow: run tests/run.sh"]
async fn many_callers_reach_the_default_max_in_flight() {
    let mut shop = Shop::new("", CHART);
    for caller in 0..20 {
        assert_eq!(shop.pay(&caller.to_string(), 500).await, 500, "caller {caller}");
    }
    assert_eq!(shop.pay("late", 1).await, 0);
    shop.finish().await;
}

#[tokio::test(start_paused = true)]
async fn a_limit_that_is_written_lends_nothing_even_if_it_is_the_default() {
    let mut shop = Shop::new("max_in_flight_per_scope: 1000", CHART);
    assert_eq!(shop.pay("a", 1_001).await, 1_000);
    shop.reload("buffered_bodies_per_scope: 64MiB", CHART);
    assert_eq!(shop.pay("a", 30).await, 23);
    shop.reload("", CHART);
    assert_eq!(shop.pay("a", 30).await, 30);
    shop.reload("max_in_flight_per_scope: 1000", CHART);
    assert_eq!((shop.pay("a", 1).await, shop.pay("b", 1).await), (0, 1));

    shop.reload("buffered_bodies: 512MiB", CHART);
    assert!(shop.world.shared.buffered.take(None, 512 * MIB).is_err());
    shop.reload("", CHART);
    assert!(shop.world.shared.buffered.take(None, 512 * MIB).is_ok());
    shop.finish().await;
}

#[tokio::test(start_paused = true)]
async fn a_process_with_little_memory_lends_nothing_and_keeps_the_defaults() {
    let mut shop = Shop::new("", 512 * MIB);
    assert_eq!(shop.pay("a", 1_001).await, 1_000);
    let (buffered, held) = (&shop.world.shared.buffered, shop.world.shared.buffered.held());
    assert!(buffered.take(None, 512 * MIB - held).is_ok());
    assert!(buffered.take(None, 512 * MIB - held + 1).is_err());
    shop.finish().await;
}

#[tokio::test(start_paused = true)]
async fn no_loan_takes_the_total_beyond_the_memory_limit() {
    let mut shop = Shop::new("max_in_flight: 30000, buffered_bodies: 2GiB", CHART);
    let _small_callers = shop.world.shared.in_flight.take(None, 9_000).unwrap();
    // 11,368 payments fit with their bodies.
    assert_eq!(shop.pay("large", 2_500).await, 2_368);
    assert_eq!(shop.pay("small", 10).await, 10, "its own share is no loan");
}

/// How many payments that reserve `bytes` are admitted, of one caller and then of all.
fn admitted(limits: &str, memory: u64, bytes: u64) -> [usize; 2] {
    let shop = Shop::new(limits, memory);
    let (slots, bodies) = (&shop.world.shared.in_flight, &shop.world.shared.buffered);
    let rule = CallerRule::of_headers([http::header::AUTHORIZATION]);
    let headers = [(http::header::AUTHORIZATION, HeaderValue::from_static("a"))];
    let caller = rule.scope_of(&headers.into_iter().collect()).unwrap();
    [Some(caller), None].map(|scope| {
        let (slots, bodies) = (slots.share(scope), bodies.share(scope));
        let fits = |&count: &u64| slots.grow_to(count).and(bodies.grow_to(count * bytes)).is_ok();
        (1..100_000).take_while(fits).count()
    })
}

#[tokio::test(start_paused = true)]
async fn raising_a_limit_never_lowers_what_is_admitted() {
    let slots = [2_000, 5_000, 10_000, 20_000, 1_000_000].map(|it| format!("max_in_flight: {it}"));
    let bodies = [512, 768, 1024, 2048, 16_384].map(|it| format!("buffered_bodies: {it}MiB"));
    for memory in [512 * MIB, GIB, 3 * GIB / 2, CHART, 8 * GIB] {
        for (rising, bytes) in [&slots, &bodies].map(|it| [(it, MIB / 16), (it, MIB)]).concat() {
            let counts = rising.each_ref().map(|limits| admitted(limits, memory, bytes));
            let never_falls =
                counts.is_sorted_by(|low, high| low[0] <= high[0] && low[1] <= high[1]);
            assert!(never_falls, "{rising:?} in {memory} bytes: {counts:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_written_limit_on_a_callers_bytes_refuses_keys() {
    let shop = Shop::new("", CHART);
    for (written, expected) in [
        ("", None),
        ("stored_bytes: 10MiB", None),
        ("stored_bytes: 10MiB, stored_bytes_per_scope: 1MiB", Some(MIB)),
        ("stored_bytes_per_scope: 1GiB", Some(GIB)),
    ] {
        let (lending, limits) = shop.read(written);
        assert_eq!(lending.caller_limit(&limits), expected, "{written}");
    }
}
