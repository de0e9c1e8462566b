//! How a session finds another server, in paused time.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use oncegate_ledger::BoxFuture;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};
use zookeeper_client::{CreateMode, Error, SessionState};

use super::{
    Link,
    names::Tried,
    resume,
    screen::{Arrival, Membership, Screen},
    silence,
    wire::{DialError, Dialer, Wire},
};
use crate::{
    memory::{
        Fault, Servers, parse,
        tests::{TIMEOUT, create, dial, roles, start},
    },
    session::witness::Witness,
};

/// Notes which server is tried, and when.
struct Recorder {
    dialer: Box<dyn Dialer>,
    tries: Mutex<Vec<(usize, Instant)>>,
}

impl Dialer for Recorder {
    fn dial<'a>(
        &'a self,
        address: &'a str,
        silence: Duration,
    ) -> BoxFuture<'a, Result<Arc<dyn Wire>, DialError>> {
        self.tries.lock().push((parse(address).unwrap().1, Instant::now()));
        self.dialer.dial(address, silence)
    }
}

fn addresses(order: [usize; 3]) -> VecDeque<String> {
    order.into_iter().map(|server| Servers::addresses(0).remove(server)).collect()
}

/// A session of host 0 at the first of these servers, which has the node `/lock`.
async fn link(order: [usize; 3]) -> Link {
    let servers = addresses(order);
    let first = dial(&servers[0]).await;
    let wire = first.dialer().dial(&servers[0], silence(TIMEOUT)).await.unwrap();
    create(&*wire, "/lock", CreateMode::Ephemeral).await.unwrap();
    Link::new(wire, servers, None)
}

/// Creates a witness, which the session doesn't know yet.
async fn witness(link: &Link) -> Arc<Witness> {
    let wire = link.wire().await.unwrap();
    let (path, stat) = create(&*wire, "/witness", CreateMode::Persistent).await.unwrap();
    let witness = Arc::new(Witness::new(path, 0));
    witness.record(&stat);
    witness
}

/// Waits for the next wire, if there is none.
async fn has_lock(link: &Link) -> bool {
    link.wire().await.unwrap().check_stat("/lock").await.unwrap().is_some()
}

#[tokio::test(start_paused = true)]
async fn the_failed_server_is_tried_last_and_no_pause_is_longer_than_a_second() {
    let servers = start();
    let wire = dial(&Servers::addresses(0)[1]).await;
    let recorder = Recorder { dialer: wire.dialer(), tries: Mutex::default() };
    (0..3).for_each(|server| servers.cause(Fault::Killed { server }));
    let mut order = addresses([1, 0, 2]);
    let no_witness = Mutex::default();
    let resuming = resume(&recorder, &mut order, None, &no_witness, TIMEOUT);
    assert!(timeout(5 * TIMEOUT, resuming).await.is_err());

    let mut tries = recorder.tries.into_inner();
    assert!(tries.iter().zip([0, 2, 1].iter().cycle()).all(|((tried, _), next)| tried == next));
    assert!(tries.len() < 20 * 60, "{} tries in a minute", tries.len());
    tries.push((0, Instant::now()));
    let longest = tries.array_windows().map(|[one, next]| next.1 - one.1).max().unwrap();
    assert!(longest <= Duration::from_secs(1), "{longest:?}");
}

#[tokio::test(start_paused = true)]
async fn a_session_leaves_a_hung_server_within_a_quarter_of_its_timeout() {
    let servers = start();
    let [leader, follower, last] = roles(&servers);
    let link = link([follower, last, leader]).await;
    servers.cause(Fault::Hung { server: follower });
    let hung_at = Instant::now();
    assert!(link.wire().await.unwrap().delete("/lock").await.is_err());
    assert!(has_lock(&link).await);
    assert!(hung_at.elapsed() < TIMEOUT / 4 + Duration::from_millis(100));
}

#[tokio::test(start_paused = true)]
async fn a_hung_server_delays_the_search_for_another_by_two_seconds() {
    let servers = start();
    let [leader, follower, last] = roles(&servers);
    let link = link([follower, last, leader]).await;
    servers.cause(Fault::Hung { server: last });
    servers.disconnect(0);
    let cut_at = Instant::now();
    assert!(has_lock(&link).await);
    assert!(cut_at.elapsed() < Duration::from_millis(2_100), "{:?}", cut_at.elapsed());
}

#[tokio::test(start_paused = true)]
async fn a_session_outlives_a_long_time_without_a_quorum() {
    let servers = start();
    let link = link([0, 1, 2]).await;
    (0..2).for_each(|server| servers.cause(Fault::Killed { server }));
    sleep(5 * TIMEOUT).await;
    assert_eq!(link.state(), SessionState::Disconnected);
    servers.heal(Fault::Killed { server: 1 });
    assert!(has_lock(&link).await);
}

#[tokio::test(start_paused = true)]
async fn a_session_is_expired_only_once_a_server_says_so() {
    let servers = start();
    let link = link([0, 1, 2]).await;
    servers.cause(Fault::CutOff { host: 0 });
    sleep(5 * TIMEOUT).await;
    assert_eq!((link.state(), servers.node("/lock")), (SessionState::Disconnected, None));
    servers.heal(Fault::CutOff { host: 0 });
    assert!(link.wire().await.is_none());
    assert_eq!(link.state(), SessionState::Expired);
}

#[tokio::test(start_paused = true)]
async fn a_write_whose_reply_was_lost_is_seen_at_a_server_that_lags() {
    let servers = start();
    let [leader, follower, last] = roles(&servers);
    let link = link([leader, follower, last]).await;
    servers.cause(Fault::Lagging { server: follower, by: Duration::from_secs(1) });
    let wire = link.wire().await.unwrap();
    let reply = wire.delete("/lock");
    servers.disconnect(0);
    assert!(reply.await.is_err());
    assert!(!has_lock(&link).await);
}

#[tokio::test(start_paused = true)]
async fn a_session_that_is_closed_without_a_connection_still_gives_up_its_locks() {
    let servers = start();
    let link = link([0, 1, 2]).await;
    servers.disconnect(0);
    drop(link);
    sleep(Duration::from_secs(1)).await;
    assert_eq!(servers.node("/lock"), None);
}

#[tokio::test(start_paused = true)]
async fn a_restore_is_noticed_although_the_server_refuses_the_first_reads_of_the_witness() {
    for error in [Error::Throttled, Error::NoAuth, Error::UnexpectedErrorCode(-1)] {
        let servers = start();
        let link = link([0, 1, 2]).await;
        let witness = witness(&link).await;
        *link.witness.lock() = Some(Arc::clone(&witness));
        let backup = servers.backup();
        let wire = link.wire().await.unwrap();
        witness.record(&wire.set_data(&witness.path, b"", 0).await.unwrap());

        servers.refuse_stats(3, error.clone());
        servers.restore(backup);
        wire.ended().await;
        assert!(link.wire().await.is_some());
        let sighting = witness.went_back().map(|it| (it.acknowledged, it.found));
        assert_eq!(sighting, Some((Some(1), Some(0))), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_restore_is_noticed_by_a_session_that_gets_its_witness_without_a_connection() {
    let servers = start();
    let link = link([0, 1, 2]).await;
    let witness = witness(&link).await;
    let backup = servers.backup();
    let wire = link.wire().await.unwrap();
    witness.record(&wire.set_data(&witness.path, b"", 0).await.unwrap());

    let mut states = link.state_watcher();
    servers.restore(backup);
    assert_eq!(states.changed().await, SessionState::Disconnected);
    *link.witness.lock() = Some(Arc::clone(&witness));
    assert!(link.wire().await.is_some());
    assert_eq!(witness.went_back().map(|it| it.found), Some(Some(0)));
}

#[tokio::test(start_paused = true)]
async fn a_session_that_can_never_read_its_witness_gets_no_wire_and_still_gives_up_its_locks() {
    let servers = start();
    let link = link([0, 1, 2]).await;
    let witness = witness(&link).await;
    *link.witness.lock() = Some(Arc::clone(&witness));
    servers.refuse_stats(10_000, Error::NoAuth);
    servers.disconnect(0);
    assert!(timeout(TIMEOUT, link.wire()).await.is_err());
    assert_eq!(witness.went_back(), None);
    assert!(servers.node("/lock").is_some());

    drop(link);
    sleep(TIMEOUT + Duration::from_secs(1)).await;
    assert_eq!(servers.node("/lock"), None);
}

#[test]
fn an_address_that_was_reached_comes_before_a_silent_one() {
    let [good, silent] = ["127.0.0.1:1", "[::1]:1"].map(|it| it.parse().unwrap());
    let tried = Tried::default();
    let first = |all: [_; 2]| tried.in_turn(all.to_vec()).next().unwrap();
    assert_eq!(first([good, silent]), good);
    tried.reached(good);
    // These tries are cancelled, except for the last one.
    assert_eq!([[good, silent]; 3].map(first), [good, silent, good]);
    tried.reached(good);
    assert_eq!(first([silent, good]), good);
}

/// Server 1 follows in an empty ensemble, which only a thorough check finds out.
struct Split(Box<dyn Dialer>);

impl Dialer for Split {
    fn dial<'a>(
        &'a self,
        address: &'a str,
        silence: Duration,
    ) -> BoxFuture<'a, Result<Arc<dyn Wire>, DialError>> {
        if parse(address).unwrap().1 == 1 {
            return Box::pin(async { Err(DialError::Server(Error::SessionExpired)) });
        }
        self.0.dial(address, silence)
    }
}

impl Screen for Split {
    fn has_left(&self, _server: &str) -> bool {
        false
    }

    fn check<'a>(&'a self, server: &'a str, arrival: Arrival) -> BoxFuture<'a, Membership> {
        let is_found = parse(server).unwrap().1 == 1 && arrival == Arrival::First;
        Box::pin(async move { if is_found { Membership::Empty } else { Membership::Member } })
    }
}

#[tokio::test(start_paused = true)]
async fn a_follower_of_an_empty_ensemble_cannot_end_a_session() {
    let _servers = start();
    let mut order = addresses([0, 1, 2]);
    let wire = dial(&order[0]).await;
    let (split, no_witness) = (Split(wire.dialer()), Mutex::default());
    let resumed = resume(&split, &mut order, Some(&split), &no_witness, TIMEOUT).await;
    assert_eq!(resumed.unwrap().session_id(), wire.session_id());
}
