//! Adds the hints that unknown keys lack. Without its hint, a key is in no list and in no alert.

use std::sync::Arc;

use futures_util::future::join_all;
use oncegate_core::domain::{Intent, KeyId};
use oncegate_ledger::codec::Stored;

use super::{BATCH, FIRST_PAUSE, MAX_PAUSE, create};
use crate::{
    core::Core,
    paths,
    pause::Pauses,
    session::{
        Session,
        reads::{Content, Read},
        request_error::RequestError,
    },
};

// === impl Core ===

impl Core {
    /// Adds a hint in the background. Tries until the error is final, or the ledger closes.
    pub(super) fn hint_later(self: &Arc<Self>, key: KeyId) {
        if !self.pending_hints.insert(key) {
            return;
        }
        let core = Arc::clone(self);
        self.spawn_end(async move {
            let mut pauses = Pauses::new(FIRST_PAUSE, MAX_PAUSE);
            loop {
                // This try can find a hint that is deleted just afterwards. So a later call of `hint_later` must
                // start another task, which replaces this one.
                core.pending_hints.remove(&key);
                let is_over = core.hint(key).await || core.closing.is_cancelled();
                if is_over || !core.pending_hints.insert(key) {
                    return;
                }
                pauses.wait_unless(&core.closing).await;
            }
        });
    }
}

/// Adds the missing hints of `keys`, which were unknown a moment ago. Returns the intents of the keys that got
/// one, without aliases.
///
/// This never fails, because the caller's work must go on. A sweep may be what makes room for the hints.
pub(crate) async fn add(core: &Arc<Core>, session: &Session, keys: &[KeyId]) -> Vec<Intent> {
    let mut added = Vec::new();
    for batch in keys.chunks(BATCH) {
        let missing = without_hint(core, session, batch).await;
        let finds = missing.iter().map(|key| find(core, session, *key));
        for (key, found) in missing.iter().zip(join_all(finds).await) {
            match found {
                Ok(intent) => added.extend(intent.filter(|it| !it.origin.is_alias())),
                Err(error) if error.is_final() => {}
                Err(_) => core.hint_later(*key),
            }
        }
    }
    added
}

/// Reads the hints in one round trip. If that fails, each may be missing.
async fn without_hint(core: &Core, session: &Session, keys: &[KeyId]) -> Vec<KeyId> {
    let reads: Vec<_> = keys.iter().map(|key| Read::Data(core.layout.hint(key))).collect();
    let Ok(hints) = session.client.read_all(&reads).await else { return keys.to_vec() };
    let missing = keys.iter().zip(hints).filter(|(_, hint)| matches!(hint, Content::Missing));
    missing.map(|(key, _)| *key).collect()
}

/// Adds a hint if the key is unknown and has none. Returns the key's intent then.
pub(crate) async fn find(
    core: &Core,
    session: &Session,
    key: KeyId,
) -> Result<Option<Intent>, RequestError> {
    let paths = core.layout.key(&key);
    let Some(node) = session.client.get(&paths.record).await? else { return Ok(None) };
    let Ok(Stored::Intent { intent, ended_at }) = core.codec.decode(&key, &node.data.into()) else {
        return Ok(None);
    };
    if ended_at.is_none() {
        let children = session.client.children(&paths.node).await?.unwrap_or_default();
        if paths::find_own(&children, intent.attempt_id).is_some() {
            return Ok(None);
        }
        // An attempt that has ended since the first read added the hint itself, if it needs one.
        let again = session.client.get(&paths.record).await?;
        if again.is_none_or(|again| again.stat.mzxid != node.stat.mzxid) {
            return Ok(None);
        }
    }
    Ok(create(core, session, key, b"").await?.then_some(intent))
}
