//! Samples of real metrics, in time that the tests move.

use http::StatusCode;
use metrics_exporter_prometheus::PrometheusRecorder;
use oncegate_core::telemetry::{IgnoredKeys, Outcome, Phase, RouteMetrics, UpstreamMetrics};

use super::*;
use crate::telemetry::recorder::recorder;

struct Sampled {
    recorder: PrometheusRecorder,
    samples: Samples,
    clock: Clock,
}

impl Sampled {
    fn new() -> Self {
        let clock = Clock::following_tokio(Timestamp::from_millis(1_000_000));
        let sampled = Self { recorder: recorder(), samples: Samples::default(), clock };
        sampled.sample();
        sampled
    }

    fn sample(&self) {
        self.samples.add(&self.recorder.handle().render(), &self.clock);
    }

    async fn sample_after(&self, pause: Duration) -> Sample {
        tokio::time::advance(pause).await;
        self.sample();
        self.samples.all().pop().unwrap()
    }
}

#[tokio::test(start_paused = true)]
async fn a_sample_has_what_happened_since_the_previous_one() {
    let sampled = Sampled::new();
    let _key = metrics::with_local_recorder(&sampled.recorder, || {
        let routes = [RouteMetrics::new("charges"), RouteMetrics::new("refunds")];
        for route in &routes {
            route.request_ended(Outcome::Executed, Duration::from_millis(3));
            route.ledger_phase(Phase::Begin, Duration::from_micros(700));
        }
        routes[0].request_ended(Outcome::Replayed, Duration::from_millis(1));
        let payments = UpstreamMetrics::new("payments");
        payments.call_ended(Some(StatusCode::CREATED), Duration::from_millis(30));
        payments.call_ended(None, Duration::from_secs(20));
        routes[0].key_in_flight()
    });

    let sample = sampled.sample_after(INTERVAL).await;

    assert_eq!((sample.at, sample.elapsed), (Timestamp::from_millis(1_005_000), INTERVAL));
    assert_eq!(sample.requests, BTreeMap::from([("executed".into(), 2), ("replayed".into(), 1)]));
    assert_eq!(sample.ledger.keys().collect::<Vec<_>>(), ["begin"]);
    assert!((0.0005..0.001).contains(&sample.ledger["begin"].p50), "{sample:?}");
    assert_eq!(sample.upstream.unwrap().count, 2);
    assert_eq!((sample.keys_in_flight, sample.waiters), (1, 0));
    assert_eq!(sampled.samples.recent_calls()["payments"].unanswered, 1);

    let next = sampled.sample_after(INTERVAL).await;
    assert!(next.requests.is_empty() && next.ledger.is_empty() && next.upstream.is_none());
    assert_eq!(next.keys_in_flight, 1);
    sampled.sample_after(RECENT).await;
    assert_eq!(sampled.samples.recent_calls()["payments"], RecentCalls::default());
}

#[tokio::test(start_paused = true)]
async fn a_sample_after_a_pause_says_how_long_it_was_and_old_ones_go() {
    let sampled = Sampled::new();
    assert_eq!(sampled.sample_after(Duration::from_mins(2)).await.elapsed, Duration::from_mins(2));
    for _ in 0..MAX_SAMPLES {
        sampled.sample_after(INTERVAL).await;
    }
    let kept = sampled.samples.all();
    assert_eq!(kept.len(), 180);
    assert!(kept.iter().all(|sample| sample.elapsed == INTERVAL));
}

#[tokio::test(start_paused = true)]
async fn an_ignored_key_is_shown_for_fifteen_minutes() {
    let sampled = Sampled::new();
    let ignored = metrics::with_local_recorder(&sampled.recorder, || IgnoredKeys::new("rest"));
    ignored.record("rest", &http::Request::new(()), "r-1", tokio::time::Instant::now());
    for _ in 0..MAX_SAMPLES {
        sampled.sample_after(INTERVAL).await;
        assert_eq!(sampled.samples.keys_ignored(), BTreeMap::from([("rest".to_owned(), 1)]));
    }
    sampled.sample_after(INTERVAL).await;
    assert!(sampled.samples.keys_ignored().is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_key_that_was_ignored_before_the_first_sample_is_shown() {
    let sampled = Sampled { samples: Samples::default(), ..Sampled::new() };
    let ignored = metrics::with_local_recorder(&sampled.recorder, || IgnoredKeys::new("rest"));
    ignored.record("rest", &http::Request::new(()), "r-1", tokio::time::Instant::now());
    sampled.sample();
    sampled.sample_after(INTERVAL).await;
    assert_eq!(sampled.samples.keys_ignored(), BTreeMap::from([("rest".to_owned(), 1)]));
}

#[tokio::test(start_paused = true)]
async fn only_a_store_with_a_capacity_has_a_used_share() {
    let sampled = Sampled::new();
    assert_eq!(sampled.samples.store_used_percent(), None);
    for (capacity, percent) in [(Some(4 << 40), Some(75)), (Some(2 << 40), Some(150)), (None, None)]
    {
        metrics::with_local_recorder(&sampled.recorder, || {
            oncegate_core::telemetry::shared::size(3 << 40, capacity);
        });
        sampled.sample();
        assert_eq!(sampled.samples.store_used_percent(), percent);
    }
}
