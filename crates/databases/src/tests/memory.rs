//! A store in memory whose servers and links fail when a test says so.

use std::{
    assert_matches,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use bytes::Bytes;
use oncegate_core::domain::Clock;
use oncegate_ledger::{BoxFuture, Finding};
use tokio::time::sleep;

use crate::store::{
    Applied, Batch, Driver, MAX_LOGIN, Mark, Row, Scan, Standby, Status, Store, StoreError,
    rows::SESSIONS,
};
pub(super) use crate::testing::server::Server;

/// The servers. A gateway tries them from the first to the last.
#[derive(Clone, Debug)]
pub(super) struct Cluster(Arc<Mutex<Vec<Server>>>);

/// The way of one gateway to the cluster.
#[derive(Clone, Debug)]
pub(super) struct Link {
    cluster: Cluster,
    plan: Arc<Mutex<Plan>>,
    hosts: Vec<String>,
}

#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "each fault is switched on by itself")]
pub(super) struct Plan {
    /// Servers that this gateway can't reach.
    pub(super) cut: Vec<usize>,
    /// The server that all new connections lead to, if the gateway has only one name for them.
    pub(super) name: Option<usize>,
    /// What happens to the next batches that have keys.
    pub(super) faults: Vec<Option<Fault>>,
    /// Whether the faults start again after the last.
    pub(super) repeats: bool,
    /// The number of keys in each batch that had some.
    pub(super) sizes: Vec<usize>,
    /// Whether the reply to the next batch that ends a session is lost.
    pub(super) loses_end: bool,
    /// Whether each batch that changes a row gets an error.
    pub(super) refuses_writes: bool,
    /// How many calls this gateway has made.
    pub(super) calls: usize,
    /// How many calls still get their reply, before the reply to one is lost.
    pub(super) replies_until_loss: Option<usize>,
    /// The id of a server whose standby gets nothing.
    pub(super) lagging: Option<String>,
    /// How long the first server hangs before it applies the next batch that writes a key.
    pub(super) stall: Option<Duration>,
    /// How long the disk takes for each batch.
    pub(super) disk: Duration,
    /// How much longer each reply takes.
    pub(super) distance: Duration,
    pub(super) has_bare_index: bool,
    /// The clock that the servers show to this gateway.
    pub(super) store_clock: Option<Clock>,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Fault {
    LostRequest,
    LostReply,
    /// The sender gets an error at once, and the server gets the batch after this time.
    Late(Duration),
    /// The batch is applied at once, and its reply takes this long.
    SlowReply(Duration),
    /// Another transaction has the keys.
    Busy,
}

#[derive(Debug)]
struct Session {
    link: Link,
    server: usize,
    /// Whether it tries no other server.
    is_pinned: bool,
    is_open: bool,
}

/// From a gateway to a server.
const LATENCY: Duration = Duration::from_millis(1);

fn broken() -> StoreError {
    StoreError::Unavailable("the connection broke".to_owned())
}

// === impl Cluster ===

impl Cluster {
    pub(super) fn new() -> Self {
        let mut server = Server::default();
        server.promote();
        Self(Arc::new(Mutex::new(vec![server])))
    }

    pub(super) fn servers(&self) -> MutexGuard<'_, Vec<Server>> {
        self.0.lock().unwrap()
    }

    pub(super) fn link(&self) -> Link {
        Link {
            cluster: self.clone(),
            plan: Arc::default(),
            hosts: vec!["memory:1".to_owned(), "memory:2".to_owned()],
        }
    }

    pub(super) fn backup(&self) -> Server {
        self.servers()[0].clone()
    }

    /// Replaces the first server with a promoted standby.
    pub(super) fn fail_over_to(&self, mut standby: Server) {
        standby.promote();
        self.servers()[0] = standby;
    }
}

// === impl Link ===

impl Link {
    pub(super) fn plan(&self) -> MutexGuard<'_, Plan> {
        self.plan.lock().unwrap()
    }

    fn stalls(&self, batch: &Batch) -> bool {
        let is_write = batch.changes.iter().any(|it| it.name.starts_with(b"k") && it.put.is_some());
        let Some(stall) = self.plan().stall.take_if(|_| is_write) else { return false };
        let (cluster, batch) = (self.cluster.clone(), batch.clone());
        cluster.servers()[0].is_down = true;
        tokio::spawn(async move {
            sleep(stall).await;
            let server = &mut cluster.servers()[0];
            server.is_down = false;
            assert_matches!(server.apply(&batch, false), Ok(Applied::Yes(_)));
        });
        true
    }

    fn loses_reply(&self) -> bool {
        let mut plan = self.plan();
        let Some(left) = plan.replies_until_loss else { return false };
        plan.replies_until_loss = left.checked_sub(1);
        left == 0
    }

    fn fault(&self, batch: &Batch) -> Option<Fault> {
        let keys = batch.changes.iter().filter(|change| change.name.starts_with(b"k")).count();
        let mut plan = self.plan();
        plan.sizes.extend(Some(keys).filter(|keys| *keys > 0));
        let is_end = batch.changes.last().is_some_and(|it| {
            it.name[0] == SESSIONS && it.put.as_ref().is_some_and(|(rank, _)| *rank != 0)
        });
        if is_end && std::mem::take(&mut plan.loses_end) {
            return Some(Fault::LostReply);
        }
        if keys == 0 || plan.faults.is_empty() {
            return None;
        }
        let fault = plan.faults.remove(0);
        if plan.repeats {
            plan.faults.push(fault);
        }
        fault
    }
}

impl Driver for Link {
    fn kind(&self) -> &'static str {
        "memory"
    }

    fn place(&self) -> String {
        "memory".to_owned()
    }

    fn servers(&self) -> &[String] {
        &self.hosts
    }

    fn is_kept_by_age(&self) -> bool {
        true
    }

    fn has_bare_index(&self) -> bool {
        self.plan().has_bare_index
    }

    fn connect(&self) -> Box<dyn Store> {
        Box::new(Session { link: self.clone(), server: 0, is_pinned: false, is_open: false })
    }

    fn connect_each(&self) -> Vec<Box<dyn Store>> {
        let pinned =
            |server| Session { link: self.clone(), server, is_pinned: true, is_open: false };
        (0..self.cluster.servers().len()).map(|server| Box::new(pinned(server)) as _).collect()
    }

    fn is_promoted(&self, new: &Status, old: &Status) -> bool {
        new.promoted_from == old.lineage
    }

    fn examine(&self) -> BoxFuture<'_, Vec<Finding>> {
        Box::pin(async { Vec::new() })
    }
}

// === impl Session ===

impl Session {
    async fn call<T>(&mut self, call: impl FnOnce(&mut Server) -> T) -> Result<T, StoreError> {
        self.link.plan().calls += 1;
        let count = self.link.cluster.servers().len();
        if !std::mem::replace(&mut self.is_open, true) {
            self.server = self.link.plan().name.unwrap_or(self.server);
        }
        while self.link.cluster.servers()[self.server % count].hangs {
            sleep(MAX_LOGIN).await;
            self.leave();
        }
        sleep(LATENCY).await;
        let result = {
            let (mut servers, plan) = (self.link.cluster.servers(), self.link.plan());
            self.server %= servers.len();
            if servers[self.server].is_down || plan.cut.contains(&self.server) {
                None
            } else {
                Some(call(&mut servers[self.server]))
            }
        };
        let Some(result) = result.filter(|_| !self.link.loses_reply()) else {
            self.leave();
            return Err(broken());
        };
        let distance = self.link.plan().distance;
        sleep(LATENCY + distance).await;
        Ok(result)
    }
}

impl Store for Session {
    fn apply<'a>(&'a mut self, batch: &'a Batch) -> BoxFuture<'a, Result<Applied, StoreError>> {
        Box::pin(async move {
            if self.link.stalls(batch) {
                return Err(broken());
            }
            if self.link.plan().refuses_writes && !batch.changes.is_empty() {
                let refusal = StoreError::Unavailable("the server takes no writes".to_owned());
                return self.call(|_| Err(refusal)).await?;
            }
            let (fault, disk) = (self.link.fault(batch), self.link.plan().disk);
            if !disk.is_zero() {
                sleep(disk).await;
            }
            match fault {
                Some(Fault::LostRequest) => return Err(broken()),
                Some(Fault::Late(delay)) => {
                    let (mut late, batch) =
                        (Self { link: self.link.clone(), ..*self }, batch.clone());
                    tokio::spawn(async move {
                        sleep(delay).await;
                        late.call(|server| server.apply(&batch, false)).await
                    });
                    return Err(broken());
                }
                Some(Fault::LostReply | Fault::SlowReply(_) | Fault::Busy) | None => {}
            }
            let applied =
                self.call(|server| server.apply(batch, matches!(fault, Some(Fault::Busy)))).await?;
            if let Some(Fault::SlowReply(delay)) = fault {
                sleep(delay).await;
            }
            if matches!(fault, Some(Fault::LostReply)) { Err(broken()) } else { applied }
        })
    }

    fn read<'a>(
        &'a mut self,
        names: &'a [Bytes],
    ) -> BoxFuture<'a, Result<Vec<Option<Row>>, StoreError>> {
        Box::pin(
            self.call(|server| names.iter().map(|name| server.rows.get(name).cloned()).collect()),
        )
    }

    fn scan<'a>(
        &'a mut self,
        scan: &'a Scan,
    ) -> BoxFuture<'a, Result<Vec<(Bytes, Row)>, StoreError>> {
        Box::pin(self.call(|server| server.scan(scan)))
    }

    fn status(&mut self) -> BoxFuture<'_, Result<Status, StoreError>> {
        Box::pin(async {
            let status = self.call(|server| server.status.clone()).await?;
            let host = if self.link.plan().name.is_some() { 0 } else { self.server };
            let clock = self.link.plan().store_clock.as_ref().map(Clock::wall).or(status.clock);
            Ok(Status { address: format!("memory:{}", host + 1), clock, ..status })
        })
    }

    fn raise(&mut self, version: u64) -> BoxFuture<'_, Result<bool, StoreError>> {
        Box::pin(self.call(move |server| {
            server.version = server.version.max(version);
            true
        }))
    }

    fn standby<'a>(&'a mut self, mark: &'a mut Mark) -> BoxFuture<'a, Result<Standby, StoreError>> {
        Box::pin(async {
            let server = self.call(|server| server.status.server.clone()).await?;
            if server != mark.server {
                return Err(broken());
            }
            let lags = self.link.plan().lagging == Some(server);
            Ok(if lags { Standby::Behind("it lags".to_owned()) } else { Standby::Absent })
        })
    }

    fn leave(&mut self) {
        (self.server, self.is_open) = (self.server + usize::from(!self.is_pinned), false);
    }
}
