//! A disk that fills up, and a sweeper that must keep up.

use std::{
    collections::BTreeMap,
    io,
    path::PathBuf,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use bytes::Bytes;
use oncegate_core::domain::{Clock, ClockControl, KeyId, StoredBody, StoredResponse};
use oncegate_ledger::{
    Begin, Hold, Ledger, LedgerError, Severity,
    suite::requests::{COMPLETED, answer, completed, owner, request, unknown},
};
use redb::{BackendError, StorageBackend};
use sha2::{Digest, Sha256};
use tokio::task::JoinSet;

use super::harness::{START, settings};
use crate::{
    Durability, Embedded, Settings, Sweep, forecast,
    store::{
        file::Opener,
        reserve::{Usage, Volume},
    },
};

const PAGE: u64 = 4096;
pub(super) const MIB: u64 = 1 << 20;

/// A small file system with sparse files. Clones are the same one.
#[derive(Clone, Debug)]
pub(super) struct Small(Arc<Mutex<State>>);

#[derive(Clone, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is an independent trait of the volume")]
pub(super) struct State {
    total: u64,
    length: u64,
    pages: BTreeMap<u64, Vec<u8>>,
    pub(super) reserve: u64,
    /// What other programs have written.
    pub(super) others: u64,
    /// Whether they take what the reserve gives up while the file can't get longer.
    pub(super) is_greedy: bool,
    pub(super) cannot_allocate: bool,
    pub(super) cannot_punch: bool,
    /// Like a file system without sparse files that has no room for a longer file.
    pub(super) cannot_lengthen: bool,
    /// How often these were tried.
    pub(super) allocations: u64,
    pub(super) punches: u64,
}

// === impl Small ===

impl Small {
    pub(super) fn new(total: u64) -> Self {
        Self(Arc::new(Mutex::new(State { total, ..State::default() })))
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap()
    }

    /// The disk after `kill -9`.
    pub(super) fn kill(&self) -> Self {
        Self(Arc::new(Mutex::new(self.state().clone())))
    }

    pub(super) fn fill(&self) {
        let mut state = self.state();
        state.others += state.free();
    }

    /// Like a version that keeps no reserve.
    pub(super) fn plain_opener(&self) -> Opener {
        let disk = self.clone();
        Opener::with_backend(PathBuf::from("/small"), move |_, _| Ok(Box::new(disk.clone())))
    }

    pub(super) fn open(&self, clock: &Clock) -> Arc<Embedded> {
        let opener = self.plain_opener().on(Box::new(self.clone()));
        let timeout = Duration::from_mins(1);
        let settings = Settings { timeout, ..settings(clock, Durability::Memory) };
        Arc::new(Embedded::in_file(&settings, opener).unwrap())
    }
}

impl State {
    fn free(&self) -> u64 {
        self.total - self.others - self.reserve - self.pages.len() as u64 * PAGE
    }

    fn ensure_free(&self, bytes: u64) -> io::Result<()> {
        if bytes > self.free() { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) }
    }
}

impl Volume for Small {
    fn usage(&self) -> Option<Usage> {
        let state = self.state();
        let ledger = state.pages.len() as u64 * PAGE;
        Some(Usage { total: state.total, free: state.free(), ledger, reserve: state.reserve })
    }

    fn grow_reserve(&self, bytes: u64) -> io::Result<()> {
        let mut state = self.state();
        state.allocations += 1;
        if state.cannot_allocate {
            return Err(io::ErrorKind::Unsupported.into());
        }
        state.ensure_free(bytes.saturating_sub(state.reserve))?;
        state.reserve = state.reserve.max(bytes);
        Ok(())
    }

    fn shrink_reserve(&self, bytes: u64) -> io::Result<()> {
        self.state().reserve = bytes;
        Ok(())
    }

    fn punch_hole(&self, offset: u64, bytes: u64) -> io::Result<()> {
        let mut state = self.state();
        state.punches += 1;
        if state.cannot_punch {
            return Err(io::ErrorKind::Unsupported.into());
        }
        for page in offset / PAGE..(offset + bytes) / PAGE {
            state.pages.remove(&page);
        }
        Ok(())
    }
}

/// The engine reads and writes from the start of a page, except in its header.
impl StorageBackend for Small {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.state().length)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        let (state, skipped) = (self.state(), usize::try_from(offset % PAGE).unwrap());
        for (page, out) in (offset / PAGE..).zip(out.chunks_mut(4096)) {
            match state.pages.get(&page) {
                Some(bytes) => out.copy_from_slice(&bytes[skipped..][..out.len()]),
                None => out.fill(0),
            }
        }
        Ok(())
    }

    fn set_len(&self, length: u64) -> Result<(), BackendError> {
        let mut state = self.state();
        if state.cannot_lengthen && length > state.length {
            if state.is_greedy {
                state.others += state.free();
            }
            return Err(io::Error::from(io::ErrorKind::StorageFull).into());
        }
        state.length = length;
        state.pages.split_off(&length.div_ceil(PAGE));
        Ok(())
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        let (mut state, skipped) = (self.state(), usize::try_from(offset % PAGE).unwrap());
        for (page, data) in (offset / PAGE..).zip(data.chunks(4096)) {
            if !state.pages.contains_key(&page) {
                state.ensure_free(PAGE)?;
            }
            let bytes = state.pages.entry(page).or_insert_with(|| vec![0; 4096]);
            bytes[skipped..][..data.len()].copy_from_slice(data);
        }
        Ok(())
    }
}

pub(super) fn payment(number: u32) -> Begin {
    Begin { key: KeyId::from_bytes(Sha256::digest(number.to_be_bytes()).into()), ..request(0) }
}

fn receipt() -> StoredResponse {
    StoredResponse { body: StoredBody::Kept(Bytes::from_static(&[7; 3000])), ..answer("") }
}

/// Begins all of these payments at once. Returns those that were not refused.
pub(super) async fn begin_all(
    ledger: &Arc<Embedded>,
    numbers: std::ops::Range<u32>,
) -> Vec<(u32, Hold)> {
    let mut begun = JoinSet::new();
    for number in numbers {
        let ledger = Arc::clone(ledger);
        begun.spawn(async move { (number, ledger.begin(payment(number)).await) });
    }
    let mut running = Vec::new();
    for (number, begun) in begun.join_all().await {
        if !matches!(begun, Err(LedgerError::Overloaded { .. })) {
            let hold = owner(begun.unwrap());
            hold.gate().open().unwrap();
            running.push((number, hold));
        }
    }
    running
}

pub(super) async fn commit_all(running: Vec<(u32, Hold)>) -> Vec<u32> {
    let commit = |(number, hold): (u32, Hold)| async move {
        hold.commit(receipt()).await.unwrap();
        number
    };
    running.into_iter().map(commit).collect::<JoinSet<_>>().join_all().await
}

/// Pays until every payment is refused. Returns those that ran.
pub(super) async fn fill(ledger: &Arc<Embedded>, first: u32) -> Vec<u32> {
    let mut paid = Vec::new();
    for first in (first..).step_by(100) {
        let stored = commit_all(begin_all(ledger, first..first + 100).await).await;
        if stored.is_empty() {
            break;
        }
        paid.extend(stored);
    }
    paid
}

pub(super) async fn assert_replayed(ledger: &Embedded, paid: &[u32]) {
    for number in paid {
        assert_eq!(completed(ledger.begin(payment(*number)).await.unwrap()).response, receipt());
    }
}

/// Lets time pass until the sweeper has left no more than `left` keys.
pub(super) async fn sweep(ledger: &Arc<Embedded>, control: &ClockControl, left: usize) {
    while ledger.stats().completed > left as u64 {
        control.advance(Duration::from_secs(2));
        // Wakes the writer.
        if let Ok(begun) = ledger.begin(request(1)).await {
            owner(begun).release().await.unwrap();
        }
    }
    control.advance(Duration::from_secs(2));
}

#[tokio::test]
async fn a_full_disk_refuses_new_keys_and_takes_them_again_after_expiry() {
    let (disk, (clock, control)) = (Small::new(5 * MIB), Clock::manual(START));
    let ledger = disk.open(&clock);
    let paid = fill(&ledger, 0).await;
    assert!(paid.len() > 900, "{}", paid.len());
    assert!(ledger.health().is_ok());
    ledger.close().await;

    let ledger = disk.open(&clock);
    assert_replayed(&ledger, &paid).await;
    fill(&ledger, 10_000).await;
    control.advance(COMPLETED);
    sweep(&ledger, &control, 0).await;

    let again = fill(&ledger, 20_000).await;
    assert!(again.len() > 900, "{}", again.len());
    assert_replayed(&ledger, &again).await;
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn the_pages_of_expired_keys_are_used_again_while_other_keys_stay() {
    let (disk, (clock, control)) = (Small::new(5 * MIB), Clock::manual(START));
    let ledger = disk.open(&clock);
    for first in (0..700).step_by(50) {
        assert_eq!(commit_all(begin_all(&ledger, first..first + 50).await).await.len(), 50);
    }
    control.advance(COMPLETED / 2);
    let later = fill(&ledger, 1_000).await;
    control.advance(COMPLETED / 2);
    sweep(&ledger, &control, later.len()).await;

    let again = fill(&ledger, 20_000).await;

    assert!(again.len() > 600, "{}", again.len());
    assert_replayed(&disk.kill().open(&clock), &[later, again].concat()).await;
}

#[tokio::test]
async fn running_calls_and_a_start_survive_another_program_that_fills_the_disk() {
    let (disk, (clock, control)) = (Small::new(16 * MIB), Clock::manual(START));
    let ledger = disk.open(&clock);
    commit_all(begin_all(&ledger, 0..1).await).await;
    let running = begin_all(&ledger, 1..601).await;
    assert_eq!(running.len(), 600);
    disk.fill();

    unknown(disk.kill().open(&clock).begin(payment(1)).await.unwrap());
    let paid = commit_all(running).await;
    assert_replayed(&disk.kill().open(&clock), &paid).await;

    fill(&ledger, 1_000).await;
    disk.state().others = 0;
    control.advance(Duration::from_secs(1));
    assert_eq!(begin_all(&ledger, 10_000..10_100).await.len(), 100);
}

#[tokio::test]
async fn a_file_without_a_reserve_starts_on_a_full_disk_or_says_what_to_do() {
    let (disk, (clock, control)) = (Small::new(5 * MIB), Clock::manual(START));
    let settings = settings(&clock, Durability::Memory);
    let old = Arc::new(Embedded::in_file(&settings, disk.plain_opener()).unwrap());
    let paid = commit_all(begin_all(&old, 0..500).await).await;
    let killed = disk.kill();
    killed.fill();

    let ledger = killed.open(&clock);
    assert_replayed(&ledger, &paid).await;
    control.advance(COMPLETED);
    sweep(&ledger, &control, 0).await;
    assert!(fill(&ledger, 1_000).await.len() > 300);

    let blank = Small::new(PAGE).plain_opener();
    let error = Embedded::in_file(&settings, blank).unwrap_err().to_string();
    assert!(error.contains("its disk is full"), "{error}");
}

#[tokio::test]
async fn the_sweeper_keeps_up_with_more_keys_than_its_batches_hold() {
    let (clock, control) = Clock::manual(START);
    let second = Duration::from_secs(1);
    let sweep = Sweep { interval: 5 * second, batch: 4, pause: second };
    let ledger = Embedded::open(&Settings { sweep, ..settings(&clock, Durability::Memory) });
    let ledger = ledger.unwrap();
    for number in 0..1_200 {
        let mut request = payment(number);
        request.retention.completed = 5 * second;
        let hold = owner(ledger.begin(request).await.unwrap());
        hold.gate().open().unwrap();
        hold.commit(answer("receipt")).await.unwrap();
        control.advance(second / 20);
        assert!(ledger.stats().completed <= 300, "after {number} keys");
    }
}

#[tokio::test]
#[ignore = "needs extended attributes in the temporary folder: run tests/run.sh"]
async fn doctor_finds_a_forecast_on_a_file_that_is_in_use() {
    let (folder, (clock, control)) = (tempfile::TempDir::new().unwrap(), Clock::manual(START));
    let path = folder.path().join("ledger.redb");
    let settings = settings(&clock, Durability::Fsync { path: path.clone() });
    let ledger = Arc::new(Embedded::open(&settings).unwrap());
    commit_all(begin_all(&ledger, 0..200).await).await;
    control.advance(Duration::from_secs(2_000));

    forecast::write_label(&ledger.core);

    let [finding] = forecast::examine(&path, clock.wall()).try_into().unwrap();
    assert!(finding.detail.starts_with("at 0.10 new keys a second"), "{finding:?}");
    assert_eq!(finding.severity, Severity::Ok);
    assert!(forecast::examine(&path, clock.wall().after(2 * COMPLETED)).is_empty());
}
