//! Requests that wait in the queue for a key's lock, on servers in memory.

mod failures;
mod leaving;
mod observed;
mod old_ids;
mod order;
mod record_store;
mod sessions;

use std::{sync::Arc, time::Duration};

use oncegate_core::domain::AttemptId;
use oncegate_ledger::{Begin, Begun, Ledger, LedgerError, suite::requests::patient};
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;
use zookeeper_client::{Acls, CreateMode, Error};

use super::{
    harness::poll_interval,
    rig::{Rig, open, paths},
};
use crate::{
    Settings, ZooKeeper,
    memory::{
        Servers,
        tests::dial,
        traps::{Mishap, Operations, Trap, Verb},
    },
    paths::contenders,
    session::link::wire::Wire,
};

/// The host of the gateway that has the key first.
const HOLDER: usize = 0;

/// The host of the gateway whose requests wait.
const WAITER: usize = 1;

/// Enough for a few requests and a new connection, and far less than any timeout.
const MOMENT: Duration = Duration::from_secs(1);

/// The total length of the paths that one session may watch.
const MAX_WATCHED_BYTES: usize = 100 * 1024;

/// A server that is overloaded refuses a request like this.
const THROTTLED: Mishap = Mishap::Refuse(Error::Throttled);

/// What a request does, and a part of the path.
type Action = (Verb, &'static str);

const JOIN: Action = (Verb::Create, "-lock-");
const LIST: Action = (Verb::List, "");
const WATCH: Action = (Verb::Watch, "-lock-");
const READ_RECORD: Action = (Verb::Get, "/record");
const CREATE_INTENT: Action = (Verb::Create, "/record");
const LEAVE: Action = (Verb::Delete, "-lock-");

/// Two gateways, and a third client of their servers.
struct Scene {
    rig: Rig,
    holder: Arc<dyn Ledger>,
    waiter: Arc<ZooKeeper>,
    stranger: Arc<dyn Wire>,
}

/// Fails unless `event` happens within a [`MOMENT`].
async fn soon<T>(event: impl Future<Output = T>) -> T {
    timeout(MOMENT, event).await.expect("it takes only a moment")
}

/// A request that waits, on a route whose calls may outlive their lease.
fn pausing(key: u8) -> Begin {
    Begin { settles_within: Some(Duration::from_secs(30)), ..patient(key) }
}

/// Accepts requests for `key` that do the last of `actions`, once the others were done in their order.
fn last_of(key: u8, actions: &'static [Action]) -> impl FnMut(&Operations<'_>) -> bool + use<> {
    let (node, mut done) = (paths(key).node, 0);
    move |request| {
        let (verb, part) = actions[done];
        let is_next = request.touch(&node) && request.has(verb, part);
        if is_next && done + 1 < actions.len() {
            done += 1;
            return false;
        }
        is_next
    }
}

// === impl Scene ===

impl Scene {
    async fn start() -> Self {
        Self::start_with(|settings| settings).await
    }

    async fn start_with(change: impl Fn(Settings) -> Settings) -> Self {
        let rig = Rig::start();
        let holder = open(change(rig.settings(HOLDER))).await;
        let waiter = open(change(rig.settings(WAITER))).await;
        let stranger = dial(&Servers::addresses(2)[0]).await;
        Self { rig, holder, waiter, stranger }
    }

    /// Sends a request to the waiter's gateway now. Dropping the result is like a client that hangs up.
    fn send(&self, request: Begin) -> impl Future<Output = Result<Begun, LedgerError>> + use<> {
        let gateway = Arc::clone(&self.waiter);
        let task = tokio::spawn(async move { gateway.begin(request).await });
        let task = AbortOnDropHandle::new(task);
        async { task.await.unwrap() }
    }

    /// Fails unless the queue of `key` soon has this many nodes.
    async fn queue_reaches(&self, key: u8, length: usize) {
        let node = paths(key).node;
        let children = async || self.stranger.get_children(&node).await.unwrap_or_default();
        let reached = async {
            while contenders(&children().await) != length {
                poll_interval().await;
            }
        };
        timeout(MOMENT, reached).await.expect("the queue gets this length");
    }

    /// Adds a node of the stranger to the queue of `key`, and returns its path.
    async fn stranger_joins(&self, key: u8, content: &[u8]) -> String {
        let prefix = paths(key).lock_prefix(AttemptId::random());
        let (mode, rights) = (CreateMode::EphemeralSequential, Arc::from(&*Acls::anyone_all()));
        self.stranger.create(&prefix, content, mode, &rights).await.unwrap().0
    }

    /// Deletes the last node in the queue of `key`, as a person can by hand.
    async fn delete_last_node(&self, key: u8) {
        let paths = paths(key);
        let names = self.stranger.get_children(&paths.node).await.unwrap();
        let last =
            names.iter().max_by_key(|name| name.split_once("-lock-").map(|(_, place)| place));
        self.stranger.delete(&paths.child(last.unwrap())).await.unwrap();
    }

    /// Lets the leases of the waiter's gateway lapse, while its sessions survive. They get new leases after
    /// the trap is dropped.
    async fn lapse(&self) -> Trap {
        let is_heartbeat = |request: &Operations<'_>| request.has(Verb::Set, "/gateways/");
        let trap = self.rig.servers.trap_each(WAITER, THROTTLED, is_heartbeat);
        sleep(Duration::from_secs(7)).await;
        self.waiter.health().unwrap_err();
        trap
    }
}
