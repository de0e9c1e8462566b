//! Reads many keys with hints in a few requests. A read of each key would take four.

use std::{collections::BTreeMap, sync::Arc};

use futures_util::future::join_all;
use oncegate_core::domain::KeyId;
use oncegate_ledger::{
    Entry, KeyState, LedgerError,
    codec::{Stored, decode_note},
};

use crate::{
    attempt::stored::Found,
    bulk::{KeyNodes, Keys},
    core::Core,
    entry::entry_of,
    session::{Session, reads::Read as NodeRead, request_error::RequestError},
};

/// `None` if the key is absent.
pub(crate) type Read = Result<Option<Entry>, LedgerError>;

/// Like [`read`](super::read) for each of the `keys`, in their order.
pub(crate) async fn read(core: &Arc<Core>, session: &Session, keys: &[KeyId]) -> Vec<Read> {
    // After a failure, the reads of single keys wait for a busy server, and say what is wrong.
    let mut clear = read_clear(core, session, keys).await.unwrap_or_default();
    let reads = keys.iter().map(|key| {
        let clear = clear.remove(key);
        async move {
            match clear {
                Some(read) => read,
                None => super::read(core, session, *key).await,
            }
        }
    });
    join_all(reads).await
}

/// Returns the keys that need no further read: those that are unknown and have a hint, and the unreadable ones.
async fn read_clear(
    core: &Core,
    session: &Session,
    keys: &[KeyId],
) -> Result<BTreeMap<KeyId, Read>, RequestError> {
    let reads: Vec<_> = keys.iter().map(|key| NodeRead::Data(core.layout.hint(key))).collect();
    let mut hints = session.client.read_all(&reads).await?.into_iter();
    let mut rounds = Keys::new(&session.client, &core.layout, keys)
        .for_heap(core.settings.key_rules.heap())
        .with_children();
    let mut clear = BTreeMap::new();
    while let Some(round) = rounds.next().await? {
        for (KeyNodes { key, children, record }, hint) in round.into_iter().zip(&mut hints) {
            let (Some(hint), Some(record)) = (hint.into_node(), record) else { continue };
            let is_older_than_hint = record.stat.mzxid < hint.stat.czxid;
            let found = match Found::read(&key, record, core) {
                Ok(found) => found,
                Err(error) => {
                    clear.insert(key, Err(error));
                    continue;
                }
            };
            // An attempt that began after the read of the children would seem to have lost its lock. The hint was
            // read before them.
            let has_ended = matches!(found.stored, Stored::Intent { ended_at: Some(_), .. });
            if (has_ended || is_older_than_hint)
                && let Some(mut entry) = entry_of(key, found, &children.unwrap_or_default())
                && entry.state == KeyState::Unknown
            {
                entry.probed = decode_note(&hint.data, entry.token);
                clear.insert(key, Ok(Some(entry)));
            }
        }
    }
    Ok(clear)
}
