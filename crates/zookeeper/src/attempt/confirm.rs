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
    /// Releases the lock in the background, and confirms the response if it is known to be stored. Call this
    /// after `store` has run with `keeps_lock`, also if it has failed. `ended` is `None` after such an error.
    ///
    /// Only `Ended::Completed` is confirmed. The transaction that writes the response a second time also
    /// deletes our lock node, so it fails if that node is gone and another attempt may have the key. If it
    /// fails, or after any other end, the first write may still have been applied, so `renew::if_late` renews
    /// it if necessary. Both ways extend the response's retention to `at_least` if it is shorter.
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
