//! A change at one of the servers in memory, and who has sent it.

use bytes::Bytes;
use tokio::time::Instant;

use crate::store::{Batch, Row};

#[derive(Debug)]
pub(super) struct Commit {
    pub(super) number: u64,
    pub(super) at: Instant,
    pub(super) sender: Sender,
    pub(super) version: u64,
    pub(super) rows: Vec<(Bytes, Option<Row>)>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Sender {
    pub(super) process: usize,
    pub(super) connection: u64,
}

/// The session that a batch renews. Such a batch guards and writes its row.
pub(super) fn own_session(batch: &Batch) -> Option<&Bytes> {
    let (name, change) = (&batch.guards.get(1)?.0, batch.changes.last()?);
    let is_renewed = change.put.as_ref().map(|it| &it.1) != batch.guards[1].1.as_ref();
    (*name == change.name && is_renewed).then_some(name)
}
