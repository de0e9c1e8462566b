//! An outage of the servers ends no alert.

use std::{sync::Arc, time::Duration};

use metrics_exporter_prometheus::PrometheusBuilder;
use oncegate_core::domain::{Cause, Clock, Timestamp};
use oncegate_ledger::{
    Ledger, Operator,
    suite::requests::{answer, executing, request},
};
use tokio::time::sleep;

use super::harness::{TICK, settings_with};
use crate::{
    Settings, ZooKeeper,
    election::elected,
    hints::missing::find,
    memory::{Fault, Servers},
    record_store::{Pace, memory::Memory},
};

const SECOND: Duration = Duration::from_secs(1);

/// Completed records stay in ZooKeeper.
const WAITING: Pace =
    Pace { interval: SECOND, overlap: Duration::from_hours(1), max_waiting: 9, moves: true };

#[tokio::test(start_paused = true)]
async fn gauges_keep_their_values_until_another_gateway_has_had_time_to_report_them() {
    let recorder = PrometheusBuilder::new().build_recorder();
    let _local = metrics::set_default_local_recorder(&recorder);
    let stays_counted = async |seconds| {
        for _ in 0..seconds {
            let text = recorder.handle().render();
            for line in ["\noncegate_keys_unknown 1\n", "\noncegate_records_max_waiting 9\n"] {
                assert!(text.contains(line), "{line}");
            }
            sleep(SECOND).await;
        }
    };
    let clock = Clock::following_tokio(Timestamp::from_millis(1_800_000_000_000));
    let servers = Servers::start(1, clock.clone(), TICK, Duration::ZERO);
    let store = Arc::new(Memory::new());
    let open = async |host| {
        let settings = settings_with("/dedup", Servers::addresses(host), clock.clone());
        let records = Some((Arc::clone(&store) as _, WAITING));
        Arc::new(ZooKeeper::open(Settings { records, ..settings }).await.unwrap())
    };
    let first = open(0).await;
    let ledger: Arc<dyn Ledger> = Arc::clone(&first) as _;
    executing(&ledger, request(1)).await.abandon(Cause::TimedOut).await.unwrap();
    executing(&ledger, request(2)).await.commit(answer("paid")).await.unwrap();
    sleep(10 * SECOND).await;

    // Afterwards its own lost session wins the election for a while.
    (0..3).for_each(|server| servers.cause(Fault::Killed { server }));
    stays_counted(120).await;
    assert!(first.is_duty_in_doubt());
    (0..3).for_each(|server| servers.heal(Fault::Killed { server }));
    stays_counted(60).await;

    let _second = open(1).await;
    servers.expire(0);
    stays_counted(20).await;
    assert!(first.is_duty_in_doubt());
    sleep(30 * SECOND).await;
    assert!(first.core.sweeping.is_off() && first.core.moving.is_off());
}

#[tokio::test(start_paused = true)]
async fn a_key_that_completes_while_it_is_searched_is_not_counted_as_unknown() {
    let clock = Clock::following_tokio(Timestamp::from_millis(1_800_000_000_000));
    let servers = Servers::start(1, clock.clone(), TICK, Duration::ZERO);
    let open = async |host| {
        let settings = settings_with("/dedup", Servers::addresses(host), clock.clone());
        Arc::new(ZooKeeper::open(settings).await.unwrap())
    };
    let searcher = open(0).await;
    let payer: Arc<dyn Ledger> = open(1).await;
    let hold = executing(&payer, request(1)).await;
    sleep(SECOND).await;
    let session = elected(&searcher.core).await.unwrap();
    servers.cause(Fault::Slow { host: 0, by: SECOND / 2 });

    let (found, _) = tokio::join!(find(&searcher.core, &session, request(1).key), async {
        sleep(SECOND / 10).await;
        hold.commit(answer("paid")).await.unwrap()
    });

    assert!(found.unwrap().is_none());
}
