//! Each fault must do to a client what it does with real servers.

use std::{assert_matches, sync::Arc, time::Duration};

use tokio::time::{Instant, sleep};
use zookeeper_client::{CreateMode, Error, SessionState};

use super::{SILENCE, TICK, TIMEOUT, create, dial, roles, start};
use crate::{
    memory::{Fault, Servers},
    session::link::wire::{DialError, Wire},
};

/// A session of host 0 at `server`, which has the node `/lock`.
async fn holder(server: usize) -> Arc<dyn Wire> {
    let wire = dial(&Servers::addresses(0)[server]).await;
    create(&*wire, "/lock", CreateMode::Ephemeral).await.unwrap();
    wire
}

async fn has_lock(wire: &dyn Wire) -> bool {
    wire.check_stat("/lock").await.unwrap().is_some()
}

async fn resume(wire: &dyn Wire, server: usize) -> Result<Arc<dyn Wire>, DialError> {
    wire.dialer().dial(&Servers::addresses(0)[server], SILENCE).await
}

#[tokio::test(start_paused = true)]
async fn pings_keep_a_session_and_silence_ends_it_after_its_timeout() {
    let servers = start();
    let [leader, follower, _] = roles(&servers);
    let (wire, other) = (holder(follower).await, dial(&Servers::addresses(1)[leader]).await);
    sleep(3 * TIMEOUT).await;
    assert!(has_lock(&*wire).await);

    let (.., deleted) = other.get_and_watch_data("/lock").await.unwrap();
    let (cut, cut_at) = (Fault::CutOff { host: 0 }, Instant::now());
    servers.cause(cut);
    assert_eq!(wire.ended().await, SessionState::Disconnected);
    deleted.await;
    assert!((TIMEOUT..TIMEOUT + 2 * TICK).contains(&cut_at.elapsed()), "{:?}", cut_at.elapsed());
    servers.heal(cut);
    assert_matches!(resume(&*wire, leader).await, Err(DialError::Server(Error::SessionExpired)));
}

#[tokio::test(start_paused = true)]
async fn an_isolated_follower_shows_a_lock_that_is_gone() {
    let servers = start();
    let [leader, follower, _] = roles(&servers);
    let (wire, other) = (holder(follower).await, dial(&Servers::addresses(1)[leader]).await);
    servers.cause(Fault::Isolated { server: follower });
    servers.expire(0);
    sleep(3 * TICK).await;
    assert!(has_lock(&*wire).await && !has_lock(&*other).await);
    sleep(3 * TICK).await;
    assert!(!wire.is_open());
}

#[tokio::test(start_paused = true)]
async fn a_lagging_follower_shows_old_nodes_until_the_next_write_of_its_client() {
    let servers = start();
    let [leader, follower, _] = roles(&servers);
    let reader = dial(&Servers::addresses(1)[follower]).await;
    servers.cause(Fault::Lagging { server: follower, by: TICK });
    let _wire = holder(leader).await;
    assert_eq!(reader.get_children("/").await, Ok(Vec::new()));
    let (_unread, children) = (reader.delete("/missing"), reader.get_children("/"));
    assert_eq!(children.await.unwrap(), ["lock"]);
}

#[tokio::test(start_paused = true)]
async fn a_session_outlives_its_timeout_without_a_leader() {
    for are_killed in [false, true] {
        let servers = start();
        let [leader, follower, last] = roles(&servers);
        let wire = holder(follower).await;
        let faults = [leader, last].map(|server| {
            if are_killed { Fault::Killed { server } } else { Fault::Hung { server } }
        });
        for fault in faults {
            servers.cause(fault);
        }
        assert_eq!(wire.delete("/lock").await, Err(Error::ConnectionLoss));
        sleep(5 * TIMEOUT).await;
        assert!(resume(&*wire, follower).await.is_err());

        servers.heal(faults[1]);
        sleep(TIMEOUT / 2).await;
        assert_ne!(servers.leader().unwrap(), leader);
        assert!(has_lock(&*resume(&*wire, follower).await.unwrap()).await);
    }
}

#[tokio::test(start_paused = true)]
async fn a_write_that_a_hung_server_held_arrives_unless_the_session_has_moved() {
    for moves in [false, true] {
        let servers = start();
        let [leader, follower, _] = roles(&servers);
        let (wire, other) = (holder(follower).await, dial(&Servers::addresses(1)[leader]).await);
        servers.cause(Fault::Hung { server: follower });
        assert_eq!(wire.delete("/lock").await, Err(Error::ConnectionLoss));
        let _moved = if moves { resume(&*wire, leader).await.ok() } else { None };
        servers.heal(Fault::Hung { server: follower });
        sleep(Duration::from_millis(100)).await;
        assert_eq!(has_lock(&*other).await, moves);
    }
}

#[tokio::test(start_paused = true)]
async fn a_restore_loses_later_writes_and_brings_back_a_session() {
    let servers = start();
    let wire = holder(0).await;
    let backup = servers.backup();
    let (_, lost) = create(&*wire, "/later", CreateMode::Persistent).await.unwrap();
    servers.expire(0);
    wire.ended().await;
    servers.restore(backup);
    sleep(TICK).await;
    let wire = resume(&*wire, 1).await.unwrap();
    assert!(has_lock(&*wire).await);
    let (_, again) = create(&*wire, "/later", CreateMode::Persistent).await.unwrap();
    assert!(again.czxid > lost.czxid);
}
