//! Deletes many keys in three round trips: takes their locks, reads them again, and deletes those
//! that are still expired. It skips each key that is in use.

use std::{sync::Arc, time::Duration};

use oncegate_core::{
    domain::{AttemptId, KeyId},
    telemetry::ensemble::Operation,
};
use oncegate_ledger::{codec::Stored, lifecycle::expiry::GRACE};

use crate::{
    attempt::{lock::SWEEPER, stored::Found},
    bulk::{KeyNodes, Keys},
    core::Core,
    paths,
    records::departure,
    session::{
        Session,
        client::Op,
        op,
        reads::MAX_ROUND_BYTES,
        request_error::{RequestError, ServerError},
    },
};

/// A key to delete, with the size of its record.
pub(super) type Due = (KeyId, u32);

/// Keys whose locks all have the name of one attempt.
struct Batch<'a> {
    core: &'a Arc<Core>,
    session: &'a Session,
    attempt: AttemptId,
    keys: Vec<KeyId>,
}

/// What is deleted of one key: our lock, then the record, then the key's node. The list can end
/// after each of them.
struct Deletion {
    key: KeyId,
    ops: Vec<Op>,
    is_intent: bool,
}

/// The most keys in a batch.
const MAX_KEYS: usize = 1000;

/// How often a batch tries to take its locks, or to change `moved`.
const MAX_TRIES: usize = 16;

/// How often it tries to delete its locks after a failure. Then they are deleted as stray nodes.
const MAX_UNLOCKS: usize = 3;

pub(super) fn grace() -> Duration {
    #[cfg(any(test, feature = "testing"))]
    if let Some(grace) = crate::memory::grace() {
        return grace;
    }
    GRACE
}

pub(super) fn is_due(core: &Core, found: &Found) -> bool {
    found.is_expired_for(grace(), core.time())
}

/// Deletes those `keys` that are due or have no record. Returns their number.
pub(super) async fn expire(
    core: &Arc<Core>,
    session: &Arc<Session>,
    mut keys: &[Due],
) -> Result<u64, RequestError> {
    let mut deleted = 0;
    while let Some((first, _)) = keys.first() {
        // Until this is dropped, the locks don't count as stray nodes.
        let mut guard = session.register(AttemptId::random());
        let (attempt, paths) = (guard.attempt(), core.layout.key(first));
        let each = [paths.lock_prefix(attempt), paths.record, paths.node];
        let bytes = op::size(&each.map(|path| Op::Delete { path, version: None }));
        let wanted = session.client.fitting(bytes).min(readable(keys));
        let (now, later) = keys.split_at(guard.count_locks(wanted));
        let now = now.iter().map(|(key, _)| *key).collect();
        deleted += Batch { core, session, attempt, keys: now }.run().await?;
        keys = later;
    }
    Ok(deleted)
}

/// How many of the first `keys` a batch can read at once. At least one.
fn readable(keys: &[Due]) -> usize {
    let mut sum = 0;
    let fitting = keys.iter().take(MAX_KEYS).take_while(|(_, bytes)| {
        sum += *bytes as usize;
        sum <= MAX_ROUND_BYTES
    });
    fitting.count().max(1)
}

// === impl Batch ===

impl Batch<'_> {
    async fn run(mut self) -> Result<u64, RequestError> {
        let deleted = match self.lock().await {
            Ok(()) => self.finish(true).await,
            Err(error @ RequestError::InDoubt(_)) => Err(error),
            Err(error) => return Err(error),
        };
        if deleted.is_err() {
            for _ in 0..MAX_UNLOCKS {
                // After the barrier, reads show what became of a transaction in doubt.
                if !self.session.barrier().await || self.finish(false).await.is_ok() {
                    break;
                }
            }
        }
        deleted
    }

    /// Joins the queue of each key. Leaves out those for which the servers refuse that.
    async fn lock(&mut self) -> Result<(), RequestError> {
        let mut tries = 0;
        while !self.keys.is_empty() {
            let prefixes =
                self.keys.iter().map(|it| self.core.layout.key(it).lock_prefix(self.attempt));
            let ops = prefixes.map(|prefix| Op::CreateLock { prefix, data: SWEEPER.to_vec() });
            tries += 1;
            match self.session.transact(Operation::MultiExpire, ops.collect()).await {
                Err(RequestError::Refused { index, error })
                    if tries < MAX_TRIES
                        && index < self.keys.len()
                        && (self.keys.len() > 1 || error == ServerError::NoNode) =>
                {
                    self.keys.remove(index);
                }
                reply => return reply.map(drop),
            }
        }
        Ok(())
    }

    /// Deletes our locks. If it `may_expire`, also deletes the keys that are due.
    async fn finish(&self, may_expire: bool) -> Result<u64, RequestError> {
        let mut deletions = Vec::new();
        let mut reads = Keys::new(&self.session.client, &self.core.layout, &self.keys)
            .with_children()
            .without_sample();
        while let Some(keys) = reads.next().await? {
            deletions.extend(keys.into_iter().filter_map(|nodes| self.plan(nodes, may_expire)));
        }
        self.delete(&mut deletions).await?;
        deletions.retain(Deletion::frees_key);
        for deletion in deletions.iter().filter(|it| it.is_intent) {
            self.core.tidy_hint(deletion.key);
        }
        Ok(deletions.len() as u64)
    }

    /// `None` if the key has no lock of ours.
    fn plan(&self, nodes: KeyNodes, may_expire: bool) -> Option<Deletion> {
        let KeyNodes { key, children, record } = nodes;
        let (children, paths) = (children?, self.core.layout.key(&key));
        let own = paths::find_own(&children, self.attempt)?;
        let ops = vec![Op::Delete { path: paths.child(own), version: None }];
        let mut deletion = Deletion { key, ops, is_intent: false };
        if !may_expire || paths::first(&children) != Some(own) {
            return Some(deletion);
        }
        if let Some(node) = record {
            let found = Found::read(&key, node, self.core).ok();
            let Some(found) = found.filter(|it| is_due(self.core, it)) else {
                return Some(deletion);
            };
            deletion.is_intent = matches!(found.stored, Stored::Intent { .. });
            deletion.ops.push(Op::Delete { path: paths.record, version: Some(found.version) });
        }
        // The servers would delete an empty container, too, but only a few thousand per minute.
        if children.len() == deletion.ops.len() {
            deletion.ops.push(Op::Delete { path: paths.node, version: None });
        }
        Some(deletion)
    }

    /// Applies the `deletions` in one transaction. Shortens each that the servers refuse.
    async fn delete(&self, deletions: &mut [Deletion]) -> Result<(), RequestError> {
        let mut tries = 0;
        loop {
            let mut ops: Vec<Op> = deletions.iter().flat_map(|it| it.ops.clone()).collect();
            if ops.is_empty() {
                return Ok(());
            }
            if deletions.iter().any(Deletion::frees_key) {
                let unread = |_| RequestError::NotSent("the node `moved` can't be read");
                ops.extend(departure(self.core, self.session).await.map_err(unread)?);
            }
            let Err(error) = self.session.transact(Operation::MultiExpire, ops).await else {
                return Ok(());
            };
            let RequestError::Refused { index, error: reason } = &error else { return Err(error) };
            match blamed(deletions, *index) {
                // The refusal of a whole request has this index, too.
                Some((_, 0)) if *reason != ServerError::NoNode => return Err(error),
                Some((deletion, own)) => deletion.ops.truncate(own),
                // Records have left since `moved` was read.
                None if tries < MAX_TRIES => tries += 1,
                None => return Err(error),
            }
        }
    }
}

/// The deletion that has the operation `index` of the transaction, and the operation's index in it.
fn blamed(deletions: &mut [Deletion], mut index: usize) -> Option<(&mut Deletion, usize)> {
    for deletion in deletions {
        match index.checked_sub(deletion.ops.len()) {
            Some(rest) => index = rest,
            None => return Some((deletion, index)),
        }
    }
    None
}

// === impl Deletion ===

impl Deletion {
    fn frees_key(&self) -> bool {
        self.ops.len() > 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_has_no_more_records_than_fit_a_round() {
        let keys = |bytes| vec![(KeyId::from_bytes([0; 32]), bytes); 4000];
        assert_eq!([300, 512 << 10, 3 << 20].map(|it| readable(&keys(it))), [MAX_KEYS, 4, 1]);
    }
}
