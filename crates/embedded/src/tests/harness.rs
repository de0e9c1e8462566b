//! Starts and kills embedded ledgers.

use std::{sync::Arc, time::Duration};

use oncegate_core::domain::{Clock, ClockControl, Timestamp};
use oncegate_ledger::{
    Ledger, Operator,
    suite::{
        Harness,
        operator::OperatorHarness,
        stalls::{STALL, StallHarness},
    },
};
use tempfile::TempDir;

use super::disk::Disk;
use crate::{Durability, Embedded, Settings};

pub(super) const TIMEOUT: Duration = Duration::from_secs(5);
pub(super) const START: Timestamp = Timestamp::from_millis(1_800_000_000_000);

pub(super) fn settings(clock: &Clock, durability: Durability) -> Settings {
    Settings { timeout: TIMEOUT, clock: clock.clone(), ..Settings::new(durability) }
}

pub(super) fn on_disk(disk: &Disk, clock: &Clock) -> Arc<Embedded> {
    let settings = settings(clock, Durability::Memory);
    Arc::new(Embedded::in_file(&settings, disk.opener()).unwrap())
}

pub(super) struct MemoryHarness {
    ledger: Arc<Embedded>,
}

pub(super) struct DelayedHarness {
    ledger: Arc<Embedded>,
}

pub(super) struct FileHarness {
    ledger: Arc<Embedded>,
    folder: TempDir,
    life: u32,
    clock: Clock,
    control: ClockControl,
    /// Killed ledgers. Their process would be gone, but here they are only kept aside.
    dead: Vec<Arc<Embedded>>,
}

pub(super) struct DiskHarness {
    ledger: Arc<Embedded>,
    disk: Disk,
    clock: Clock,
    control: ClockControl,
    dead: Vec<Arc<Embedded>>,
}

// === impl MemoryHarness ===

impl Harness for MemoryHarness {
    async fn start() -> Self {
        let settings = settings(&Clock::following_tokio(START), Durability::Memory);
        Self { ledger: Arc::new(Embedded::open(&settings).unwrap()) }
    }

    fn ledger(&self) -> Arc<dyn Ledger> {
        Arc::clone(&self.ledger) as _
    }

    async fn advance(&self, duration: Duration) {
        tokio::time::advance(duration).await;
    }

    fn is_durable(&self) -> bool {
        false
    }

    async fn crash(self) -> Self {
        Self::start().await
    }

    async fn restart(self) -> Self {
        Self::start().await
    }
}

// === impl DelayedHarness ===

impl Harness for DelayedHarness {
    async fn start() -> Self {
        let settings = settings(&Clock::following_tokio(START), Durability::Memory);
        Self { ledger: Arc::new(Embedded::with_latency(&settings, Duration::from_millis(2))) }
    }

    fn ledger(&self) -> Arc<dyn Ledger> {
        Arc::clone(&self.ledger) as _
    }

    async fn advance(&self, duration: Duration) {
        tokio::time::advance(duration).await;
    }

    fn is_durable(&self) -> bool {
        false
    }

    async fn crash(self) -> Self {
        Self::start().await
    }

    async fn restart(self) -> Self {
        Self::start().await
    }
}

// === impl FileHarness ===

impl FileHarness {
    fn file(folder: &TempDir, life: u32, clock: &Clock) -> Arc<Embedded> {
        let path = folder.path().join(format!("life-{life}.redb"));
        Arc::new(Embedded::open(&settings(clock, Durability::Fsync { path })).unwrap())
    }
}

impl Harness for FileHarness {
    async fn start() -> Self {
        let (clock, control) = Clock::manual(START);
        let folder = TempDir::new().unwrap();
        let ledger = Self::file(&folder, 0, &clock);
        Self { ledger, folder, life: 0, clock, control, dead: Vec::new() }
    }

    fn ledger(&self) -> Arc<dyn Ledger> {
        Arc::clone(&self.ledger) as _
    }

    async fn advance(&self, duration: Duration) {
        self.control.advance(duration);
    }

    fn is_durable(&self) -> bool {
        true
    }

    async fn crash(mut self) -> Self {
        let life = self.life + 1;
        let path = |life| self.folder.path().join(format!("life-{life}.redb"));
        std::fs::copy(path(self.life), path(life)).unwrap();
        let ledger = Self::file(&self.folder, life, &self.clock);
        self.dead.push(std::mem::replace(&mut self.ledger, ledger));
        Self { life, ..self }
    }

    async fn restart(self) -> Self {
        self.ledger.close().await;
        let ledger = Self::file(&self.folder, self.life, &self.clock);
        Self { ledger, ..self }
    }
}

// === impl DiskHarness ===

impl DiskHarness {
    pub(super) fn embedded(&self) -> &Embedded {
        &self.ledger
    }
}

impl Harness for DiskHarness {
    async fn start() -> Self {
        let (clock, control) = Clock::manual(START);
        let disk = Disk::default();
        Self { ledger: on_disk(&disk, &clock), disk, clock, control, dead: Vec::new() }
    }

    fn ledger(&self) -> Arc<dyn Ledger> {
        Arc::clone(&self.ledger) as _
    }

    async fn advance(&self, duration: Duration) {
        self.control.advance(duration);
    }

    fn is_durable(&self) -> bool {
        true
    }

    async fn crash(mut self) -> Self {
        let disk = self.disk.cut(|| false);
        let ledger = on_disk(&disk, &self.clock);
        self.dead.push(std::mem::replace(&mut self.ledger, ledger));
        Self { disk, ..self }
    }

    async fn restart(self) -> Self {
        self.ledger.close().await;
        let ledger = on_disk(&self.disk, &self.clock);
        Self { ledger, ..self }
    }
}

impl OperatorHarness for MemoryHarness {
    fn operator(&self) -> Arc<dyn Operator> {
        Arc::clone(&self.ledger) as _
    }
}

impl OperatorHarness for DelayedHarness {
    fn operator(&self) -> Arc<dyn Operator> {
        Arc::clone(&self.ledger) as _
    }
}

impl OperatorHarness for FileHarness {
    fn operator(&self) -> Arc<dyn Operator> {
        Arc::clone(&self.ledger) as _
    }
}

impl OperatorHarness for DiskHarness {
    fn operator(&self) -> Arc<dyn Operator> {
        Arc::clone(&self.ledger) as _
    }
}

impl StallHarness for DelayedHarness {
    async fn stalled(&self, write: impl Future<Output = ()> + Send) {
        tokio::join!(write, async {
            // Each change has its stamp by now, and none is acknowledged.
            tokio::time::sleep(Duration::from_millis(3)).await;
            tokio::time::advance(STALL).await;
        });
    }
}

impl StallHarness for DiskHarness {
    async fn stalled(&self, write: impl Future<Output = ()> + Send) {
        self.disk.hang(&self.control, STALL);
        write.await;
    }
}
