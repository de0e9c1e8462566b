//! Checks that the store has all of a lane's writes, and stops the ledger if it has not.

use std::sync::Arc;

use bytes::Bytes;

use super::Runner;
use crate::{
    ledger::shared::{
        connection::{Contact, Snapshot},
        lane::Lane,
        rows::{HEAD, Head},
        store::StoreError,
        trouble::Trouble,
        witness::{FORGET_AFTER, Verdict, Witness},
    },
    telemetry,
};

// === impl Runner ===

impl Runner {
    /// Reads the head and the lane's rows. Fails unless the next batch can rely on them.
    pub(super) async fn check(&mut self) -> Result<Arc<Contact>, Trouble> {
        if self.witness.age(self.core.settings.clock.boot()) > Some(FORGET_AFTER) {
            self.forget();
        }
        let [own, previous] = self.witness.names();
        let Snapshot { server, values: [head, own, previous] } =
            match self.connection.snapshot([HEAD, own, previous]).await {
                Ok(snapshot) => snapshot,
                Err(error) => return Err(self.unreadable(error)),
            };
        if head.is_none() {
            self.arrive(&server, 0).await?;
            return Err(self.without_head(&server).await);
        }
        let contact = self.identify(server, head).inspect_err(|_| self.lane().revoke())?;
        let token_base = contact.head.token_base;
        self.arrive(&contact.server, token_base).await?;
        // An accepted loss comes first, or a late gateway would stop the ledger again.
        if self.is_accepted(&contact.head) {
            self.forget();
        } else if self.trusted.as_ref().is_some_and(|it| it.head.id != contact.head.id) {
            self.lose("another ledger has replaced it", token_base);
        } else {
            match self.witness.check([own, previous])? {
                Verdict::Whole => {}
                Verdict::Ended => {
                    tracing::warn!(slot = self.slot, "session ended by another gateway");
                    self.lane().revoke();
                    self.trusted = self.trusted.as_deref().cloned().map(Arc::new);
                }
                Verdict::Lost => self.lose("the store has lost writes", 0),
            }
        }
        self.core.history.raise(token_base);
        let trusted = self.trust(contact).await;
        if trusted.is_err() {
            self.lane().revoke();
        }
        trusted
    }

    /// Fails if another lane has found out that this contact is outdated.
    pub(super) fn ensure_current(&self, contact: &Contact) -> Result<(), Trouble> {
        if self.core.history.has_left(&contact.server) {
            return Err(Trouble::OldServer);
        }
        let loss = self.core.history.loss(contact.head.token_base);
        loss.map_or(Ok(()), |(_, reason)| Err(Trouble::Stopped(reason)))
    }

    /// Leaves a ledger alone that `ledger.id` rules out.
    fn identify(&self, server: String, head: Option<Bytes>) -> Result<Contact, Trouble> {
        let contact = Contact::new(server, head)?;
        self.core.settings.key_rules.id.check(Some(contact.head.id))?;
        Ok(contact)
    }

    /// Whether an operator has accepted a loss since the lane trusted a head. Another ledger can have
    /// a higher base from its own past, so there the base must also be a later time than the last batch.
    fn is_accepted(&self, head: &Head) -> bool {
        let Some(trusted) = &self.trusted else { return false };
        let clock = &self.core.settings.clock;
        let written_at = self.witness.age(clock.boot()).map(|age| clock.wall().before(age));
        let is_later = written_at.is_none_or(|at| at.as_millis() < head.token_base / 1000);
        trusted.head.token_base < head.token_base && (trusted.head.id == head.id || is_later)
    }

    async fn arrive(&mut self, server: &str, token_base: u64) -> Result<(), Trouble> {
        if self.core.history.is_at(server) {
            return Ok(());
        }
        let status = self.connection.status().await?;
        if status.server == server && self.core.history.arrive(server, status.lineage, token_base) {
            return Ok(());
        }
        Err(Trouble::OldServer)
    }

    async fn trust(&mut self, contact: Contact) -> Result<Arc<Contact>, Trouble> {
        let (head, id) = (&contact.head, &self.core.settings.key_rules.id);
        if let Some(reason) = &head.stopped {
            // So the gateway puts the stop back if a restore removes it.
            self.core.history.lose(head.token_base, reason.clone());
        }
        let loss = self.core.history.loss(head.token_base);
        telemetry::ledger_stopped(loss.is_some());
        if let Some((token_base, reason)) = loss {
            if head.stopped.is_none() || head.token_base < token_base {
                // With the gateway's base, so that accepting the loss raises it above that.
                let stopped = Head { stopped: Some(reason.clone()), token_base, ..head.clone() };
                self.connection.write_head(&contact, &stopped).await?;
            }
            return Err(Trouble::Stopped(reason));
        }
        head.ensure_open()?;
        id.set_opened(head.id);
        telemetry::ledger_created(head.created_at);
        if let Some(same) = self.trusted.clone().filter(|it| **it == contact) {
            return Ok(same);
        }
        self.rules = None;
        Ok(Arc::clone(self.trusted.insert(Arc::new(contact))))
    }

    fn unreadable(&mut self, error: StoreError) -> Trouble {
        match &error {
            StoreError::Damaged(reason) => self.lose(reason, 0),
            StoreError::NoSchema => self.lose("its table is gone", 0),
            StoreError::Unavailable(_) | StoreError::Unusable(_) | StoreError::Full => {
                return error.into();
            }
        }
        match (self.loss(), error) {
            (Some((_, reason)), _) => Trouble::Stopped(reason),
            (None, StoreError::NoSchema) => self.no_ledger(),
            (None, error) => error.into(),
        }
    }

    /// Writes a stopped head if the ledger is lost, so that `--init` can't create an empty one.
    async fn without_head(&mut self, server: &str) -> Trouble {
        self.lose("the store is empty", 0);
        let (Some((token_base, reason)), Some(trusted)) = (self.loss(), &self.trusted) else {
            // With these settings, `--init` creates nothing.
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

    /// Aborts all calls of the gateway, unless this lane had nothing to lose. Only a token base above
    /// its own and `other_base` ends that.
    fn lose(&mut self, reason: &str, other_base: u64) {
        let Some(trusted) = self.trusted.as_ref().filter(|_| self.witness.has_writes()) else {
            return self.forget();
        };
        let (core, token_base) = (&self.core, trusted.head.token_base.max(other_base));
        let reason = format!("{} found that {reason}", core.settings.gateway);
        // Another lane can have seen this loss accepted already.
        if core.history.lose(token_base, reason) && token_base >= core.history.token_base() {
            telemetry::ledger_stopped(true);
            core.lanes.iter().for_each(Lane::revoke);
            core.wake_sessions();
        }
    }

    /// Starts again without a session.
    fn forget(&mut self) {
        self.lane().revoke();
        (self.witness, self.trusted) = (Witness::new(), None);
    }
}
