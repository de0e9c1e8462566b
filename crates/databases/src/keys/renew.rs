//! Gives a response or an unknown outcome a new stamp, if the store has acknowledged it late.
//! Confirms the stamp of a response to a request without a key.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use oncegate_core::domain::{KeyId, Record};
use oncegate_ledger::lifecycle::late::{self, Term};

use crate::{
    core::Core,
    session::lane::{Reply, Terms},
    store::{
        Change, Expect, Row, rows,
        value::{self, Value},
    },
};

/// A try only fails with a batch, and waits for the store as long as it takes.
const MAX_TRIES: usize = 8;

/// Call this when the key has the `written` value. Changes nothing once it has another. A response is
/// kept for `at_least` this long.
pub(crate) fn if_late(
    core: &Arc<Core>,
    key: KeyId,
    term: Option<Term>,
    written: &Bytes,
    at_least: Duration,
) {
    if term.is_some_and(|term| term.needs_renewal(core.time.latest(), at_least)) {
        drop(core.spawn(renew(Arc::clone(core), key, written.clone(), at_least)));
    }
}

/// Call this when the key has `row` in `epoch`, with this `record`. Costs one change, which the caller doesn't
/// wait for. It goes by version, so it changes nothing that was written since.
pub(crate) fn confirm(
    core: &Arc<Core>,
    key: KeyId,
    mut record: Record,
    (row, epoch): (Row, u64),
    at_least: Duration,
) {
    let term = Term::of_record(&record);
    late::confirm(&mut record, core.time.latest(), at_least);
    let put = Some(value::of_confirmed(&core.settings, &key, &record));
    let change = Change { name: rows::key_name(&key), expect: Expect::of(Some(&row)), put };
    let task = Arc::clone(core);
    drop(core.spawn(async move {
        for _ in 0..MAX_TRIES {
            match task.lanes[task.slot(&key)].send(change.clone(), Terms::Epoch(epoch)).await {
                Reply::Done(_) => return,
                Reply::InDoubt | Reply::Full => {}
                Reply::Found(_) | Reply::Void => break,
            }
        }
        // After a write-back, the same value can have another version.
        if_late(&task, key, term, &row.value, at_least);
    }));
}

async fn renew(core: Arc<Core>, key: KeyId, written: Bytes, at_least: Duration) -> Option<()> {
    let (lane, name) = (&core.lanes[core.slot(&key)], rows::key_name(&key));
    for _ in 0..MAX_TRIES {
        let terms = Terms::Epoch(lane.epoch());
        let row = lane.read(Change::read(name.clone()), &terms).await?;
        let row = row.filter(|row| row.value == written)?;
        let mut value = Value::decode(&core.settings, &key, &row).ok()?;
        late::renew(&mut value.stored, core.time.latest(), at_least);
        let (expect, put) = (Expect::of(Some(&row)), Some(value.encode(&core.settings, &key)));
        match lane.send(Change { name: name.clone(), expect, put }, terms).await {
            Reply::Done(_) => return Some(()),
            Reply::Found(_) | Reply::Void | Reply::InDoubt | Reply::Full => {}
        }
    }
    None
}
