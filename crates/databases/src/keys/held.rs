//! Ends an attempt that holds a key: stores its response, marks its outcome as unknown, or frees the key.
//!
//! Each of these *ends* is one change of the key's row, and is repeated until the store replies. The change
//! applies only if the row still has the version of the attempt's intent. So an end may be stored late, even
//! in another session, but it never replaces a later attempt or an operator's decision.

use std::{
    future::ready,
    sync::{Arc, Weak, atomic::Ordering},
    time::Duration,
};

use bytes::Bytes;
use oncegate_core::domain::{Cause, Intent, KeyId, Record};
use oncegate_ledger::{
    BoxFuture, End, EndError, Ended, Gate, Held, Hold, LockPlace,
    codec::Stored,
    lifecycle::{
        end::Ending,
        late::{self, Term},
    },
};
use tokio::time::{Instant, sleep, timeout};

use super::renew;
use crate::{
    core::Core,
    session::lane::{Reply, Terms, View},
    store::{
        Change, Expect, Row,
        rows::{self, Holder, SessionId},
        value::{self, Value},
    },
};

#[derive(Debug)]
pub(super) struct HeldKey {
    pub(super) core: Arc<Core>,
    pub(super) slot: usize,
    /// The session, server and lease with which the intent was written.
    pub(super) view: Arc<View>,
    pub(super) key: KeyId,
    pub(super) intent: Intent,
    /// The version that the intent's row must still have.
    pub(super) expect: Expect,
    /// The lane's epoch in which the row had that version. A store that has lost writes can reuse a version,
    /// so the lane begins a new epoch after each loss, and trusts no version from an earlier epoch.
    pub(super) epoch: u64,
    /// Why the outcome of the attempt before this one is unknown.
    pub(super) earlier_cause: Option<Cause>,
    /// When the attempt got its key.
    pub(super) since: Instant,
}

/// How long a client still waits for the end of its attempt to be stored, after the lease is lost. This limit
/// doesn't apply to an end that stores a response.
const GRACE: Duration = Duration::from_millis(250);

/// How long `hold_again` waits for a usable session at a time. It then checks whether the ledger is closing,
/// and waits again.
const SESSION_WAIT: Duration = Duration::from_mins(1);

/// Describes the key and its holder for the log.
pub(super) fn place(key: &KeyId, session: SessionId) -> LockPlace {
    LockPlace { path: key.to_string().into(), session: session.0.cast_signed(), queued: false }
}

// === impl HeldKey ===

impl HeldKey {
    /// Wraps this key in a hold. If an attempt takes its key again while its call is running, `passed` is the
    /// gate that the call has already passed.
    pub(super) fn into_hold(self, passed: Option<Gate>) -> Hold {
        debug_assert!(
            self.epoch == self.view.epoch,
            "a hold begins with a version of another epoch"
        );
        self.core.lanes[self.slot].holds.fetch_add(1, Ordering::Relaxed);
        let gate = passed.unwrap_or_else(|| Gate::new(None));
        let gate = gate.with_lease(Arc::clone(&self.view.lease) as _);
        Hold::new(&self.intent.clone(), gate, Box::new(self))
    }

    fn count_end(&self) {
        let holds = self.core.lanes[self.slot].holds.fetch_sub(1, Ordering::Relaxed);
        debug_assert!(holds > 0, "a hold has ended twice");
    }

    /// Stores the end of the attempt. It keeps trying until the ledger is closed, also in later sessions, and
    /// after an operator has accepted a loss of writes.
    ///
    /// `caller` matters only for the response to a request without a key, whose time stamp is confirmed by a
    /// second write. If the caller has stopped waiting by then, its client has got an error and may retry
    /// late, so the second write keeps the response for longer.
    async fn store(
        mut self,
        mut ending: Ending,
        term: Option<Term>,
        caller: Weak<()>,
    ) -> Result<Ended, EndError> {
        let core = Arc::clone(&self.core);
        let lane = &core.lanes[self.slot];
        let ((mut change, mut marker), mut is_in_doubt) = (self.change(&ending), false);
        // The version of the row that has the end, and the epoch in which that version is valid.
        let mut stored_as = None;
        let other = loop {
            let (terms, epoch) = (Terms::Epoch(self.epoch), lane.epoch());
            match lane.send_marked(change.clone(), marker.clone(), terms).await {
                Reply::Done(version) => {
                    stored_as = Some((version, self.epoch));
                    break None;
                }
                Reply::Found(row) => {
                    let row = row.filter(|row| !value::is_marker(row));
                    let written = change.put.as_ref().map(|(_, value)| value);
                    if row.as_ref().map(|row| &row.value) == written {
                        stored_as = row.map(|row| (row.version, epoch));
                        break None;
                    }
                    let Some(stored) = self.learn(row.as_ref(), epoch) else { break Some(row) };
                    ending = ending.in_view_of(stored);
                    (change, marker) = self.change(&ending);
                }
                Reply::InDoubt | Reply::Full => is_in_doubt = true,
                Reply::Void if is_in_doubt => return Err(not_stored("its reply was lost")),
                Reply::Void => return Err(EndError::LockLost),
            }
        };
        if let (Some((version, epoch)), Some((rank, value))) = (stored_as, change.put) {
            if let Ending::Complete(record) = &ending
                && late::needs_confirmation(&self.key, &ending)
            {
                let row = Row { version, rank, value };
                let at_least = match caller.strong_count() {
                    0 => late::kept_if_refused(&self.key, &self.intent),
                    _ => Duration::ZERO,
                };
                renew::confirm(&core, self.key, Record::clone(record), (row, epoch), at_least);
            } else {
                renew::if_late(&core, self.key, term, &value, Duration::ZERO);
            }
        }
        core.waiters.wake(&self.key);
        match (other, ending) {
            (None, Ending::Complete(record)) => Ok(Ended::Completed(Arc::from(record))),
            (None, Ending::Abandon(_)) => Ok(Ended::Unknown),
            (None, Ending::Free) => Ok(Ended::Released),
            (Some(None), ending) => ending.found(self.intent.attempt_id, None),
            (Some(Some(row)), ending) => {
                let value = self.decode(Some(&row)).ok_or(EndError::LockLost)?;
                ending.found(self.intent.attempt_id, Some(value.stored))
            }
        }
    }

    /// Returns the change that stores an end. A release deletes the row, so this function then also returns a
    /// *marker*: an expired record that the journal keeps, so that a write-back can repeat the release.
    fn change(&self, ending: &Ending) -> (Change, Option<(i64, Bytes)>) {
        debug_assert!(ending.fits(&self.intent));
        debug_assert!(
            matches!(self.expect, Expect::Version { .. }),
            "an end can replace something other than its intent"
        );
        debug_assert!(
            self.epoch <= self.core.lanes[self.slot].epoch(),
            "a hold trusts the versions of an epoch that has not begun"
        );
        let (settings, key) = (&self.core.settings, &self.key);
        let put = match ending {
            Ending::Complete(record) => Some(value::of_record(settings, key, record)),
            Ending::Abandon(intent) => {
                let ended_at = Some(self.core.time.latest());
                Some(value::of_intent(settings, key, (intent, ended_at), Holder::None))
            }
            Ending::Free => None,
        };
        let released = || Stored::Intent { intent: self.intent.clone(), ended_at: None };
        let marker = put.is_none().then(|| value::of_release(settings, key, &released()));
        (Change { name: rows::key_name(key), expect: self.expect, put }, marker)
    }

    /// If `row` has this attempt's intent and still names a session as its holder, expects that row's version
    /// from now on, and returns the stored intent. The version can differ from the known one, because a
    /// write-back or a write whose reply was lost has written the intent again. Returns `None` for any other
    /// row.
    fn learn(&mut self, row: Option<&Row>, epoch: u64) -> Option<Intent> {
        let Value { stored: Stored::Intent { intent, .. }, holder: Some(_), .. } =
            self.decode(row)?
        else {
            return None;
        };
        if intent.attempt_id != self.intent.attempt_id {
            return None;
        }
        (self.expect, self.epoch) = (Expect::of(row), epoch);
        (self.intent.attempt, self.intent.may_have_run) = (intent.attempt, intent.may_have_run);
        Some(intent)
    }

    fn decode(&self, row: Option<&Row>) -> Option<Value> {
        Value::decode(&self.core.settings, &self.key, row?).ok()
    }

    /// Takes the key again: waits until the lane has a usable session, and writes that session into the
    /// intent as its holder. Returns `None` if the ledger is closing, or if the row no longer has this
    /// attempt's intent with a holder.
    async fn hold_again(mut self) -> Option<Self> {
        let (core, caller) = (Arc::clone(&self.core), Arc::new(()));
        while !core.closing.is_cancelled() {
            let Ok(view) = core.view(self.slot, Instant::now() + SESSION_WAIT).await else {
                continue;
            };
            let holder = Holder::Session(view.session);
            let (rank, value) =
                value::of_intent(&core.settings, &self.key, (&self.intent, None), holder);
            let (name, put) = (rows::key_name(&self.key), Some((rank, value)));
            let terms = Terms::View(Arc::clone(&view), Arc::downgrade(&caller));
            let expect = if self.epoch == view.epoch { self.expect } else { Expect::Nothing };
            match core.lanes[self.slot].send(Change { name, expect, put }, terms).await {
                Reply::Done(version) => {
                    return Some(Self { view, expect: Expect::Version { version, rank }, ..self });
                }
                Reply::Found(row) => {
                    self.learn(row.as_ref(), view.epoch)?;
                }
                Reply::Void | Reply::InDoubt | Reply::Full => {}
            }
        }
        None
    }
}

fn not_stored(reason: impl Into<String>) -> EndError {
    EndError::NotStored { reason: reason.into() }
}

impl Held for HeldKey {
    fn end(self: Box<Self>, end: End) -> BoxFuture<'static, Result<Ended, EndError>> {
        self.count_end();
        let (core, slot, lost) = (Arc::clone(&self.core), self.slot, self.lost());
        if core.closed.is_cancelled() {
            return Box::pin(ready(Err(EndError::LockLost)));
        }
        let now = core.time.latest();
        let ending = Ending::of(end, self.intent.clone(), self.earlier_cause, now);
        let term = Term::of_ending(&ending, now);
        let (is_answer, is_free) =
            (matches!(ending, Ending::Complete(_)), matches!(ending, Ending::Free));
        core.load.count_end(self.since);
        let caller = late::needs_confirmation(&self.key, &ending).then(|| Arc::new(()));
        let waiting = caller.as_ref().map_or_else(Weak::new, Arc::downgrade);
        let mut stored = core.cancel_safe(|| self.store(ending, term, waiting));
        stored.start();
        // The caller's time limit is at least a session timeout, which leaves time for a restart of the store
        // and for the roll call that follows. If the lease is lost and the end stores no response, the caller
        // gives up after `GRACE` instead.
        let patience = core.settings.timeout.max(core.settings.options.session_timeout);
        Box::pin(async move {
            let aborted = async {
                lost.await;
                sleep(GRACE).await;
            };
            let ended = tokio::select! {
                biased;
                stored = timeout(patience, &mut stored) => match stored {
                    Ok(stored) => stored,
                    Err(_elapsed) => Err(not_stored(core.unavailable(slot).to_string())),
                },
                () = aborted, if !is_answer => {
                    Err(if is_free { EndError::LockLost } else { not_stored("the session was lost") })
                }
            };
            // If `stored` is unfinished when it is dropped, it goes on in a task. `caller` is dropped first,
            // so that this task sees that the caller no longer waits.
            drop(caller);
            ended
        })
    }

    fn reacquire(mut self: Box<Self>, gate: Gate) -> BoxFuture<'static, Result<Hold, EndError>> {
        late::note_refusal(&self.key, &mut self.intent);
        self.count_end();
        let core = Arc::clone(&self.core);
        // If the caller stops waiting, the task drops the new hold. The call has already passed the gate, so
        // the key then becomes unknown.
        let hold = core.spawn(async move { Some(self.hold_again().await?.into_hold(Some(gate))) });
        Box::pin(async move { hold.await.ok().flatten().ok_or(EndError::LockLost) })
    }

    fn rule_out_earlier_attempts(&mut self) {
        self.intent.may_have_run = false;
    }

    fn lost(&self) -> BoxFuture<'static, ()> {
        Box::pin(self.view.lease.lost.clone().cancelled_owned())
    }

    fn place(&self) -> Option<LockPlace> {
        Some(place(&self.key, self.view.session))
    }
}
