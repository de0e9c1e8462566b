//! Counts the requests that many unknown keys cost ZooKeeper, with servers in memory and paused time.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusRecorder};
use oncegate_core::domain::{Annex, AttemptLimit, Cause, Clock, Forwarded, KeyId, ResendMark};
use oncegate_ledger::{
    Begin, Creation, CurrentRules, KeyState, Ledger, Query,
    suite::requests::{answer, executing, request},
};
use oncegate_zookeeper::{
    Ensemble, Settings, Sweep, ZooKeeper,
    memory::{Servers, traps::Trap},
};
use tokio::{task::JoinSet, time::sleep};
use tokio_util::task::AbortOnDropHandle;

use super::{super::Api, directory::Numbered};

const SECOND: Duration = Duration::from_secs(1);
const TICK: Duration = Duration::from_secs(2);

/// One read of each of them takes 4,000 requests.
const MANY: u64 = 1000;

/// A gateway, whose requests to the servers are counted.
struct Gateway {
    ledger: Arc<ZooKeeper>,
    api: Api,
    requests: Arc<AtomicU64>,
    _counting: Trap,
}

/// Whether a key's retries are sent, and how many attempts it has.
type Attempts = Option<u32>;

fn servers() -> (Servers, Clock) {
    let clock = Clock::following_tokio(Clock::system().wall());
    (Servers::start(1, clock.clone(), TICK, Duration::ZERO), clock)
}

fn payment(number: u64, attempts: Attempts, clock: &Clock) -> Begin {
    let mut id = [0; 32];
    id[..8].copy_from_slice(&number.to_le_bytes());
    let resend = attempts.map(|max| ResendMark {
        since: clock.wall(),
        length: Duration::from_hours(23),
        forwarded: Forwarded::Receipt,
        limit: Some(AttemptLimit { max, unsent: 0 }),
    });
    Begin {
        key: KeyId::from_bytes(id),
        annex: Annex { resend, ..Annex::default() }.shared(),
        ..request(0)
    }
}

#[track_caller]
fn assert_gauges(recorder: &PrometheusRecorder, unknown: u64, awaiting: u64) {
    let text = recorder.handle().render();
    for line in [format!("_keys_unknown {unknown}\n"), format!("_keys_awaiting_retry {awaiting}\n")]
    {
        assert!(text.contains(&line), "{line}{text}");
    }
}

impl Gateway {
    async fn open((servers, clock): &(Servers, Clock), host: usize) -> Self {
        let requests = Arc::<AtomicU64>::default();
        let counted = Arc::clone(&requests);
        let counting = servers.intercept(host, move |_| {
            counted.fetch_add(1, Ordering::SeqCst);
            None
        });
        let settings = Settings {
            ensemble: Ensemble {
                servers: Servers::addresses(host),
                root: "/dedup".to_owned(),
                session_timeout: 8 * SECOND,
                tick_time: TICK,
                sessions: 2,
                tls: None,
                auth: Vec::new(),
            },
            timeout: 10 * SECOND,
            gateway: format!("gateway-{host}").into(),
            clock: clock.clone(),
            sweep: Sweep::default(),
            creation: Creation::default(),
            allows_old_servers: true,
            key_rules: CurrentRules::default(),
            records: None,
        };
        let ledger = Arc::new(ZooKeeper::open(settings).await.unwrap());
        let api = Api::new(Arc::clone(&ledger) as _, Arc::new(Numbered::default()));
        Self { ledger, api, requests, _counting: counting }
    }

    fn report(&self) -> AbortOnDropHandle<()> {
        AbortOnDropHandle::new(tokio::spawn(self.api.clone().report_census()))
    }

    async fn lose(&self, payments: impl IntoIterator<Item = Begin>) {
        let mut losing = JoinSet::new();
        for payment in payments {
            let ledger: Arc<dyn Ledger> = Arc::clone(&self.ledger) as _;
            losing.spawn(async move {
                executing(&ledger, payment).await.abandon(Cause::TimedOut).await.unwrap();
            });
            if losing.len() == 50 {
                losing.join_next().await.unwrap().unwrap();
            }
        }
        losing.join_all().await;
    }

    /// The requests since the last call.
    fn requests(&self) -> u64 {
        self.requests.swap(0, Ordering::SeqCst)
    }

    /// The keys that need a decision, and those that await a retry.
    async fn status(&self) -> (u64, u64) {
        let census = self.api.look().await.unwrap().census;
        (census.unknown, census.awaiting_retry)
    }
}

#[tokio::test(start_paused = true)]
async fn many_unknown_keys_cost_few_requests_and_a_new_one_is_counted_within_ten_seconds() {
    let recorder = PrometheusBuilder::new().build_recorder();
    let _local = metrics::set_default_local_recorder(&recorder);
    let world @ (_, clock) = &servers();
    let (elected, other) = (Gateway::open(world, 0).await, Gateway::open(world, 1).await);
    let is_resent = |number: u64| number.is_multiple_of(2).then_some(5);
    other.lose((0..MANY).map(|number| payment(number, is_resent(number), clock))).await;
    let _reporting = elected.report();
    // After a minute, the gateway takes its first sample of the keys' sizes.
    sleep(90 * SECOND).await;
    assert_gauges(&recorder, MANY / 2, MANY / 2);

    elected.requests();
    sleep(60 * SECOND).await;
    let requests = elected.requests();
    assert!(requests <= 60 * 100, "{requests} requests in a minute");

    other.lose([payment(MANY, None, clock), payment(MANY + 1, Some(2), clock)]).await;
    sleep(10 * SECOND).await;
    assert_gauges(&recorder, MANY / 2 + 1, MANY / 2 + 1);

    // Its second attempt is its last.
    other.lose([payment(MANY + 1, Some(2), clock)]).await;
    sleep(10 * SECOND).await;
    assert_gauges(&recorder, MANY / 2 + 2, MANY / 2);
}

#[tokio::test(start_paused = true)]
async fn keys_that_use_up_their_attempts_are_counted_within_ten_seconds() {
    let recorder = PrometheusBuilder::new().build_recorder();
    let _local = metrics::set_default_local_recorder(&recorder);
    let world @ (_, clock) = &servers();
    let (elected, other) = (Gateway::open(world, 0).await, Gateway::open(world, 1).await);
    let payments = |step| (0..200).step_by(step).map(|number| payment(number, Some(2), clock));
    other.lose(payments(1)).await;
    let _reporting = elected.report();
    sleep(30 * SECOND).await;
    assert_gauges(&recorder, 0, 200);

    other.lose(payments(5)).await;

    sleep(10 * SECOND).await;
    assert_gauges(&recorder, 40, 160);
}

#[tokio::test(start_paused = true)]
async fn the_status_of_a_gateway_that_is_not_elected_is_right_and_cheap() {
    let world @ (_, clock) = &servers();
    let elected = Gateway::open(world, 0).await;
    elected.lose((0..MANY).map(|number| payment(number, Some(5), clock))).await;
    let other = Gateway::open(world, 1).await;
    let _reporting = other.report();
    assert_eq!(other.status().await, (0, MANY));
    sleep(10 * SECOND).await;

    // A key that the gateway has subtracted must not hide the one that takes its place in the total.
    let retry = executing(&(Arc::clone(&elected.ledger) as _), payment(500, Some(5), clock)).await;
    retry.commit(answer("paid")).await.unwrap();
    elected.lose([payment(MANY, None, clock)]).await;
    sleep(SECOND).await;
    other.requests();
    assert_eq!(other.status().await, (1, MANY - 1));

    // The console also lists the newest and the oldest keys.
    for oldest_first in [false, true] {
        let state = Some(KeyState::Unknown);
        let query = Query { state, oldest_first, limit: 100, ..Query::default() };
        assert_eq!(other.api.operator.list(query).await.unwrap().entries.len(), 100);
    }
    let requests = other.requests();
    assert!(requests <= 200, "{requests} requests for a refresh");
}
