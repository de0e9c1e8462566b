//! Confirms the time stamp of a response to a request without a key, by writing its record a second time.
//!
//! A gateway that started after the first write can't tell whether that write was delayed. Without the
//! confirmation, it would replay the response for longer than its window.

use std::{sync::Arc, time::Duration};

use oncegate_core::{domain::Record, telemetry::ensemble::Operation};
use oncegate_ledger::{
    Ended,
    lifecycle::late::{self, Term},
};

use super::{held::HeldKey, renew};
use crate::session::client::Op;

// === impl HeldKey ===

impl HeldKey {
    /// Writes the response a second time, in the background, and releases the lock. Call this when the
    /// attempt has `ended` and kept its lock. The same transaction deletes our lock node, so it fails if that
    /// node is gone and another attempt may have the key. The response is kept for the duration `at_least`,
    /// or longer.
    pub(super) fn confirm(self, ended: Option<&Ended>, term: Option<Term>, at_least: Duration) {
        let Self { core, key, paths, lock, intent, version, .. } = self;
        let ops = if let Some(Ended::Completed(record)) = ended {
            let mut record = Record::clone(record);
            late::confirm(&mut record, core.time().retention_start(), at_least);
            let data = core.codec.encode_confirmed(&key, &record);
            Some(vec![
                Op::Delete { path: lock.path.clone(), version: None },
                Op::SetData { path: paths.record, data, version: version.wrapping_add(1) },
            ])
        } else {
            None
        };
        let task = Arc::clone(&core);
        core.spawn_end(async move {
            if let Some(ops) = ops
                && lock.session().transact(Operation::MultiCommit, ops).await.is_ok()
            {
                return;
            }
            renew::if_late(&task, key, intent.token, term, at_least);
            lock.leave(&task).await;
        });
    }
}
