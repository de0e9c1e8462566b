//! The nodes above all keys: the parents of the root, and the witnesses.

use std::time::Duration;

use futures_util::future::join_all;
use oncegate_core::domain::{Clock, Timestamp};
use oncegate_ledger::Ledger;
use tokio::time::sleep;
use zookeeper_client::{Acl, AuthId, Client, Permission};

use super::harness::{TICK, new_root, open, settings_with};
use crate::{
    ZooKeeper,
    memory::{Fault, Servers},
    session::prepare::create,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs ZooKeeper: run tests/run.sh"]
async fn a_nested_root_needs_rights_on_its_nearest_parent_only() {
    let top = new_root();
    let neighbour = open(&format!("{top}/apps/neighbour")).await;
    let servers = neighbour.core.settings.ensemble.servers.join(",");
    let library = Client::connect(&servers).await.unwrap();
    library.set_acl(&top, &[Acl::new(Permission::READ, AuthId::anyone())], None).await.unwrap();

    open(&format!("{top}/apps/payments/ledger")).await.health().unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs ZooKeeper: run tests/run.sh"]
async fn only_witnesses_that_were_idle_for_a_month_are_deleted() {
    let ledger = open(&new_root()).await;
    let (core, session) = (&ledger.core, ledger.core.sessions.any().unwrap());
    let client = &session.client;
    let paths: Vec<_> = (0..299).map(|number| core.layout.witness(number)).collect();
    let created = join_all(paths.iter().map(|path| create(client, path))).await;
    assert!(created.iter().all(Result::is_ok));

    for (days, expected) in [(29, 300..=300), (2, 256..=257)] {
        // Stamps count milliseconds, and those before the skip must differ from those after it.
        sleep(Duration::from_millis(2)).await;
        core.time().pass(Duration::from_hours(days * 24));
        assert!(session.barrier().await);
        core.sessions.history.prune(client, core.time()).await.unwrap();
        let left = client.children(&core.layout.history()).await.unwrap().unwrap().len();
        assert!(expected.contains(&left), "{left}");
    }
    assert!(session.barrier().await, "the live witness was deleted");
}

#[tokio::test(start_paused = true)]
async fn a_write_without_a_reply_does_not_hide_that_a_restore_has_taken_one() {
    let clock = Clock::following_tokio(Timestamp::from_millis(1_800_000_000_000));
    let servers = Servers::start(1, clock.clone(), TICK, Duration::ZERO);
    let ledger =
        ZooKeeper::open(settings_with("/dedup", Servers::addresses(0), clock)).await.unwrap();
    sleep(10 * TICK).await;
    let (core, session) = (&ledger.core, ledger.core.sessions.any().unwrap());
    let names = session.client.children(&core.layout.history()).await.unwrap().unwrap();
    let version = || servers.node(&core.layout.witness(&names[0])).unwrap().1.version;
    let backup = servers.backup();
    assert!(session.barrier().await);
    let acknowledged = version();

    let slow = Fault::Slow { host: 0, by: Duration::from_millis(20) };
    servers.cause(slow);
    servers.restore(backup);
    while version() < acknowledged && ledger.core.sessions.trouble().is_none() {
        sleep(Duration::from_millis(1)).await;
    }
    servers.disconnect(0);
    servers.heal(slow);
    sleep(20 * TICK).await;

    let error = ledger.health().unwrap_err();
    assert!(format!("{error:?}").contains("lost data"), "{error:?}");
}
