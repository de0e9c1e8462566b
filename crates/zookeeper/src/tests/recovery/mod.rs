//! What becomes of an attempt that loses its lease, its lock or its session, on servers in memory.

mod decisions;
mod ends;
mod pauses;
mod reacquire;
mod record_store;
mod refusals;
mod undo;

use std::{future::pending, sync::Arc, time::Duration};

use oncegate_ledger::{Entry, Hold, Ledger, Operator, suite::requests::request};
use tokio::time::{sleep, timeout};
use zookeeper_client::Error;

use super::rig::{Rig, open};
use crate::{
    ZooKeeper,
    memory::{
        Servers,
        tests::dial,
        traps::{Mishap, Trap, Verb},
    },
    session::Session,
};

/// The gateway on host 0 suffers the faults, and the one on host 1 doesn't.
struct Gateways {
    servers: Servers,
    ledger: Arc<ZooKeeper>,
    /// The same as `ledger`.
    first: Arc<dyn Ledger>,
    second: Arc<dyn Ledger>,
    /// Works through the second gateway.
    operator: Arc<dyn Operator>,
}

/// What happens to one request of the first gateway.
#[derive(Clone, Debug)]
struct Accident {
    mishap: Mishap,
    ends_session: bool,
}

const ACCIDENTS: [Accident; 5] = [
    Accident { mishap: Mishap::LoseRequest, ends_session: false },
    Accident { mishap: Mishap::LoseRequest, ends_session: true },
    Accident { mishap: Mishap::LoseReply, ends_session: false },
    Accident { mishap: Mishap::LoseReply, ends_session: true },
    Accident { mishap: Mishap::Refuse(Error::NoAuth), ends_session: false },
];

/// A refusal after which a gateway keeps its connection, and tries again.
const BUSY: Mishap = Mishap::Refuse(Error::Throttled);

/// Enough to open a session and to take a lock.
const MOMENT: Duration = Duration::from_secs(1);

/// Enough for a lease to end or to begin. A lock that was left behind stays for much longer.
const SOON: Duration = Duration::from_secs(8);

async fn soon<T>(work: impl Future<Output = T>) -> T {
    timeout(SOON, work).await.expect("it happens soon")
}

async fn until(is_true: impl AsyncFn() -> bool) {
    while !is_true().await {
        sleep(Duration::from_millis(50)).await;
    }
}

// === impl Gateways ===

impl Gateways {
    async fn start() -> Self {
        let rig = Rig::start();
        let settings = |host| {
            let mut settings = rig.settings(host);
            settings.ensemble.sessions = 1;
            settings
        };
        // The gateway that starts first becomes the sweeper, whose requests must not spring a trap.
        let second = open(settings(1)).await;
        let ledger = open(settings(0)).await;
        let (first, operator) = (Arc::clone(&ledger), Arc::clone(&second));
        Self { servers: rig.servers, ledger, first, second, operator }
    }

    async fn show(&self, key: u8) -> Option<Entry> {
        self.operator.show(request(key).key).await.unwrap()
    }

    /// The session of the first gateway.
    fn session(&self) -> Arc<Session> {
        self.ledger.core.sessions.any().expect("a session")
    }

    /// The servers end the session of `hold`.
    async fn expire(&self, hold: &Hold) {
        self.servers.expire(0);
        soon(hold.lost()).await;
    }

    /// The first gateway gives its session up, although that still has its locks.
    fn give_up(&self) {
        self.session().lost.cancel();
    }

    /// Somebody deletes the lock of `hold` by hand.
    async fn delete_lock(&self, hold: &Hold) {
        let stranger = dial(&Servers::addresses(2)[0]).await;
        stranger.delete(&hold.place().unwrap().path).await.unwrap();
    }

    /// Ends the lease of the first gateway, but not its session. It gets no other while the trap is set.
    async fn withhold_lease(&self) -> Trap {
        let trap = self.servers.trap_each(0, BUSY, |request| request.has(Verb::Set, "/gateways/"));
        soon(until(async || self.first.health().is_err())).await;
        trap
    }

    /// Returns once the session of the first gateway has lost its lease, and has got another.
    async fn interrupt_lease(&self) {
        drop(self.withhold_lease().await);
        soon(until(async || self.first.health().is_ok())).await;
    }

    /// Runs `work`, and lets `accident` happen to the request that `trap` catches.
    async fn suffer<T>(
        &self,
        accident: &Accident,
        trap: &Trap,
        work: impl Future<Output = T>,
    ) -> T {
        let strike = async {
            trap.sprung().await;
            if accident.ends_session {
                self.servers.expire(0);
            }
            pending().await
        };
        tokio::select! {
            biased;
            never = strike => never,
            result = work => result,
        }
    }

    /// Of the first gateway's requests that concern one of `nodes`, catches the one after `spared` others.
    fn trap_after(&self, spared: usize, accident: &Accident, nodes: Vec<String>) -> Trap {
        let mut seen = 0;
        self.servers.trap(0, accident.mishap.clone(), move |request| {
            seen += usize::from(nodes.iter().any(|node| request.touch(node)));
            seen > spared
        })
    }
}
