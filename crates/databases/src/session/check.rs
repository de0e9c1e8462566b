//! Checks that the store has all of a lane's writes, and stops the ledger if it can't restore them.
//!
//! **Invariant:** a lane sends no change of an attempt to a server that lacks one of the lane's acknowledged
//! batches, unless the lane has written them back or an operator has accepted the loss.
//!
//! A failover can promote a replica that lacks the last writes. A key whose intent is lost looks new, so its
//! retry would run again. But each batch names the id of its server, which changes whenever the server may
//! have lost writes, and expects the last value of the session's row. So the first batch after a failover
//! fails, and [`Runner::check`] runs. Each batch has raised a counter in that row, so a counter below the
//! acknowledged one shows a loss. The lane then writes the lost changes back from its journal. If that can't
//! repair the loss, it marks the ledger as stopped in the *head*, the row that all batches of all gateways
//! check. The head also has the *token base*, a number that is added to row versions to make fencing tokens.
//! When an operator accepts a loss, the token base rises, which is how gateways recognise the acceptance.
//!
//! A gateway that has lost nothing could still run another gateway's lost key. So a new server id starts a
//! *roll call*: no lane sends keys until the live sessions have passed this check and written the new id into
//! their rows. `monitor.rs` ends the roll call, and `docs/reference/limitations.md` describes the cases that it can't
//! cover.

use std::sync::Arc;

use bytes::Bytes;
use oncegate_core::telemetry;

use super::{Runner, lane::Lane};
use crate::{
    primaries,
    store::{
        StoreError,
        connection::{Contact, Snapshot},
        rows::{HEAD, Head},
        server_name,
    },
    trouble::Trouble,
    write_back::witness::{FORGET_AFTER, Verdict},
};

const LOST_SINCE_ACCEPTANCE: &str =
    "the store has lost writes that an old primary took after the last accepted loss";

// === impl Runner ===

impl Runner {
    /// Reads the head and the rows of the lane's sessions, and writes back what the server has lost. Returns
    /// the *contact*: the server's id and the head that the next batch will expect. Fails if the lane may not
    /// send a batch to this server.
    pub(super) async fn check(&mut self) -> Result<Arc<Contact>, Trouble> {
        if self.witness.age(self.core.settings.clock.boot()) > Some(FORGET_AFTER) {
            self.forget();
        }
        let [own, previous] = self.witness.names();
        let Snapshot { server, values: [head, own, previous] } =
            match self.connection.snapshot([HEAD, own, previous]).await {
                Ok(snapshot) => snapshot,
                Err(error) => return Err(self.unreadable(error).await),
            };
        if head.is_none() {
            self.arrive(&server, None).await?;
            self.salvaged = None;
            return Err(self.without_head(&server).await);
        }
        let contact = match self.identify(server.clone(), head) {
            Ok(contact) => contact,
            Err(trouble) => {
                primaries::ensure_no_other(&self.core, &server).await?;
                self.lane().revoke();
                return Err(trouble);
            }
        };
        let is_own = self.trusted.as_ref().is_some_and(|it| it.head.id == contact.head.id);
        if let Err(trouble) = contact.head.ensure_not_replaced() {
            // If this fenced server is the only one left, an operator may reopen it after the journal is gone.
            if is_own && self.core.closing.is_cancelled() {
                primaries::ensure_no_other(&self.core, &server).await?;
                // The new primary may still return, so a failure here must not end the lane's tries.
                self.salvage(&contact).await.ok();
            }
            return Err(trouble);
        }
        let token_base = contact.head.token_base;
        if let Err(trouble) = self.arrive(&contact.server, Some(&contact)).await {
            // If the gateway has left this server in a failover, and the ledger there is stopped, an operator
            // may be about to reopen it with `accept-loss`. So the lane first writes back the keys that this
            // old primary lacks.
            if matches!(trouble, Trouble::OldServer) && is_own && contact.head.stopped.is_some() {
                self.salvage(&contact).await?;
            }
            return Err(trouble);
        }
        // An accepted loss is handled first. Otherwise a gateway that connects after the acceptance would
        // stop the ledger again.
        if self.is_accepted(&contact.head) {
            // Other gateways may already store their late responses. Those come after the head's version.
            if let Some(head) = self.connection.read(&[HEAD]).await?.pop().flatten() {
                self.core.time.observe(token_base, head.version);
            }
            if self.has_lost_more(&contact).await? {
                self.lose(LOST_SINCE_ACCEPTANCE, token_base);
            } else {
                self.salvage(&contact).await?;
                self.forget();
            }
        } else if self.trusted.as_ref().is_some_and(|it| it.head.id != contact.head.id) {
            self.lose("another ledger has replaced it", token_base);
        } else {
            self.summon(&contact).await?;
            let verdict = match self.witness.check([own, previous], false)? {
                Verdict::Lost => self.repair(&contact).await?,
                verdict @ (Verdict::Whole | Verdict::Ended) => verdict,
            };
            match verdict {
                Verdict::Whole | Verdict::Lost => {}
                Verdict::Ended => {
                    if !self.core.closed.is_cancelled() {
                        tracing::warn!(slot = self.slot, "session ended by another gateway");
                    }
                    self.lane().revoke();
                    self.trusted = self.trusted.as_deref().cloned().map(Arc::new);
                }
            }
        }
        self.core.history.raise(token_base);
        self.trust(contact).await.inspect_err(|_| self.lane().revoke())
    }

    /// During a roll call, inserts placeholder rows for the recent sessions that this gateway knows and the
    /// server lacks, so that the roll call waits for those sessions too. Does nothing if the ledger is
    /// stopped, or if this gateway has no write-back, as with `write_back: off` or etcd.
    ///
    /// Write-back needs this, or a gateway would repair its own loss and go on without another's keys.
    /// Without write-back, the gateway's own lost heartbeats stop the ledger.
    async fn summon(&mut self, contact: &Contact) -> Result<(), Trouble> {
        let (core, is_open) =
            (&self.core, !contact.is_verified() && contact.head.stopped.is_none());
        if is_open && core.settings.options.write_back > 0 && self.summoned_at != contact.server {
            core.known_sessions.summon((&mut self.connection, contact), core.time.latest()).await?;
            self.summoned_at.clone_from(&contact.server);
        }
        Ok(())
    }

    /// Writes back what the server has lost, and checks the rows again. If a write-back can't repair the
    /// loss, this method only records the loss, and `trust` then stops the ledger. Once the ledger is
    /// stopped, a later call writes back what the journal has.
    async fn repair(&mut self, contact: &Contact) -> Result<Verdict, Trouble> {
        // After a write-back, the first batch of a new session can be applied although its reply is lost. The
        // row of the previous session then still looks too old, but nothing is missing.
        let Some(gap) = self.gap().await? else { return self.check_restored(contact).await };
        let is_stopped = contact.head.stopped.is_some();
        if let Some(obstacle) = self.obstacle(contact, &gap).or(is_stopped.then_some("")) {
            let (from, to) = (gap.from.to_rfc3339(), gap.to.to_rfc3339());
            let keys = gap
                .beyond
                .filter(|keys| *keys > 0)
                .map(|keys| format!(", with up to {keys} keys in this session alone"));
            let keys = keys.unwrap_or_default();
            self.lose(
                &format!("the store has lost writes from {from} to {to} in a failover or a restore{keys}{obstacle}"),
                0,
            );
            if is_stopped {
                self.salvage(contact).await?;
            }
            return Ok(Verdict::Lost);
        }
        debug_assert!(gap.beyond.is_none(), "a lane goes on after a loss that its journal lacks");
        self.write_back(contact, &gap).await?;
        self.restored_at.clone_from(&contact.server);
        self.check_restored(contact).await
    }

    /// Takes the rows of the lane's sessions as they are, because the server has all of the lane's keys.
    async fn check_restored(&mut self, contact: &Contact) -> Result<Verdict, Trouble> {
        let [own, previous] = self.witness.names();
        let Snapshot { server, values: [head, own, previous] } =
            self.connection.snapshot([HEAD, own, previous]).await?;
        if Contact::new(server, head)? != *contact {
            return Err(Trouble::RollCall);
        }
        self.witness.check([own, previous], true)
    }

    /// Fails if the gateway has moved on from the contact's server, or knows of a loss that the contact's
    /// head has not accepted. Another lane may have found that out since this lane's last check.
    pub(super) fn ensure_current(&self, contact: &Contact) -> Result<(), Trouble> {
        if self.core.history.has_left(&contact.server) {
            return Err(Trouble::RollCall);
        }
        let loss = self.core.history.loss(contact.head.token_base);
        loss.map_or(Ok(()), |(_, reason)| Err(Trouble::Stopped(reason)))
    }

    /// Decodes the head. Fails if the ledger is not the one that the setting `ledger.id` names, so that the
    /// lane writes nothing to a wrong ledger.
    fn identify(&self, server: String, head: Option<Bytes>) -> Result<Contact, Trouble> {
        let contact = Contact::new(server, head)?;
        self.core.settings.key_rules.id.check(Some(contact.head.id))?;
        Ok(contact)
    }

    /// Whether an operator has accepted a loss since the lane last trusted a head. Accepting a loss raises
    /// the token base to at least the current Unix time in microseconds. If `head` belongs to another ledger,
    /// a higher base proves nothing, because it can come from an acceptance long ago. In that case the base,
    /// read as a time, must also be later than the lane's last acknowledged batch.
    fn is_accepted(&self, head: &Head) -> bool {
        let Some(trusted) = &self.trusted else { return false };
        let clock = &self.core.settings.clock;
        let written_at = self.witness.age(clock.boot()).map(|age| clock.wall().before(age));
        let is_later = written_at.is_none_or(|at| at.as_millis() < head.token_base / 1000);
        trusted.head.token_base < head.token_base && (trusted.head.id == head.id || is_later)
    }

    async fn arrive(&mut self, server: &str, contact: Option<&Contact>) -> Result<(), Trouble> {
        if self.core.history.is_at(server) {
            return Ok(());
        }
        let status = self.connection.status().await?;
        if status.server != server {
            return Err(Trouble::RollCall);
        }
        primaries::arrive(&self.core, status, contact).await
    }

    async fn trust(&mut self, contact: Contact) -> Result<Arc<Contact>, Trouble> {
        let (head, id) = (&contact.head, &self.core.settings.key_rules.id);
        if let Some(reason) = &head.stopped {
            // The gateway remembers the stop, so that it can stop the ledger again if a restore brings back a
            // head without the stop.
            self.core.history.lose(head.token_base, reason.clone());
        }
        let loss = self.core.history.loss(head.token_base);
        telemetry::ledger_stopped(loss.is_some());
        if let Some((token_base, reason)) = loss {
            if head.stopped.is_none() || head.token_base < token_base {
                // The stopped head gets the token base at which the gateway recorded the loss. Accepting the
                // loss raises the base from the head's value, and the gateway only resumes at a base above
                // the recorded one.
                let stopped = Head { stopped: Some(reason.clone()), token_base, ..head.clone() };
                self.connection.write_head(&contact, &stopped).await?;
            }
            return Err(Trouble::Stopped(reason));
        }
        self.has_seen_move = head.standing().ensure_open().is_err();
        head.ensure_open()?;
        id.set_opened(head.id);
        telemetry::ledger_created(head.created_at);
        if let Some(same) = self.trusted.clone().filter(|it| **it == contact) {
            return Ok(same);
        }
        if self.trusted.as_ref().is_none_or(|it| it.head.token_base != head.token_base) {
            self.lane().begin_epoch();
        }
        self.rules = None;
        Ok(Arc::clone(self.trusted.insert(Arc::new(contact))))
    }

    async fn unreadable(&mut self, error: StoreError) -> Trouble {
        if error == StoreError::NoSchema
            && primaries::ensure_no_other(&self.core, "").await.is_err()
        {
            self.connection.leave();
            return Trouble::NoSession;
        }
        match &error {
            StoreError::Damaged(reason) => self.lose(reason, 0),
            StoreError::NoSchema => self.lose_all("its table is gone"),
            StoreError::Unavailable(_) | StoreError::Unusable(_) | StoreError::Full => {
                return error.into();
            }
        }
        self.salvaged = None;
        match (self.loss(), error) {
            (Some((_, reason)), _) => Trouble::Stopped(reason),
            (None, StoreError::NoSchema) => self.no_ledger(),
            (None, error) => error.into(),
        }
    }

    /// Handles a server that has no head. If the lane has written to a ledger before, that ledger is lost.
    /// The lane then writes a head that is marked as stopped, so that `serve --init` can't create an empty
    /// ledger in its place.
    async fn without_head(&mut self, server: &str) -> Trouble {
        self.lose_all("the store is empty");
        let (Some((token_base, reason)), Some(trusted)) = (self.loss(), &self.trusted) else {
            // If the server's settings are unsafe, that is the error to report, because `--init` would create
            // nothing there.
            let status = self.connection.status().await.unwrap_or_default();
            return Trouble::unless_safe(&status).err().unwrap_or_else(|| self.no_ledger());
        };
        let stopped = Head { stopped: Some(reason.clone()), token_base, ..trusted.head.clone() };
        if let Err(error) = self.connection.create_head(server, &stopped).await {
            return error.into();
        }
        Trouble::Stopped(reason)
    }

    fn no_ledger(&self) -> Trouble {
        self.core
            .settings
            .key_rules
            .id
            .check(None)
            .map_or_else(Trouble::from, |()| Trouble::NoLedger)
    }

    fn loss(&self) -> Option<(u64, String)> {
        self.core.history.loss(self.trusted.as_ref()?.head.token_base)
    }

    /// Records a loss because the connected server has no ledger. If the ledger was on another server,
    /// `reason` is replaced by a text that names both servers.
    fn lose_all(&mut self, reason: &str) {
        let own = self.core.seen().status.clone();
        let own = own.map(|(own, _)| server_name(&own.address, own.shared_address));
        let reason = match self.connection.primary().zip(own) {
            Some((empty, own)) if empty != own => format!(
                "{empty} is an empty primary, and no replica of {own}, which had the ledger (stop \
                 {empty}, and bring {own} back)"
            ),
            Some(_) | None => reason.to_owned(),
        };
        self.lose(&reason, 0);
    }

    /// Records a loss and aborts all calls of the gateway, unless the store has never acknowledged a write of
    /// this lane. The gateway stays stopped until it sees a token base above both the lane's own and
    /// `other_base`, which shows that the loss was accepted.
    fn lose(&mut self, reason: &str, other_base: u64) {
        let Some(trusted) = self.trusted.as_ref().filter(|_| self.witness.has_writes()) else {
            return self.forget();
        };
        let (core, token_base) = (&self.core, trusted.head.token_base.max(other_base));
        let reason = format!("{} found that {reason}", core.settings.gateway);
        // Accepting a loss raises the token base. If another lane has seen a higher base, this lane is only
        // late to notice a loss that is accepted, and must not stop the gateway again.
        if core.history.lose(token_base, reason) && token_base >= core.history.token_base() {
            telemetry::ledger_stopped(true);
            core.lanes.iter().for_each(Lane::revoke);
            core.wake_sessions();
        }
    }

    /// Revokes the lease, and forgets the lane's session and the trusted head. The next batch opens a new
    /// session.
    fn forget(&mut self) {
        self.lane().revoke();
        self.witness.forget();
        (self.trusted, self.salvaged) = (None, None);
    }
}
