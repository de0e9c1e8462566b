//! An ensemble of three servers in memory, whose faults a test chooses. For tests in paused time.
//!
//! It imitates what the ledger relies on, and what it must not rely on: servers answer reads and
//! pings from their own state, even when they lag or have lost their leader. It has no logins and no
//! access lists. The same seed and the same calls give the same run.

mod client;
mod cluster;
mod log;
mod network;
mod quorum;
mod server;
mod story;
#[cfg(test)]
pub(crate) mod tests;
mod trapped;
pub mod traps;
pub(crate) mod wire;

use std::{
    cell::RefCell,
    collections::BTreeMap,
    sync::{Arc, Weak},
    time::Duration,
};

use oncegate_core::domain::Clock;
use parking_lot::Mutex;
use tokio::{
    sync::Notify,
    time::{Instant, timeout_at},
};
use tokio_util::task::AbortOnDropHandle;
use zookeeper_client::{Error, Stat};

use self::{
    cluster::Cluster,
    network::{Millis, Network, millis},
    quorum::SERVERS,
};
pub use self::{log::Written, network::Fault, story::Story};

/// The servers. A ledger on the same thread reaches them at their [`addresses`](Self::addresses).
#[derive(Debug)]
pub struct Servers {
    shared: Arc<Shared>,
    _running: AbortOnDropHandle<()>,
}

/// What the servers had committed at one moment.
#[derive(Clone, Copy, Debug)]
pub struct Backup(usize);

#[derive(Debug)]
struct Shared {
    cluster: Mutex<Cluster>,
    start: Instant,
    /// Notified when an event is due earlier than all others.
    sooner: Notify,
    grace: Mutex<Option<Duration>>,
    records_read: Mutex<usize>,
    /// The next reads of a node's stat fail with these errors, one each.
    stat_errors: Mutex<Vec<Error>>,
}

thread_local! {
    /// The settings of a ledger can only name the servers.
    static CURRENT: RefCell<Weak<Shared>> = const { RefCell::new(Weak::new()) };
}

/// No real host has this name (RFC 2606).
const DOMAIN: &str = ".memory.invalid:2181";

/// The host that uses this address, and its server. `None` for the address of a real server.
pub(crate) fn parse(address: &str) -> Option<(usize, usize)> {
    let (server, host) = address.strip_suffix(DOMAIN)?.strip_prefix("zk")?.split_once(".from")?;
    Some((host.parse().ok()?, server.parse().ok()?))
}

/// See [`Servers::set_grace`].
pub(crate) fn grace() -> Option<Duration> {
    *CURRENT.with_borrow(Weak::upgrade)?.grace.lock()
}

// === impl Servers ===

impl Servers {
    /// Starts the servers of this thread. Each message takes up to `latency`.
    pub fn start(seed: u64, clock: Clock, tick: Duration, latency: Duration) -> Self {
        let cluster = Cluster::new(Network::new(seed, millis(latency)), millis(tick), clock);
        let (cluster, start) = (Mutex::new(cluster), Instant::now());
        let (sooner, grace, records_read, stat_errors) = Default::default();
        let shared = Arc::new(Shared { cluster, start, sooner, grace, records_read, stat_errors });
        CURRENT.set(Arc::downgrade(&shared));
        Self { _running: AbortOnDropHandle::new(tokio::spawn(Arc::clone(&shared).run())), shared }
    }

    /// What `ledger.zookeeper.servers` is for the process on `host`.
    pub fn addresses(host: usize) -> Vec<String> {
        (0..SERVERS).map(|server| format!("zk{server}.from{host}{DOMAIN}")).collect()
    }

    /// Lets sweepers delete a record this long after its expiry, so that a short run sees them work.
    pub fn set_grace(&self, grace: Duration) {
        *self.shared.grace.lock() = Some(grace);
    }

    /// How many records were read together with others.
    pub fn records_read(&self) -> usize {
        *self.shared.records_read.lock()
    }

    pub fn leader(&self) -> Option<usize> {
        self.shared.with(|cluster| cluster.quorum.leader.as_ref().map(|leader| leader.server))
    }

    pub fn cause(&self, fault: Fault) {
        self.shared.with(|cluster| {
            cluster.network.faults.push(fault);
            cluster.supervise();
        });
    }

    /// A fault that was caused twice must be healed twice.
    pub fn heal(&self, fault: Fault) {
        self.shared.with(|cluster| {
            let faults = &mut cluster.network.faults;
            faults.iter().position(|it| *it == fault).map(|at| faults.remove(at));
            cluster.supervise();
            cluster.network.release();
        });
    }

    /// Refuses the next `count` reads of a node's stat. Their connections stay open.
    #[cfg(test)]
    pub(crate) fn refuse_stats(&self, count: usize, error: Error) {
        *self.shared.stat_errors.lock() = vec![error; count];
    }

    /// Resets all connections of `host`. Its sessions stay until they expire.
    pub fn disconnect(&self, host: usize) {
        self.shared.with(|cluster| {
            let sockets = cluster.dialed.keys().filter(|socket| socket.host == host);
            for socket in sockets.copied().collect::<Vec<_>>() {
                cluster.hang_up(socket);
            }
        });
    }

    /// Ends the sessions of `host` before their time, as an operator can.
    pub fn expire(&self, host: usize) {
        self.shared.with(|cluster| {
            for (session, _) in cluster.sessions.iter().filter(|(_, story)| story.host == host) {
                cluster.quorum.expire(&mut cluster.network, *session);
            }
        });
    }

    /// All sessions that `host` has had.
    pub fn stories(&self, host: usize) -> Vec<Story> {
        self.shared.with(|it| it.sessions.values().filter(|it| it.host == host).cloned().collect())
    }

    /// Shows each change of a key, oldest first, and all sessions by their ids.
    pub fn history<T>(&self, read: impl FnOnce(&[Written], &BTreeMap<i64, Story>) -> T) -> T {
        self.shared.with(|cluster| read(&cluster.writes, &cluster.sessions))
    }

    /// The committed content of a node.
    pub fn node(&self, path: &str) -> Option<(Vec<u8>, Stat)> {
        self.shared.with(|cluster| {
            let node = cluster.quorum.log.node(path, cluster.quorum.committed)?;
            Some((node.data.to_vec(), node.stat))
        })
    }

    /// Lets the servers begin with these empty nodes, which is much faster than creating them. Call it before any
    /// client connects, and name each parent before its children.
    pub fn begin_with(&self, paths: impl IntoIterator<Item = String>) {
        self.shared
            .with(|cluster| paths.into_iter().for_each(|it| cluster.quorum.log.begin_with(it)));
    }

    /// Whether any key has a lock node.
    pub fn has_lock(&self) -> bool {
        self.shared.with(|Cluster { quorum, .. }| {
            quorum.log.below("/", quorum.committed).iter().any(|(path, _)| path.contains("-lock-"))
        })
    }

    pub fn backup(&self) -> Backup {
        Backup(self.shared.with(|cluster| cluster.quorum.committed))
    }

    /// Restarts all servers with the nodes and the sessions of `backup`. Returns the lost transactions.
    pub fn restore(&self, backup: Backup) -> Vec<i64> {
        self.shared.with(|cluster| {
            let kept = backup.0.min(cluster.quorum.committed);
            let lost = cluster.quorum.log.zxids_after(kept);
            for write in &mut cluster.writes {
                write.is_lost |= lost.contains(&write.zxid);
            }
            cluster.quorum.restore(&mut cluster.network, kept);
            for (session, _) in cluster.quorum.log.sessions() {
                if let Some(story) = cluster.sessions.get_mut(&session) {
                    story.undone_end = story.ended_at.take().or(story.undone_end);
                }
            }
            cluster.supervise();
            lost
        })
    }
}

// === impl Shared ===

impl Shared {
    /// Changes the cluster at the present time.
    fn with<T>(&self, change: impl FnOnce(&mut Cluster) -> T) -> T {
        let mut cluster = self.cluster.lock();
        cluster.network.now = millis(self.start.elapsed());
        let before = cluster.network.next_at();
        let result = change(&mut cluster);
        if cluster.network.next_at() < before {
            self.sooner.notify_one();
        }
        result
    }

    async fn run(self: Arc<Self>) {
        loop {
            let next = self.with(|cluster| {
                cluster.run();
                cluster.network.next_at()
            });
            let next = self.start + Duration::from_millis(next.unwrap_or(Millis::from(u32::MAX)));
            drop(timeout_at(next, self.sooner.notified()).await);
        }
    }
}
