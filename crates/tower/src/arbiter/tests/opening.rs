//! Requests that come before the ledger is open, because the process before this one has its file.

use oncegate_embedded::Awaited;
use oncegate_ledger::Ledger;
use tempfile::TempDir;
use tokio::task::spawn_blocking;
use tokio_test::{assert_pending, task};

use super::*;
use crate::arbiter::NotSent;

/// A gateway that waits for the file of `old`.
struct Waiting {
    _folder: TempDir,
    old: Embedded,
    ledger: Arc<Awaited>,
    world: World,
}

impl Waiting {
    fn start() -> Self {
        let folder = TempDir::new().unwrap();
        let settings = Settings::file(folder.path().join("ledger.redb"));
        let old = Embedded::open(&settings).unwrap();
        let ledger = Arc::new(Awaited::open(settings, true).unwrap());
        let world = World::new();
        let limits =
            Limits { max_waiters_per_key: 100, replay_cache: 0, stored: StoredLimits::default() };
        let arbiter = Arbiter::new(Arc::clone(&ledger) as _, limits, world.clock.clone());
        Self { _folder: folder, old, ledger, world: World { arbiter, ..world } }
    }

    async fn old_ends(&self) {
        self.old.close().await;
        let ledger = Arc::clone(&self.ledger);
        spawn_blocking(move || ledger.open_when_free()).await.unwrap();
    }
}

#[tokio::test]
async fn a_request_waits_until_the_ledger_opens() {
    let waiting = Waiting::start();
    let mut request = task::spawn(waiting.world.request("a"));
    assert_pending!(request.poll());
    assert!(waiting.ledger.health().is_err());

    waiting.old_ends().await;

    assert_eq!(answer_of(&request.await), 1);
    assert!(waiting.ledger.health().is_ok());
}

/// A retired route asks this before it forwards a request.
#[tokio::test]
async fn a_look_up_waits_until_the_ledger_opens() {
    let waiting = Waiting::start();
    let call = waiting.world.call("k", "a");
    let mut look_up = task::spawn(waiting.world.arbiter.may_have(&call));
    assert_pending!(look_up.poll());

    waiting.old_ends().await;

    assert_eq!(look_up.await, Ok(false));
}

#[tokio::test]
async fn a_request_whose_client_leaves_before_the_ledger_opens_never_runs() {
    let waiting = Waiting::start();
    let mut request = task::spawn(waiting.world.request("a"));
    assert_pending!(request.poll());
    drop(request);

    waiting.old_ends().await;

    waiting.world.arbiter.idle().await;
    assert_eq!(waiting.world.executions(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_request_is_refused_if_the_ledger_does_not_open_within_its_wait() {
    let waiting = Waiting::start();
    let started = Instant::now();

    let refused = waiting.world.request("a").await;

    assert_eq!(refusal_of(&refused), NotSent::LedgerUnavailable.into());
    assert_eq!(started.elapsed(), WAIT);
    assert_eq!(waiting.world.executions(), 0);
}

#[tokio::test]
async fn a_ledger_that_is_closed_before_it_opens_leaves_the_file_alone() {
    let waiting = Waiting::start();
    waiting.ledger.close().await;

    waiting.old_ends().await;

    assert!(waiting.ledger.health().is_err());
    assert_eq!(refusal_of(&waiting.world.request("a").await), NotSent::LedgerUnavailable.into());
}

/// Otherwise a late request could lose its lock when the ledger closes.
#[tokio::test(start_paused = true)]
async fn after_the_last_attempt_has_ended_no_other_begins() {
    let world = World::new();
    world.arbiter.finish().await;
    assert_eq!(refusal_of(&world.request("a").await), NotSent::LedgerUnavailable.into());
    assert_eq!(world.executions(), 0);
}
