//! Commits a batch some time after the check of its guards, as PostgreSQL can.
//!
//! Until the commit, the batch's own rows are locked, and reads show their old values. A guarded row that the
//! batch doesn't change has no lock. So the head can change, and be acknowledged, before the batch commits.
//! The batch draws its version at the check, so higher versions can appear before its own.

use std::time::Duration;

use oncegate_core::simulation::outside;
use tokio::{task::JoinHandle, time::sleep};

use super::{
    commit::Sender,
    pair::{Node, Pair, State},
};
use crate::store::{Applied, Batch, StoreError};

/// The result of a batch, and the version of the server after it. `None` if the server has crashed first.
pub(super) type Committed = Option<(Result<Applied, StoreError>, u64)>;

/// A batch between its check and its commit.
pub(super) struct Open {
    server: usize,
    /// The run of that server.
    run: u64,
    version: u64,
    batch: Batch,
}

/// Checks the batch, and locks its rows. Does nothing if the batch would not go through whole.
pub(super) fn begin(state: &mut State, number: usize, batch: &Batch) -> Option<Open> {
    let Node { server, run, .. } = &mut state.nodes[number];
    let names = || batch.changes.iter().map(|change| change.name.clone());
    if server.refusal(batch).is_some() || names().any(|name| server.locked.contains(&name)) {
        return None;
    }
    server.locked.extend(names());
    server.version += 1;
    Some(Open { server: number, run: *run, version: server.version, batch: batch.clone() })
}

/// Commits the batch after `delay`, even if its sender dies or gives up.
pub(super) fn commit(
    pair: Pair,
    open: Open,
    sender: Sender,
    delay: Duration,
) -> JoinHandle<Committed> {
    let Open { server, run, version, mut batch } = open;
    tokio::spawn(outside(async move {
        sleep(delay).await;
        let mut state = pair.state();
        if state.nodes[server].run != run {
            return None;
        }
        for change in &batch.changes {
            state.nodes[server].server.locked.remove(&change.name);
        }
        // The guards were checked at the beginning, and only then.
        for (name, expected) in &mut batch.guards {
            *expected = state.nodes[server].server.rows.get(name).map(|row| row.value.clone());
        }
        state.nodes[server].server.drawn = Some(version);
        let applied = state.apply((server, sender), &batch, false);
        Some((applied, state.nodes[server].server.version))
    }))
}
