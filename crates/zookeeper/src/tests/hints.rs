//! The list of unknown keys agrees with what an operator has seen.

use std::{sync::Arc, time::Duration};

use oncegate_core::domain::{Cause, Clock, Timestamp};
use oncegate_ledger::{
    KeyState, Ledger, Operator, Query,
    suite::requests::{executing, request},
};
use tokio::time::sleep;

use super::harness::{TICK, settings_with};
use crate::{ZooKeeper, memory::Servers};

#[tokio::test(start_paused = true)]
async fn a_key_that_was_shown_as_unknown_is_in_the_next_list() {
    let clock = Clock::following_tokio(Timestamp::from_millis(1_800_000_000_000));
    let _servers = Servers::start(1, clock.clone(), TICK, Duration::ZERO);
    let settings = settings_with("/dedup", Servers::addresses(0), clock);
    let gateway = Arc::new(ZooKeeper::open(settings).await.unwrap());
    let (ledger, key): (Arc<dyn Ledger>, _) = (Arc::clone(&gateway) as _, request(1).key);
    executing(&ledger, request(1)).await.abandon(Cause::TimedOut).await.unwrap();
    sleep(Duration::from_secs(10)).await;
    // A gateway that is killed leaves no hint.
    let (session, hint) =
        (gateway.core.sessions.usable(&key).unwrap(), gateway.core.layout.hint(&key));
    session.client.delete(&hint).await.unwrap();

    assert_eq!(gateway.show(key).await.unwrap().unwrap().state, KeyState::Unknown);

    assert!(session.client.exists(&hint).await.unwrap().is_some());
    let query = Query { state: Some(KeyState::Unknown), limit: 9, ..Query::default() };
    assert_eq!(gateway.list(query).await.unwrap().entries.len(), 1);
}
