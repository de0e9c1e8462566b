//! A store in memory whose servers and links fail when a test says so.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use bytes::Bytes;
use oncegate_ledger::{BoxFuture, Finding};
use tokio::time::sleep;

use crate::store::{
    Applied, Batch, Driver, Expect, MAX_LOGIN, Outcome, Range, Row, Scan, Status, Store, StoreError,
};

/// The servers. A gateway tries them from the first to the last.
#[derive(Clone, Debug)]
pub(super) struct Cluster(Arc<Mutex<Vec<Server>>>);

/// A clone is a backup, or a standby that gets no more writes.
#[derive(Clone, Debug, Default)]
pub(super) struct Server {
    pub(super) status: Status,
    pub(super) rows: BTreeMap<Bytes, Row>,
    version: u64,
    pub(super) is_down: bool,
    /// Accepts connections, but no login.
    pub(super) hangs: bool,
    pub(super) is_full: bool,
}

/// The way of one gateway to the cluster.
#[derive(Clone, Debug)]
pub(super) struct Link {
    cluster: Cluster,
    plan: Arc<Mutex<Plan>>,
    hosts: Vec<String>,
}

#[derive(Debug, Default)]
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

// === impl Server ===

impl Server {
    pub(super) fn restart(&mut self) {
        self.status.server = uuid::Uuid::new_v4().to_string();
        self.status.promoted_from = None;
        self.status.release = "1".to_owned();
        self.status.size = 1;
    }

    pub(super) fn promote(&mut self) {
        self.restart();
        self.status.promoted_from = self.status.lineage.take();
        self.status.lineage = Some(self.status.server.clone());
    }

    fn apply(&mut self, batch: &Batch, is_busy: bool) -> Result<Applied, StoreError> {
        let names: BTreeSet<_> = batch.changes.iter().map(|change| &change.name).collect();
        assert_eq!(names.len(), batch.changes.len(), "a batch has a name twice");
        let value = |name| self.rows.get(name).map(|row| row.value.clone());
        let guards: Vec<_> = batch.guards.iter().map(|(name, _)| value(name)).collect();
        if batch.server != self.status.server
            || !guards.iter().eq(batch.guards.iter().map(|it| &it.1))
        {
            return Ok(Applied::Refused { server: self.status.server.clone(), guards });
        }
        if self.is_full && batch.has_new_keys {
            return Err(StoreError::Full);
        }
        self.version += 1;
        let outcomes = batch.changes.iter().map(|change| {
            let row = self.rows.get(&change.name);
            match change.expect {
                _ if is_busy && change.name.starts_with(b"k") => return Outcome::Busy,
                Expect::Any { rank } => assert!(row.is_none_or(|row| row.rank == rank)),
                expect if expect == Expect::of(row) => {}
                Expect::Version { version, .. } if row.is_some_and(|it| it.version == version) => {
                    panic!("the change names the wrong rank: {change:?}")
                }
                Expect::Absent | Expect::Version { .. } | Expect::Nothing => {
                    return Outcome::Found(row.cloned());
                }
            }
            let (name, version) = (change.name.clone(), self.version);
            match change.put.clone() {
                Some((rank, value)) => self.rows.insert(name, Row { version, rank, value }),
                None => self.rows.remove(&name),
            };
            Outcome::Done(version)
        });
        Ok(Applied::Yes(outcomes.collect()))
    }

    fn scan(&self, scan: &Scan) -> Vec<(Bytes, Row)> {
        let mut rows: Vec<_> = self.rows.clone().into_iter().collect();
        match &scan.range {
            Range::Names { from, to } => rows.retain(|(name, _)| (from..to).contains(&name)),
            Range::Ranks { from, to, descending } => {
                rows.retain(|(name, row)| (from..to).contains(&&(row.rank, name.clone())));
                rows.sort_by_key(|(_, row)| row.rank);
                if *descending {
                    rows.reverse();
                }
            }
        }
        rows.truncate(scan.limit);
        rows
    }
}

// === impl Link ===

impl Link {
    pub(super) fn plan(&self) -> MutexGuard<'_, Plan> {
        self.plan.lock().unwrap()
    }

    fn fault(&self, batch: &Batch) -> Option<Fault> {
        let keys = batch.changes.iter().filter(|change| change.name.starts_with(b"k")).count();
        let mut plan = self.plan();
        plan.sizes.extend(Some(keys).filter(|keys| *keys > 0));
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
        let Some(result) = result else {
            self.leave();
            return Err(broken());
        };
        sleep(LATENCY).await;
        Ok(result)
    }
}

impl Store for Session {
    fn apply<'a>(&'a mut self, batch: &'a Batch) -> BoxFuture<'a, Result<Applied, StoreError>> {
        Box::pin(async move {
            let fault = self.link.fault(batch);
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
            Ok(Status { address: format!("memory:{}", host + 1), ..status })
        })
    }

    fn raise(&mut self, version: u64) -> BoxFuture<'_, Result<bool, StoreError>> {
        Box::pin(self.call(move |server| {
            server.version = server.version.max(version);
            true
        }))
    }

    fn leave(&mut self) {
        (self.server, self.is_open) = (self.server + usize::from(!self.is_pinned), false);
    }
}
