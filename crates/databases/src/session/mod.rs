//! A gateway's sessions with the store. **This folder decides when a gateway may use a server.**
//!
//! A *session* is a row that shows the other gateways that this one is alive. A *lane* is the queue of changes for
//! one session. This file runs a lane: it sends the changes in batches, one at a time, and each acknowledged batch
//! renews the lease and joins the journal. The first batch after a failover fails, which leads to `check.rs`.
//!
//! | file | job |
//! |---|---|
//! | `lane.rs` | Queues the changes. Drops an intent that was planned before a failover or a lost lease, but never a response. |
//! | `pace.rs` | Decides how large a batch may be, and how long it waits to fill. |
//! | `lease.rs` | Knows for how long no other gateway can end the session, and aborts the calls after that. |
//! | `view.rs` | Tells requests whether they may begin. They may not during a roll call, in a stopped ledger, between two primaries, or on a server with unsafe settings. |
//! | `check.rs` | Acts on what `write_back/witness.rs` finds on a new server: starts the repair, or stops the ledger. Notices that a loss was accepted. |
//! | `restore.rs` | Decides whether a write-back can repair a loss, and whether this gateway is late. Keeps new fencing tokens above the lost ones. |
//! | `lost_keys.rs` | Writes the lost keys and the replayed responses back. |
//! | `monitor.rs` | Ends the *roll call*, in which each gateway checks a new server. It skips a silent gateway only after a mere restart, or with `after_restart: trust`. Also compares the clocks. |
//! | `live_sessions.rs` | Reads the sessions of all gateways, and ends those that stay silent. |
//! | `end.rs` | Ends the session of a stopping gateway, and waits until a standby has its writes. |

mod check;
mod end;
pub(crate) mod lane;
mod lease;
pub(crate) mod live_sessions;
mod lost_keys;
pub(crate) mod monitor;
pub(crate) mod pace;
mod restore;
mod view;

use std::{sync::Arc, time::Duration};

use oncegate_core::{
    domain::{BootInstant, jitter},
    telemetry::shared::{self as metrics, BatchResult},
};
use oncegate_ledger::stored_rules::StoredRules;
use tokio::{
    task::yield_now,
    time::{Instant, sleep, timeout_at},
};
use uuid::Uuid;

use self::{
    lane::{Lane, Queued, Reply, Woken},
    lease::{MARGIN, SessionLease},
    pace::{Largest, Room},
};
use crate::{
    core::Core,
    primaries,
    rules::Wish,
    store::{
        Applied, Change, ChangeResult, Expect, StoreError,
        connection::{Connection, Contact},
        rows::{self, SessionId, SessionRow},
        value,
    },
    trouble::Trouble,
    write_back::{journal::Journal, witness::Witness},
};

struct Runner {
    core: Arc<Core>,
    slot: usize,
    connection: Connection,
    witness: Witness,
    journal: Journal,
    /// The last server at which this lane has added the missing sessions to the roll call.
    summoned_at: String,
    /// The server to which the journal was written back. Cleared when the next batch is acknowledged.
    restored_at: String,
    /// Whether a move had closed the ledger, in the last head that showed no loss.
    has_seen_move: bool,
    /// The server and the ledger to which the journal was written back after a stop or an accepted loss. Cleared
    /// when the next batch is acknowledged.
    salvaged: Option<(String, Uuid)>,
    /// The last server and *head* that showed no loss. The head is the row with the state of the whole ledger.
    trusted: Option<Arc<Contact>>,
    /// Whether the next batch can rely on `trusted`. Otherwise `check` reads the head and the session's row first.
    is_in_touch: bool,
    /// The key rules that were stored with the head in `trusted`.
    rules: Option<Arc<StoredRules>>,
    /// The session that has compared this gateway's rules with the stored ones.
    agreed: Option<SessionId>,
    wish: Wish,
    /// Batches in a row that were refused or failed.
    failures: u32,
    sent_at: Instant,
    room: Room,
    largest: Largest,
}

/// An idle session sends a batch this often.
const HEARTBEAT: Duration = Duration::from_secs(1);

/// The time between heartbeats during a roll call. It is short, so that the session soon sees the roll call end.
const HEARTBEAT_IN_ROLL_CALL: Duration = Duration::from_millis(200);

/// The pause before a batch is sent again, if other transactions were changing all of its keys.
const BUSY_PAUSE: Duration = Duration::from_millis(2);

/// The base and the limit of the pause after a failure. The pause doubles with each failure in a row.
const PAUSES: (Duration, Duration) = (Duration::from_millis(10), Duration::from_millis(500));

/// Runs the lane `slot` until the ledger is closed. Then ends the lane's session, if that is possible.
pub(super) async fn run(core: Arc<Core>, slot: usize) {
    let mut runner = Runner {
        connection: core.connect(),
        slot,
        witness: Witness::new(),
        journal: Journal::new(core.settings.options.write_back / core.lanes.len()),
        summoned_at: String::new(),
        restored_at: String::new(),
        has_seen_move: false,
        salvaged: None,
        trusted: None,
        is_in_touch: false,
        rules: None,
        agreed: None,
        wish: Wish::default(),
        failures: 0,
        sent_at: Instant::now(),
        room: Room::default(),
        largest: Largest::new(),
        core,
    };
    while !runner.core.closed.is_cancelled() {
        if let Err(trouble) = runner.turn().await {
            let pause = runner.fail(trouble);
            runner.core.closed.run_until_cancelled(sleep(pause)).await;
        }
    }
    runner.end().await;
}

// === impl Runner ===

impl Runner {
    fn lane(&self) -> &Lane {
        &self.core.lanes[self.slot]
    }

    /// Sends one batch.
    async fn turn(&mut self) -> Result<(), Trouble> {
        let (mut changes, was_in_touch) = (Vec::new(), self.is_in_touch);
        let contact = if let Some(contact) = self.trusted.clone().filter(|_| self.is_in_touch) {
            let is_verified = contact.is_verified();
            let idle = if is_verified { HEARTBEAT } else { HEARTBEAT_IN_ROLL_CALL };
            timeout_at(self.sent_at + idle, self.due(is_verified)).await.ok();
            // The last reply has woken many attempts. Yielding lets them queue their next changes for this batch.
            yield_now().await;
            self.ensure_current(&contact)?;
            self.publish(&contact).await?;
            if is_verified && self.witness.is_open() {
                let seen = self.core.seen();
                let limit = seen.batch_limit(seen.sessions).min(self.largest.limit());
                drop(seen);
                changes = self.lane().take(self.room.within(limit));
            }
            contact
        } else {
            self.check().await?
        };
        if self.send(&contact, changes, false).await? {
            // A survey can take seconds, so it comes after the batch that renews the lease.
            if !was_in_touch {
                primaries::resume(&self.core, &contact.server).await;
            }
            self.publish(&contact).await?;
        }
        Ok(())
    }

    /// Resolves when the lane has a reason for a batch. Under load, it lets the batch fill first.
    async fn due(&self, by_changes: bool) {
        if self.lane().woken(by_changes).await == Woken::ByChanges
            && let Some(wait) = self.core.load.wait()
        {
            self.core.closing.run_until_cancelled(self.lane().filled(wait)).await;
        }
    }

    /// Sends `queued` and the session's own row as one batch. Returns whether the batch was applied.
    async fn send(
        &mut self,
        contact: &Arc<Contact>,
        queued: Vec<Queued>,
        is_ended: bool,
    ) -> Result<bool, Trouble> {
        debug_assert!(queued.iter().all(|it| it.fits(self.witness.session(), contact)));
        debug_assert!(
            queued.is_empty() || self.witness.is_open(),
            "the first batch of a session has keys"
        );
        debug_assert!(queued.is_empty() || !is_ended, "the last batch of a session has keys");
        let core = Arc::clone(&self.core);
        let (settings, name) = (&core.settings, self.witness.session().name());
        let mut batch = contact.batch(queued.iter().map(|it| it.change.clone()).collect());
        let (guards, counter) = self.witness.next();
        batch.guards.extend(guards);
        batch.has_new_keys = queued.iter().any(Queued::is_new_key);
        let has_writes = queued.iter().any(Queued::is_write);
        let sent = SessionRow {
            gateway: settings.gateway.to_string(),
            wants: self.wish.of(settings.key_rules.get()),
            counter,
            server: contact.server.clone(),
            timeout_ms: u64::try_from(settings.options.session_timeout.as_millis())
                .unwrap_or(u64::MAX),
            clock: settings.clock.wall(),
            is_ended,
            keys: Some(self.journal.keys()),
            began_at: Some(self.journal.began_at().unwrap_or_else(|| settings.clock.wall())),
            changed: Some(self.witness.changed(has_writes)),
        };
        let (rank, row) = sent.encode(core.time.latest());
        self.journal.send(self.witness.session(), sent);
        let put = Some((rank, row.clone()));
        batch.changes.push(Change { name, expect: Expect::Any { rank: 0 }, put });

        let sent_at = settings.clock.boot();
        self.sent_at = Instant::now();
        self.room = Room::default();
        self.largest.note_written(&batch.changes);
        let applied = self.connection.apply(&batch).await;
        let count = |result| metrics::batch(queued.len(), self.sent_at.elapsed(), result);
        let trouble = match applied {
            Ok(Applied::Yes(outcomes)) if !core.history.has_left(&contact.server) => {
                count(BatchResult::Applied);
                self.room = Room::after(&outcomes, self.sent_at.elapsed());
                self.largest.note_found(&outcomes);
                if !self.witness.is_open() && !is_ended {
                    self.opened();
                }
                self.witness.acknowledge(row, sent_at);
                self.remember(contact, &queued, &outcomes);
                self.journal.tick(sent_at);
                self.renew(contact, sent_at);
                // An empty batch shows only that heartbeats work, while a queued change may be what keeps failing.
                // So outside a roll call, such a batch resets `failures` only if no change is queued.
                if !queued.is_empty() || !contact.is_verified() || self.lane().waiting() == 0 {
                    self.failures = 0;
                }
                self.deliver(queued, outcomes).await;
                return Ok(true);
            }
            Ok(Applied::Yes(_)) => Trouble::RollCall,
            Ok(Applied::Refused { .. }) => {
                count(BatchResult::Refused);
                self.lane().put_back(queued);
                (self.is_in_touch, self.failures) = (false, self.failures.saturating_add(1));
                return if self.failures > 3 { Err(Trouble::Contended) } else { Ok(false) };
            }
            Err(StoreError::Full) if batch.has_new_keys => {
                count(BatchResult::Refused);
                let (new, others): (Vec<_>, _) = queued.into_iter().partition(Queued::is_new_key);
                for new in new {
                    new.answer(Reply::Full);
                }
                return Box::pin(self.send(contact, others, is_ended)).await;
            }
            Err(error) => error.into(),
        };
        count(BatchResult::Failed);
        if has_writes {
            self.witness.note_change();
        }
        // The view is withdrawn before the replies, so that no attempt plans another change with it.
        self.lane().withdraw(trouble.clone());
        for queued in queued {
            queued.answer(Reply::InDoubt);
        }
        Err(trouble)
    }

    fn opened(&self) {
        let session = self.witness.session();
        self.core.seen().live.insert(session);
        metrics::session_opened();
        tracing::info!(slot = self.slot, session_id = %session, "session opened");
    }

    /// Adds an acknowledged batch to the journal. The last outcome is that of the session's row.
    fn remember(&mut self, contact: &Contact, queued: &[Queued], outcomes: &[ChangeResult]) {
        let version =
            if let Some(ChangeResult::Done(version)) = outcomes.last() { *version } else { 0 };
        let written = queued.iter().zip(outcomes).filter_map(|(queued, outcome)| {
            Some((&queued.change.name[..], queued.written(outcome)?, queued.is_new_key()))
        });
        self.journal.acknowledge(version, written.inspect(|_| self.witness.note_change()));
        for (queued, outcome) in queued.iter().zip(outcomes) {
            if let ChangeResult::Found(Some(row)) = outcome
                && value::is_response(row)
                && let Some(key) = rows::key_of(&queued.change.name)
                && queued.written(outcome).is_none()
            {
                self.journal.note_replay(key, row);
            }
        }
        self.core.time.observe(contact.head.token_base, version);
        self.restored_at.clear();
        self.salvaged = None;
    }

    /// Notes that a batch which was sent at this time has renewed the session.
    fn renew(&mut self, contact: &Arc<Contact>, sent_at: BootInstant) {
        self.is_in_touch = true;
        let (core, lane) = (&self.core, self.lane());
        let until = sent_at.after(core.settings.options.session_timeout.saturating_sub(MARGIN));
        debug_assert!(
            until.since(sent_at) < core.settings.options.session_timeout,
            "a lease outlasts the timeout after which others end its session"
        );
        if !lane.lease.borrow().as_ref().is_some_and(|lease| lease.renew(until)) {
            debug_assert!(
                lane.lease.borrow().as_ref().is_none_or(|old| old.left().is_none()),
                "a lane has two running leases, and could revoke only one"
            );
            // When the lease lapses, the callback updates the count of usable sessions at once. The task in
            // `monitor.rs` does that too, but it would be seconds late while the store hangs.
            let (clock, owner) = (core.settings.clock.clone(), Arc::clone(core));
            let lease = SessionLease::start(clock, until, move || owner.count_sessions());
            lane.lease.send_replace(Some(lease));
        }
        let is_known = lane.contact.borrow().as_ref().is_some_and(|it| Arc::ptr_eq(&it.1, contact));
        if !is_known {
            lane.contact.send_replace(Some((self.witness.session(), Arc::clone(contact))));
            core.has_news.notify_one();
        }
    }

    async fn deliver(&self, queued: Vec<Queued>, outcomes: Vec<ChangeResult>) {
        let (count, mut busy) = (queued.len(), Vec::new());
        for (queued, outcome) in queued.into_iter().zip(outcomes) {
            match outcome {
                ChangeResult::Done(version) => queued.answer(Reply::Done(version)),
                ChangeResult::Found(row) => queued.answer(Reply::Found(row)),
                ChangeResult::Busy => busy.push(queued),
            }
        }
        let is_stuck = count > 0 && busy.len() == count;
        self.lane().put_back(busy);
        if is_stuck {
            sleep(BUSY_PAUSE).await;
        }
    }

    /// Reports a failure, and keeps new attempts from beginning. Returns the pause before the next try.
    fn fail(&mut self, trouble: Trouble) -> Duration {
        (self.is_in_touch, self.failures) = (false, self.failures.saturating_add(1));
        if matches!(trouble, Trouble::OldServer | Trouble::Elsewhere(_)) {
            self.connection.leave();
        }
        self.core.report(Some(&trouble));
        self.lane().contact.send_replace(None);
        self.lane().withdraw(trouble);
        let pause = PAUSES.1.min(PAUSES.0 * 2_u32.pow(self.failures.min(8)));
        pause / 2 + jitter(pause / 2)
    }
}
