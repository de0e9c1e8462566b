//! Looks for an existing key under a request's inactive id. No new key is created under that id.
//!
//! While a scope or `key_secret` changes, a request has two key ids. New keys are only created under the
//! *active* one.

use std::sync::Arc;

use oncegate_core::telemetry::ensemble::Operation;
use oncegate_ledger::{codec::Stored, lifecycle::begin::replay};

use super::{BeginRequest, Step, again};
use crate::{
    attempt::{lock::Lock, stored::Found},
    records,
    session::{Session, client::Op, request_error::ServerError},
};

// === impl BeginRequest ===

impl BeginRequest<'_> {
    /// Asks ZooKeeper, then reads the node `moved`, then asks the record store. In this order, a record is
    /// found even if it moves from ZooKeeper to the store meanwhile.
    pub(super) async fn look_inactive(&mut self, session: &Arc<Session>) -> Step {
        if let Some(step) = self.read_record(session).await {
            return step;
        }
        let Some(store) = &self.core.records else { return Step::Absent };
        match store.look_again(session, self.wanted(), self.patience).await {
            Ok(records::Found::Absent { .. }) => Step::Absent,
            Ok(records::Found::Completed(record)) => Step::Done(Ok(replay(self.request, *record))),
            Err(error) => Step::Done(Err(error)),
        }
    }

    /// Deletes the `expired` record. Call it only with the lock. The request always starts again, because a
    /// record that is gone may have moved to the record store.
    pub(super) async fn clear(&self, lock: &Lock, expired: Option<&Found>) -> Step {
        let Some(expired) = expired else { return Step::Again };
        let mut ops = vec![
            Op::Check { path: lock.path.clone() },
            Op::Delete { path: self.paths.record.clone(), version: Some(expired.version) },
        ];
        match records::departure(self.core, lock.session()).await {
            Ok(departure) => ops.extend(departure),
            Err(error) => return Step::Done(Err(error)),
        }
        if let Err(error) = lock.session().transact(Operation::MultiExpire, ops).await {
            return again(&error);
        }
        if let Stored::Intent { .. } = expired.stored {
            self.core.tidy_hint(self.request.key);
        }
        Step::Again
    }

    /// Replaces the stored key rules with `text`, which keeps the inactive ids in use for longer. The request
    /// then reads the rules again, also if another gateway has changed them first.
    pub(super) async fn prolong(&self, session: &Session, text: &[u8]) -> Step {
        match session.client.replace(self.core.layout.root(), text, self.root.version).await {
            Err(error) if !error.is_refused_with(&ServerError::BadVersion) => again(&error),
            Ok(()) | Err(_) => Step::RulesChanged,
        }
    }
}
