//! A record store in memory, whose failures a test chooses.

use std::{
    collections::HashMap,
    fmt,
    sync::atomic::{AtomicBool, AtomicUsize, Ordering},
    time::Duration,
};

use bytes::Bytes;
use oncegate_core::domain::{AttemptId, KeyId, Timestamp};
use oncegate_ledger::{BoxFuture, Finding};
use parking_lot::{Mutex, MutexGuard};
use tokio::{
    sync::{oneshot, watch},
    time::timeout,
};
use uuid::Uuid;

use super::{Binding, Copied, Question, Range, RecordStore, StoreError};

/// One log of commits. Each server shows a prefix of it.
#[derive(Debug)]
pub struct Memory {
    id: Uuid,
    commits: Mutex<Vec<Commit>>,
    bodies: Mutex<HashMap<AttemptId, Bytes>>,
    /// How many commits looks can see.
    visible: AtomicUsize,
    pub refuses_writes: AtomicBool,
    pub refuses_looks: AtomicBool,
    /// The next look gets its answer, but returns only after this.
    held: Mutex<Option<oneshot::Receiver<()>>>,
    /// The next erasure sends here what lets it return.
    held_erasure: Mutex<Option<oneshot::Sender<oneshot::Sender<()>>>>,
    /// How many looks have their answer.
    answered: watch::Sender<usize>,
    trap: Mutex<Option<Trap>>,
}

/// The part of a request that a trap loses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lost {
    Request,
    Reply,
}

/// Gets the name of each request about a key's response.
struct Trap(Box<dyn FnMut(&'static str) -> Option<Lost> + Send>);

#[derive(Clone, Debug)]
struct Commit {
    mark: Uuid,
    records: Vec<Copied>,
}

// === impl Memory ===

impl Memory {
    #[expect(clippy::new_without_default, reason = "each store has an id of its own")]
    pub fn new() -> Self {
        Self {
            id: Uuid::new_v4(),
            commits: Mutex::default(),
            bodies: Mutex::default(),
            visible: AtomicUsize::new(usize::MAX),
            refuses_writes: AtomicBool::new(false),
            refuses_looks: AtomicBool::new(false),
            held: Mutex::default(),
            held_erasure: Mutex::default(),
            answered: watch::Sender::new(0),
            trap: Mutex::default(),
        }
    }

    /// Lets `choose` decide what happens to each request that reads or writes a response.
    pub fn intercept(&self, choose: impl FnMut(&'static str) -> Option<Lost> + Send + 'static) {
        *self.trap.lock() = Some(Trap(Box::new(choose)));
    }

    /// Does the `work` of the request with this `name`, unless the trap loses that request.
    fn pass_trap<T>(
        &self,
        name: &'static str,
        work: impl FnOnce() -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let lost = self.trap.lock().as_mut().and_then(|Trap(choose)| choose(name));
        match lost {
            None => work(),
            Some(Lost::Request) => Err(refused()),
            Some(Lost::Reply) => work().and(Err(refused())),
        }
    }

    /// Loses all but the first commits, as a failover or a restored backup does.
    pub fn lose_after(&self, commits: usize) {
        self.lock().truncate(commits);
    }

    pub fn lose_bodies(&self) {
        self.bodies.lock().clear();
    }

    /// Makes the record of a key unreadable.
    pub fn damage(&self, key: KeyId) {
        let mut commits = self.lock();
        let records = commits.iter_mut().flat_map(|commit| &mut commit.records);
        for record in records.filter(|record| record.key == key) {
            record.value.clear();
        }
    }

    /// Lets looks ask a server that has only the first commits.
    pub fn show(&self, commits: usize) {
        self.visible.store(commits, Ordering::SeqCst);
    }

    /// Pauses the next look once it has its answer, until the sender is dropped.
    pub fn pause_next_look(&self) -> oneshot::Sender<()> {
        let (release, held) = oneshot::channel();
        *self.held.lock() = Some(held);
        release
    }

    /// Pauses the next erasure before it writes, until the sender that arrives then is dropped.
    pub fn pause_next_erasure(&self) -> oneshot::Receiver<oneshot::Sender<()>> {
        let (held, paused) = oneshot::channel();
        *self.held_erasure.lock() = Some(held);
        paused
    }

    /// Waits until this many looks have had their answer.
    pub async fn answered(&self, looks: usize) {
        let mut answered = self.answered.subscribe();
        let enough = answered.wait_for(|number| *number >= looks);
        timeout(Duration::from_secs(20), enough).await.expect("a look").expect("the store lives");
    }

    pub fn looks(&self) -> usize {
        *self.answered.borrow()
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Commit>> {
        self.commits.lock()
    }

    fn find(
        &self,
        key: KeyId,
        now: Timestamp,
        mark: Option<Uuid>,
    ) -> Result<Option<Bytes>, StoreError> {
        if self.refuses_looks.load(Ordering::SeqCst) {
            return Err(refused());
        }
        let commits = self.lock();
        let seen = &commits[..commits.len().min(self.visible.load(Ordering::SeqCst))];
        let rows = seen.iter().flat_map(|commit| &commit.records);
        let rows = rows.filter(|record| record.key == key && record.expires_at > now);
        // Of equal rows, the first counts.
        match rows.rev().max_by_key(|record| record.expires_at) {
            Some(record) => Ok(Some(Bytes::from(record.value.clone()))),
            None if mark.is_none_or(|mark| seen.iter().any(|commit| commit.mark == mark)) => {
                Ok(None)
            }
            None => Err(StoreError::Behind),
        }
    }

    fn written(&self) -> Result<(), StoreError> {
        if self.refuses_writes.load(Ordering::SeqCst) { Err(refused()) } else { Ok(()) }
    }
}

fn refused() -> StoreError {
    StoreError::Unavailable("the test refuses it".to_owned())
}

impl RecordStore for Memory {
    fn claim(&self, _deployment: Uuid) -> BoxFuture<'_, Result<Uuid, StoreError>> {
        Box::pin(async { self.written().map(|()| self.id) })
    }

    fn expect(&self, binding: Binding) {
        assert_eq!(binding.store, self.id);
    }

    fn look(
        &self,
        key: KeyId,
        now: Timestamp,
        mark: Option<Uuid>,
    ) -> BoxFuture<'_, Result<Option<Bytes>, StoreError>> {
        Box::pin(async move {
            let found = self.pass_trap("look", || self.find(key, now, mark));
            let held = self.held.lock().take();
            self.answered.send_modify(|number| *number += 1);
            if let Some(held) = held {
                drop(held.await);
            }
            found
        })
    }

    fn copy<'a>(
        &'a self,
        records: &'a [Copied],
        mark: Uuid,
    ) -> BoxFuture<'a, Result<(), StoreError>> {
        Box::pin(async move {
            self.written()?;
            self.pass_trap("copy", || {
                self.lock().push(Commit { mark, records: records.to_vec() });
                Ok(())
            })
        })
    }

    fn put_body(
        &self,
        id: AttemptId,
        _expires_at: Timestamp,
        body: Bytes,
    ) -> BoxFuture<'_, Result<(), StoreError>> {
        Box::pin(async move {
            self.written()?;
            self.pass_trap("put_body", || {
                self.bodies.lock().insert(id, body);
                Ok(())
            })
        })
    }

    fn body(&self, id: AttemptId) -> BoxFuture<'_, Result<Option<Bytes>, StoreError>> {
        Box::pin(async move { self.pass_trap("body", || Ok(self.bodies.lock().get(&id).cloned())) })
    }

    fn erase<'a>(
        &'a self,
        tombstone: &'a Copied,
        bodies: &'a [AttemptId],
    ) -> BoxFuture<'a, Result<bool, StoreError>> {
        Box::pin(async move {
            self.written()?;
            let held = self.held_erasure.lock().take();
            if let Some(held) = held {
                let (release, released) = oneshot::channel();
                drop(held.send(release));
                released.await.ok();
            }
            let mut commits = self.lock();
            for row in commits.iter_mut().flat_map(|commit| &mut commit.records) {
                if row.key == tombstone.key && row.expires_at <= tombstone.expires_at {
                    row.value.clone_from(&tombstone.value);
                }
            }
            commits.push(Commit { mark: Uuid::new_v4(), records: vec![tombstone.clone()] });
            let mut stored = self.bodies.lock();
            stored.retain(|id, _| !bodies.contains(id));
            Ok(true)
        })
    }

    fn has(&self, marks: [Uuid; 2]) -> BoxFuture<'_, Result<[bool; 2], StoreError>> {
        Box::pin(async move {
            self.written()?;
            self.pass_trap("has", || {
                let commits = self.lock();
                Ok(marks.map(|mark| commits.iter().any(|commit| commit.mark == mark)))
            })
        })
    }

    fn list(&self, range: Range) -> BoxFuture<'_, Result<Vec<(KeyId, Bytes)>, StoreError>> {
        Box::pin(async move {
            let commits = self.lock();
            let mut found: Vec<_> = commits
                .iter()
                .flat_map(|commit| &commit.records)
                .filter(|it| it.expires_at > range.now)
                .filter(|it| (range.from..=range.to).contains(&it.key))
                .map(|it| (it.key, Bytes::from(it.value.clone())))
                .collect();
            found.sort_by_key(|(key, _)| *key);
            found.dedup_by_key(|(key, _)| *key);
            found.truncate(range.limit);
            Ok(found)
        })
    }

    fn drop_before(
        &self,
        _before: Timestamp,
        _mark: Option<Uuid>,
    ) -> BoxFuture<'_, Result<(), StoreError>> {
        Box::pin(async { Ok(()) })
    }

    fn examine(&self, _question: Question) -> BoxFuture<'_, Vec<Finding>> {
        Box::pin(async { Vec::new() })
    }
}

impl fmt::Debug for Trap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Trap")
    }
}
