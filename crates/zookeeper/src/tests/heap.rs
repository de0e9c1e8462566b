//! The estimate of the heap, and what a full ledger still does.

use std::{assert_matches, sync::Arc, time::Duration};

use metrics_exporter_prometheus::PrometheusBuilder;
use oncegate_core::{
    domain::{Cause, Clock, KeyId, StoredBody, StoredResponse, Timestamp},
    simulation::Random,
};
use oncegate_ledger::{
    Begin, Begun, Ledger, LedgerError,
    suite::requests::{answer, executing, request, takeover},
};
use tokio::time::sleep;

use super::harness::{TICK, settings_with};
use crate::{
    Settings, Sweep, ZooKeeper,
    bulk::Keys,
    heap::{KEY_OVERHEAD, cost},
    memory::{Fault, Servers},
    session::client::Op,
};

const SECOND: Duration = Duration::from_secs(1);
const MIB: u64 = 1 << 20;

struct Site {
    servers: Servers,
    clock: Clock,
    random: Random,
    /// What the keys really take.
    bytes: u64,
    /// The lengths of their records.
    lengths: Vec<u64>,
    /// The length of each response.
    body: usize,
}

impl Site {
    fn new() -> Self {
        let clock = Clock::following_tokio(Timestamp::from_millis(1_800_000_000_000));
        let servers = Servers::start(1, clock.clone(), TICK, Duration::ZERO);
        Self {
            servers,
            clock,
            random: Random::new(1),
            bytes: 0,
            lengths: Vec::new(),
            body: 16 << 10,
        }
    }

    /// It sweeps at most this many keys a second.
    async fn open(&self, host: usize, heap: Option<u64>, rate: u32) -> Arc<ZooKeeper> {
        let settings = settings_with("/dedup", Servers::addresses(host), self.clock.clone());
        settings.key_rules.set_heap(heap);
        let sweep = Sweep { rate, interval: 10 * SECOND };
        Arc::new(ZooKeeper::open(Settings { sweep, ..settings }).await.unwrap())
    }

    fn new_key(&mut self) -> KeyId {
        KeyId::from_bytes(std::array::from_fn(|_| self.random.number().to_le_bytes()[0]))
    }

    /// Writes keys that no gateway knows as its own.
    async fn plant(&mut self, by: &ZooKeeper, keys: usize, length: impl Fn(usize) -> usize) {
        let (session, mut ops) = (by.core.sessions.any().unwrap(), Vec::new());
        for number in 1..=keys {
            let (paths, data) = (by.core.layout.key(&self.new_key()), vec![0; length(number)]);
            self.note_record(data.len());
            ops.push(Op::CreateContainer { path: paths.node });
            ops.push(Op::Create { path: paths.record, data });
            if number % 20 == 0 || number == keys {
                session.client.apply(&std::mem::take(&mut ops)).await.unwrap();
            }
        }
    }

    /// Stores a response for a minute. False if the ledger is full.
    async fn pay(&mut self, ledger: &ZooKeeper) -> bool {
        let mut begin = Begin { key: self.new_key(), ..request(0) };
        begin.retention.completed = 60 * SECOND;
        let hold = match ledger.begin(begin).await {
            Ok(Begun::Owner(hold)) => hold,
            Err(LedgerError::Overloaded { what }) if what.contains("heap") => return false,
            other => panic!("{other:?}"),
        };
        let body = StoredBody::Kept(vec![0; self.body].into());
        hold.commit(StoredResponse { body, ..answer("") }).await.unwrap();
        self.note_record(self.body);
        true
    }

    fn note_record(&mut self, length: usize) {
        self.bytes += length as u64 + u64::from(KEY_OVERHEAD);
        self.lengths.push(length as u64);
    }

    /// What a server holds after the 400 largest responses were retried.
    fn bytes_after_retries(&self) -> u64 {
        let mut lengths = self.lengths.clone();
        lengths.sort_unstable();
        self.bytes + lengths.iter().rev().take(400).sum::<u64>()
    }

    #[track_caller]
    fn assert_estimated_by(&self, ledger: &ZooKeeper) {
        let percent = ledger.core.heap.bytes().unwrap() * 100 / self.bytes_after_retries();
        assert!((90..=133).contains(&percent), "{percent} %");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "is slow: run tests/run.sh"]
async fn gateways_stop_at_two_thirds_of_the_heap_and_go_on_when_keys_expire() {
    let mut site = Site { body: 1400, ..Site::new() };
    // The cache's copies of 400 planted records need this much more heap.
    let for_cache = 400 * (16 << 10) / 2 * 3;
    let (heap, earlier) = (Some(15 * MIB + for_cache), site.open(2, None, 1).await);
    site.plant(&earlier, 450, |_| 16 << 10).await;
    earlier.close().await;
    let gateways = [site.open(0, heap, 1000).await, site.open(1, heap, 1000).await];
    let ledger: Arc<dyn Ledger> = Arc::clone(&gateways[0]) as _;
    executing(&ledger, request(1)).await.commit(answer("paid")).await.unwrap();
    executing(&ledger, request(2)).await.abandon(Cause::TimedOut).await.unwrap();
    let running = executing(&ledger, request(3)).await;
    for gateway in gateways.iter().cycle().take(1500) {
        site.pay(gateway).await;
        sleep(SECOND / 30).await;
    }
    assert!((8 * MIB..10 * MIB).contains(&site.bytes), "{}", site.bytes);

    // Well below the size, so that no error of the estimate matters.
    gateways[0].core.settings.key_rules.set_heap(Some(14 * MIB + for_cache));
    assert_matches!(ledger.begin(request(4)).await, Err(LedgerError::Overloaded { .. }));
    assert!(!ledger.may_have(request(4).key).await.unwrap());
    assert_matches!(ledger.begin(request(1)).await, Ok(Begun::Completed(_)));
    running.commit(answer("paid")).await.unwrap();
    executing(&ledger, takeover(2, 3)).await.commit(answer("paid")).await.unwrap();

    gateways[0].core.time().pass(3600 * SECOND);
    sleep(45 * SECOND).await;
    assert!(site.pay(&gateways[0]).await && site.pay(&gateways[1]).await);
}

#[tokio::test(start_paused = true)]
async fn large_responses_wait_until_the_servers_have_dropped_their_copies() {
    let mut site = Site { body: 64 << 10, ..Site::new() };
    let ledger = site.open(0, Some(64 * MIB), 1).await;
    while site.pay(&ledger).await {
        assert!(4 * site.bytes < 56 * MIB);
        sleep(SECOND / 50).await;
    }
    sleep(2 * SECOND).await;
    let session = ledger.core.sessions.any().unwrap();
    let zxid = || site.servers.node(&session.heartbeat_path).unwrap().1.mzxid;
    let last = zxid() + 500;
    while zxid() < last {
        sleep(SECOND).await;
    }
    assert!(ledger.core.heap.bytes().unwrap() < site.bytes_after_retries() * 4 / 3);
    assert!(site.pay(&ledger).await);
}

#[tokio::test(start_paused = true)]
async fn a_large_response_is_neither_hidden_by_small_ones_nor_taken_for_all() {
    let mut site = Site::new();
    let ledger = site.open(0, Some(512 * MIB), 1).await;
    sleep(SECOND / 2).await;
    for number in 0..100 {
        site.body = if number % 20 == 0 { 500 << 10 } else { 100 };
        assert!(site.pay(&ledger).await);
    }
    sleep(3 * SECOND).await;
    assert!(ledger.core.heap.bytes().unwrap() > 3 * site.bytes);

    site.body = 500 << 10;
    assert!(site.pay(&ledger).await);
    site.plant(&ledger, 600, |_| 100).await;
    sleep(3 * SECOND).await;
    assert!(site.pay(&ledger).await);
}

#[tokio::test(start_paused = true)]
async fn the_estimate_of_mixed_responses_is_close_and_costs_few_reads() {
    let recorder = PrometheusBuilder::new().build_recorder();
    let _local = metrics::set_default_local_recorder(&recorder);
    let reads = || -> u64 {
        let text = recorder.handle().render();
        let lines = text.lines().filter(|it| it.contains("_count{") && it.contains("\"exists\""));
        lines.map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap()).sum()
    };
    let mut site = Site::new();
    let ledger = site.open(0, None, 1).await;
    site.plant(&ledger, 6000, |number| if number % 100 == 0 { 64 << 10 } else { 300 }).await;
    sleep(70 * SECOND).await;
    site.assert_estimated_by(&ledger);
    let before = reads();
    sleep(80 * SECOND).await;
    site.assert_estimated_by(&ledger);
    assert!((1..=50).contains(&((reads() - before) / 80)), "{}", reads() - before);
    assert!(site.pay(&ledger).await);
}

#[tokio::test(start_paused = true)]
#[ignore = "is slow: run tests/run.sh"]
async fn the_estimate_follows_responses_that_become_larger() {
    let mut site = Site::new();
    let payer = site.open(0, Some(1024 * MIB), 1).await;
    site.plant(&payer, 4000, |_| 300).await;
    let idle = site.open(1, Some(1024 * MIB), 1).await;
    sleep(2 * SECOND).await;
    site.assert_estimated_by(&idle);
    sleep(20 * SECOND).await;
    for _ in 0..1000 {
        assert!(site.pay(&payer).await);
    }
    sleep(21 * SECOND).await;
    site.assert_estimated_by(&payer);
    sleep(30 * SECOND).await;
    site.assert_estimated_by(&idle);
}

#[tokio::test(start_paused = true)]
async fn a_full_ledger_stays_full_through_a_start_and_an_outage() {
    let mut site = Site::new();
    let unlimited = site.open(0, None, 1).await;
    site.plant(&unlimited, 100, |_| 16 << 10).await;
    let ledger = site.open(1, Some(MIB), 1).await;
    sleep(SECOND / 2).await;
    assert!(!site.pay(&ledger).await && site.pay(&unlimited).await);
    site.servers.cause(Fault::CutOff { host: 1 });
    sleep(90 * SECOND).await;
    site.assert_estimated_by(&ledger);
}

#[tokio::test(start_paused = true)]
async fn a_ledger_is_full_once_the_retries_of_its_large_responses_would_not_fit() {
    let mut site = Site::new();
    let unlimited = site.open(0, None, 1).await;
    // The nodes take 28 MB of the 45 that fit. The mean of all records would hide the large ones.
    site.plant(&unlimited, 1800, |number| if number % 20 == 0 { 300_000 } else { 100 }).await;

    let ledger = site.open(1, Some(64 * MIB), 1).await;
    sleep(5 * SECOND).await;

    site.assert_estimated_by(&ledger);
    assert!(!site.pay(&ledger).await);
}

#[tokio::test(start_paused = true)]
async fn the_hints_of_unknown_keys_count() {
    const KEYS: u8 = 200;
    let site = Site::new();
    let gateway = site.open(0, Some(64 * MIB), 1).await;
    let ledger: Arc<dyn Ledger> = Arc::clone(&gateway) as _;
    let mut bytes_of_keys = 0;
    for number in 0..KEYS {
        executing(&ledger, request(number)).await.abandon(Cause::TimedOut).await.unwrap();
        let record = gateway.core.layout.key(&request(number).key).record;
        let length = site.servers.node(&record).unwrap().0.len() as u64;
        bytes_of_keys += cost(length) + length;
    }

    // The next count of all shards.
    sleep(25 * SECOND).await;

    let bytes_per_hint = (gateway.core.heap.bytes().unwrap() - bytes_of_keys) / u64::from(KEYS);
    assert!((500..700).contains(&bytes_per_hint), "{bytes_per_hint}");
}

#[tokio::test(start_paused = true)]
async fn the_first_read_of_many_keys_asks_a_small_heap_for_few_of_them() {
    let mut site = Site::new();
    let ledger = site.open(0, None, 1).await;
    let session = ledger.core.sessions.any().unwrap();
    let keys: Vec<KeyId> = (0..100).map(|_| site.new_key()).collect();

    for (heap, first_keys) in [(Some(128 * MIB), 4), (Some(4096 * MIB), 32), (None, 32)] {
        let mut reads = Keys::new(&session.client, &ledger.core.layout, &keys).for_heap(heap);
        assert_eq!(reads.next().await.unwrap().unwrap().len(), first_keys, "{heap:?}");
    }
}
