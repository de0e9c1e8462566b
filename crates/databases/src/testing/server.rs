//! One server in memory: its rows, and how it applies batches.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use oncegate_core::domain::random_id;

use crate::store::{
    Applied, Batch, ChangeResult, Expect, MAX_GROWN_CHANGES, Range, Row, Scan, Status, StoreError,
};

/// A clone is a backup, or a standby that gets no more writes.
#[derive(Clone, Debug, Default)]
pub(crate) struct Server {
    pub(crate) status: Status,
    pub(crate) rows: BTreeMap<Bytes, Row>,
    pub(crate) version: u64,
    #[cfg(test)]
    pub(crate) is_down: bool,
    /// Accepts connections, but no login.
    #[cfg(test)]
    pub(crate) hangs: bool,
    pub(crate) is_full: bool,
    /// The names in batches that have passed their checks, and have not committed yet.
    pub(crate) locked: BTreeSet<Bytes>,
    /// The version for the rows of the next batch, if that batch has drawn it at its check.
    pub(crate) drawn: Option<u64>,
}

// === impl Server ===

impl Server {
    pub(crate) fn restart(&mut self) {
        self.status.server = random_id().to_string();
        self.status.promoted_from = None;
        "1".clone_into(&mut self.status.release);
        self.status.size = 1;
        self.status.max_changes = MAX_GROWN_CHANGES;
    }

    #[cfg(test)]
    pub(crate) fn promote(&mut self) {
        self.restart();
        self.status.promoted_from = self.status.lineage.take();
        self.status.lineage = Some(self.status.server.clone());
    }

    /// The reply to a batch whose server or guards are not as it expects.
    pub(crate) fn refusal(&self, batch: &Batch) -> Option<Applied> {
        let value = |name| self.rows.get(name).map(|row| row.value.clone());
        let guards: Vec<_> = batch.guards.iter().map(|(name, _)| value(name)).collect();
        // A batch locks only the rows that it changes, so the lock of another guard doesn't stop it.
        let is_blocked = |name: &Bytes| {
            self.locked.contains(name) && batch.changes.iter().any(|change| change.name == name)
        };
        let is_refused = batch.server != self.status.server
            || !guards.iter().eq(batch.guards.iter().map(|it| &it.1))
            || batch.guards.iter().any(|(name, _)| is_blocked(name));
        is_refused.then(|| Applied::Refused { server: self.status.server.clone(), guards })
    }

    pub(crate) fn apply(&mut self, batch: &Batch, is_busy: bool) -> Result<Applied, StoreError> {
        let names: BTreeSet<_> = batch.changes.iter().map(|change| &change.name).collect();
        assert_eq!(names.len(), batch.changes.len(), "a batch has a name twice");
        let drawn = self.drawn.take();
        if let Some(refusal) = self.refusal(batch) {
            return Ok(refusal);
        }
        if self.is_full && batch.has_new_keys {
            return Err(StoreError::Full);
        }
        self.version += 1;
        let outcomes = batch.changes.iter().map(|change| {
            let row = self.rows.get(&change.name);
            match change.expect {
                _ if is_busy && change.name.starts_with(b"k") => return ChangeResult::Busy,
                _ if self.locked.contains(&change.name) => return ChangeResult::Busy,
                Expect::Any { rank } => assert!(row.is_none_or(|row| row.rank == rank)),
                expect if expect == Expect::of(row) => {}
                Expect::Version { version, .. } if row.is_some_and(|it| it.version == version) => {
                    panic!("the change names the wrong rank: {change:?}")
                }
                Expect::Absent | Expect::Version { .. } | Expect::Nothing => {
                    return ChangeResult::Found(row.cloned());
                }
            }
            let (name, version) = (change.name.clone(), drawn.unwrap_or(self.version));
            match change.put.clone() {
                Some((rank, value)) => self.rows.insert(name, Row { version, rank, value }),
                None => self.rows.remove(&name),
            };
            ChangeResult::Done(version)
        });
        Ok(Applied::Yes(outcomes.collect()))
    }

    pub(crate) fn scan(&self, scan: &Scan) -> Vec<(Bytes, Row)> {
        let mut rows: Vec<_> = self.rows.iter().collect();
        match &scan.range {
            Range::Names { from, to } => rows.retain(|(name, _)| (from..to).contains(name)),
            Range::Ranks { from, to, descending } => {
                let ranks = (from.0, &from.1)..(to.0, &to.1);
                rows.retain(|(name, row)| ranks.contains(&(row.rank, *name)));
                rows.sort_by_key(|(_, row)| row.rank);
                if *descending {
                    rows.reverse();
                }
            }
        }
        rows.into_iter().take(scan.limit).map(|(name, row)| (name.clone(), row.clone())).collect()
    }
}
