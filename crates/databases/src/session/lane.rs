//! A lane is the queue of changes for one session with the store. It stays when that session is replaced.
//!
//! The session sends the changes in *batches*, one at a time. A batch is one transaction. It fails unless the
//! server, the session's own row and the *head* are as expected. The head is the row with the state of the
//! whole ledger. Each batch also raises a counter in the session's row. So a batch that reaches the store
//! late can't be applied after a later batch, or after the session has ended.
//!
//! **Invariant:** a change is never sent on the basis of facts that the lane knows to be outdated. Each
//! change carries its [`Terms`], and [`Lane::take`] checks them when it fills a batch:
//!
//! - An intent needs the [`View`] in which it was planned: the same session, server, head, lease and key
//!   rules. Otherwise the intent is dropped, and its request starts again. Without this check, the intent
//!   could name an ended session as its holder. It could also be stored under an id from outdated key rules,
//!   where a retry would not look for it.
//! - The end of an attempt must survive its session, so it only needs the row's version. But a store that has
//!   lost writes can give that version to another value. So after such a loss the lane begins a new *epoch*,
//!   in which an end from an earlier epoch only reads its row. Without epochs, an end could overwrite or free
//!   the key of another attempt.

use std::{
    collections::{HashSet, VecDeque},
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, AtomicUsize, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use oncegate_ledger::{Lease, stored_rules::StoredRules};
use parking_lot::Mutex;
use tokio::{
    sync::{Notify, oneshot, watch},
    time::{Instant, timeout_at},
};

use super::lease::SessionLease;
use crate::{
    store::{
        Change, ChangeResult, Expect, MAX_BATCH_BYTES, MAX_CHANGES, Row, connection::Contact,
        rows::SessionId,
    },
    trouble::Trouble,
};

/// The queue and the state of one session. A gateway has as many lanes as the setting `sessions` says.
#[derive(Debug)]
pub(crate) struct Lane {
    queue: Mutex<Queue>,
    has_work: Notify,
    pub(crate) view: watch::Sender<Result<Arc<View>, Trouble>>,
    /// The session's id, and the server and head that its last batch has confirmed. `None` after an error.
    pub(crate) contact: watch::Sender<Option<(SessionId, Arc<Contact>)>>,
    pub(crate) lease: watch::Sender<Option<Arc<SessionLease>>>,
    pub(crate) holds: AtomicUsize,
    epoch: AtomicU64,
}

/// All that an attempt relies on. If any of it changes, the lane gets a new view.
#[derive(Debug)]
pub(crate) struct View {
    pub(crate) session: SessionId,
    pub(crate) contact: Arc<Contact>,
    pub(crate) lease: Arc<SessionLease>,
    pub(crate) rules: Arc<StoredRules>,
    pub(crate) epoch: u64,
}

/// When a change may be sent.
#[derive(Clone, Debug)]
pub(crate) enum Terms {
    /// The change is sent only while the lane has this view, and while the caller still waits. The weak
    /// pointer shows whether the caller does.
    View(Arc<View>, Weak<()>),
    /// The change is sent in any session, and ahead of the changes that need a view. If the lane has begun a
    /// later [epoch](Lane::epoch) than this one, the change only reads its row.
    Epoch(u64),
}

/// What became of a change.
#[derive(Debug)]
pub(crate) enum Reply {
    Done(u64),
    Found(Option<Row>),
    /// The change was dropped without being applied, because its terms no longer hold or the lane is closed.
    Void,
    /// The batch has failed, but the change may have been applied. If it was, every later batch of the lane
    /// sees it.
    InDoubt,
    /// The store has no room for a new key.
    Full,
}

/// Why a batch is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Woken {
    ByRequest,
    ByChanges,
}

#[derive(Debug)]
pub(crate) struct Queued {
    pub(crate) change: Change,
    /// For the release of a key, which deletes its row, the journal records this marker instead, so that a
    /// write-back can repeat the release. The marker is an expired record, given as its rank (the number by
    /// which the store sorts rows) and its value.
    marker: Option<(i64, Bytes)>,
    terms: Terms,
    reply: oneshot::Sender<Reply>,
}

#[derive(Debug, Default)]
struct Queue {
    ends: VecDeque<Queued>,
    others: VecDeque<Queued>,
    /// When the oldest change was queued. `None` if changes were put back, because those should not wait a
    /// second time for a batch to fill.
    since: Option<Instant>,
    /// Whether a batch is due, even without changes.
    is_woken: bool,
    is_closed: bool,
}

// === impl Lane ===

impl Lane {
    pub(crate) fn new() -> Self {
        Self {
            queue: Mutex::default(),
            has_work: Notify::new(),
            view: watch::Sender::new(Err(Trouble::NoSession)),
            contact: watch::Sender::new(None),
            lease: watch::Sender::new(None),
            holds: AtomicUsize::new(0),
            epoch: AtomicU64::new(0),
        }
    }

    /// Returns the current epoch, which grows with each write-back and each loss that an operator accepts.
    /// The store can give the version of a lost write to another value, so a version identifies a value only
    /// within one epoch.
    pub(crate) fn epoch(&self) -> u64 {
        self.epoch.load(Ordering::SeqCst)
    }

    pub(crate) fn begin_epoch(&self) {
        self.epoch.fetch_add(1, Ordering::SeqCst);
    }

    /// Queues a change, and waits for its result. If the future is dropped, the change may still be applied.
    pub(crate) async fn send(&self, change: Change, terms: Terms) -> Reply {
        self.send_marked(change, None, terms).await
    }

    /// Like [`send`](Self::send), with the marker that repeats a release after a failover.
    pub(crate) async fn send_marked(
        &self,
        change: Change,
        marker: Option<(i64, Bytes)>,
        terms: Terms,
    ) -> Reply {
        let (reply, replied) = oneshot::channel();
        let waiting = {
            let mut queue = self.queue.lock();
            if queue.is_closed {
                return Reply::Void;
            }
            if queue.len() == 0 {
                queue.since = Some(Instant::now());
            }
            queue.of(&terms).push_back(Queued { change, marker, terms, reply });
            queue.len()
        };
        // The session only waits for the first change and for a full batch, and each notification can wake
        // its thread.
        if waiting == 1 || waiting == MAX_CHANGES {
            self.has_work.notify_one();
        }
        replied.await.unwrap_or(Reply::Void)
    }

    /// Reads a row in a batch. `None` if the terms no longer hold.
    pub(crate) async fn read(&self, read: Change, terms: &Terms) -> Option<Option<Row>> {
        loop {
            match self.send(read.clone(), terms.clone()).await {
                Reply::Found(row) => return Some(row),
                Reply::InDoubt => {}
                Reply::Void | Reply::Done(_) | Reply::Full => return None,
            }
        }
    }

    /// Returns the view if its lease still runs, and otherwise the reason why no attempt can begin.
    pub(crate) fn usable(&self) -> Result<Arc<View>, Trouble> {
        let view = self.view.borrow().clone()?;
        if view.lease.is_running() { Ok(view) } else { Err(Trouble::NoSession) }
    }

    /// Revokes the lane's lease, so that the attempts that rely on it learn that their locks are lost.
    pub(crate) fn revoke(&self) {
        if let Some(lease) = &*self.lease.borrow() {
            lease.revoke();
        }
    }

    /// Replaces the view with the reason why no attempt can begin. The queued changes that need a view are
    /// dropped, and their senders get `Reply::Void`.
    pub(crate) fn withdraw(&self, trouble: Trouble) {
        drop(self.view.send_replace(Err(trouble)));
        self.queue.lock().others.clear();
    }

    /// Closes the lane. All queued changes, and all that are sent later, get `Reply::Void`.
    pub(crate) fn close(&self) {
        *self.queue.lock() = Queue { is_closed: true, ..Queue::default() };
        self.revoke();
        self.withdraw(Trouble::NoSession);
    }

    /// Makes the session send a batch now.
    pub(crate) fn wake(&self) {
        self.queue.lock().is_woken = true;
        self.has_work.notify_one();
    }

    /// Resolves after a [`wake`](Self::wake), or, if `by_changes` is set, as soon as a change is queued.
    pub(crate) async fn woken(&self, by_changes: bool) -> Woken {
        loop {
            if std::mem::take(&mut self.queue.lock().is_woken) {
                return Woken::ByRequest;
            }
            if by_changes && self.waiting() > 0 {
                return Woken::ByChanges;
            }
            self.has_work.notified().await;
        }
    }

    /// Lets the next batch fill, until the oldest change has been queued for `wait`. Resolves earlier if the
    /// batch is full, if `wake` is called, or if the lane holds at most one key, so that few other changes
    /// are to be expected.
    pub(crate) async fn filled(&self, wait: Duration) {
        let Some(until) = self.queue.lock().since.map(|since| since + wait) else { return };
        while Instant::now() < until
            && self.holds.load(Ordering::Relaxed) > 1
            && self.waiting() < MAX_CHANGES
            && !std::mem::take(&mut self.queue.lock().is_woken)
        {
            timeout_at(until, self.has_work.notified()).await.ok();
        }
    }

    pub(crate) fn waiting(&self) -> usize {
        self.queue.lock().len()
    }

    /// Takes the changes of the next batch, and drops those whose terms no longer hold. Their senders get
    /// `Reply::Void`.
    pub(crate) fn take(&self, limit: usize) -> Vec<Queued> {
        let view = self.usable().ok();
        let is_wanted = |queued: &Queued| match &queued.terms {
            Terms::Epoch(_) => true,
            Terms::View(planned, caller) => {
                view.as_ref().is_some_and(|view| Arc::ptr_eq(view, planned))
                    && caller.strong_count() > 0
            }
        };
        let mut queue = self.queue.lock();
        let (mut taken, mut later) = (Vec::new(), Vec::new());
        let (mut names, mut bytes) =
            (HashSet::with_hasher(foldhash::fast::RandomState::default()), 0);
        while taken.len() < limit
            && let Some(mut queued) = queue.ends.pop_front().or_else(|| queue.others.pop_front())
        {
            if !is_wanted(&queued) {
                continue;
            }
            if matches!(queued.terms, Terms::Epoch(epoch) if epoch != self.epoch()) {
                queued.change.expect = Expect::Nothing;
            }
            let size = queued.change.put.as_ref().map_or(0, |(_, value)| value.len());
            if !taken.is_empty() && bytes + size > MAX_BATCH_BYTES {
                later.push(queued);
                break;
            }
            if names.insert(queued.change.name.clone()) {
                bytes += size;
                taken.push(queued);
            } else {
                later.push(queued);
            }
        }
        queue.put_back(later);
        taken
    }

    /// Returns changes to the front of the queue. Call this only for changes that were certainly not applied.
    pub(crate) fn put_back(&self, changes: Vec<Queued>) {
        self.queue.lock().put_back(changes);
    }
}

// === impl Queue ===

impl Queue {
    fn len(&self) -> usize {
        self.ends.len() + self.others.len()
    }

    fn of(&mut self, terms: &Terms) -> &mut VecDeque<Queued> {
        match terms {
            Terms::Epoch(_) => &mut self.ends,
            Terms::View(..) => &mut self.others,
        }
    }

    fn put_back(&mut self, changes: Vec<Queued>) {
        if !self.is_closed && !changes.is_empty() {
            // These changes have already waited for a batch to fill, so the next batch is sent at once.
            self.since = None;
            for queued in changes.into_iter().rev() {
                self.of(&queued.terms).push_front(queued);
            }
        }
    }
}

// === impl Queued ===

impl Queued {
    /// Whether `session` may send this change to the server and head in `contact`. For debug assertions.
    pub(crate) fn fits(&self, session: SessionId, contact: &Contact) -> bool {
        let is_planned = match &self.terms {
            Terms::View(view, _) => view.session == session && *view.contact == *contact,
            Terms::Epoch(_) => true,
        };
        is_planned && contact.is_verified() && contact.head.stopped.is_none()
    }

    pub(crate) fn is_new_key(&self) -> bool {
        self.change.expect == Expect::Absent
    }

    /// Whether the change counts as a write of a key, which it does if it carries a value or a marker for the
    /// journal. A plain read carries neither, and nor does a delete by the sweeper.
    pub(crate) fn is_write(&self) -> bool {
        self.change.put.is_some() || self.marker.is_some()
    }

    /// Returns the row that the journal should record: the value that the change has put, or the marker of a
    /// release. The row is also returned if the change was not applied, but the store already had the wanted
    /// state. An earlier try of the change may have been applied, and its reply lost.
    pub(crate) fn written(&self, outcome: &ChangeResult) -> Option<Row> {
        let (rank, value) = self.change.put.as_ref().or(self.marker.as_ref())?;
        let version = match outcome {
            ChangeResult::Done(version) => *version,
            ChangeResult::Found(Some(row)) if row.value == value => row.version,
            ChangeResult::Found(None) if self.change.put.is_none() => 0,
            ChangeResult::Found(_) | ChangeResult::Busy => return None,
        };
        Some(Row { version, rank: *rank, value: value.clone() })
    }

    pub(crate) fn answer(self, reply: Reply) {
        drop(self.reply.send(reply));
    }
}
