//! The stored *key rules*, by which all gateways give a request the same key id.
//!
//! This file reads and replaces them. Each write raises the generation in the head, so a batch that was planned
//! under older rules fails. `follow.rs` keeps them in step with reloads, and switches to new key ids.

pub(crate) mod follow;

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use oncegate_core::domain::jitter;
use oncegate_ledger::{KeyRules, MAX_RULES_BYTES};
use sha2::{Digest, Sha256};
use tokio::time::sleep;

use crate::{
    core::Core,
    store::{
        ChangeResult,
        connection::{Connection, Contact, Snapshot},
        rows::{self, HEAD, Head, RULES},
    },
    time::Time,
    trouble::Trouble,
};

/// Remembers the digest of what a gateway's rules announce.
#[derive(Debug, Default)]
pub(super) struct Wish(Option<(Arc<dyn KeyRules>, Option<u64>)>);

/// How often a write is tried while others change the head.
pub(super) const MAX_TRIES: usize = 50;

/// The longest pause between two tries.
pub(super) const MAX_PAUSE: Duration = Duration::from_millis(20);

/// The text is empty if no rules are stored.
pub(super) async fn read(connection: &mut Connection) -> Result<(Contact, Bytes), Trouble> {
    let Snapshot { server, values: [head, text] } = connection.snapshot([HEAD, RULES]).await?;
    Ok((Contact::new(server, head)?, text.unwrap_or_default()))
}

/// Replaces the rules that belong to this head. Returns whether they were still there.
pub(super) async fn write(
    connection: &mut Connection,
    contact: &Contact,
    text: Vec<u8>,
) -> Result<bool, Trouble> {
    contact.head.ensure_open()?;
    let head = Head { generation: contact.head.generation + 1, ..contact.head.clone() };
    let text = (!text.is_empty()).then(|| text.into());
    let changes = vec![rows::overwrite(RULES, text), rows::overwrite(HEAD, Some(head.encode()))];
    let outcomes = connection.change(contact, changes).await?;
    Ok(matches!(outcomes.as_deref(), Some([ChangeResult::Done(_), ChangeResult::Done(_)])))
}

/// Returns the text that replaces `stored`. Fails if this gateway can't use a ledger with it.
pub(super) fn renewal(
    rules: &dyn KeyRules,
    stored: &[u8],
    time: &Time,
) -> Result<Vec<u8>, Trouble> {
    let text = match stored {
        [] => rules.text(),
        stored => rules.replace(stored, time.earliest(), time.latest()).map_err(Trouble::Keys)?,
    };
    if text.len() > MAX_RULES_BYTES.max(stored.len()) {
        return Err(Trouble::LargeRules(text.len()));
    }
    Ok(text)
}

/// Stores the rules of this gateway at `server`, unless they conflict with the stored ones.
pub(super) async fn agree(
    core: &Core,
    connection: &mut Connection,
    server: &str,
    rules: &dyn KeyRules,
) -> Result<(), Trouble> {
    for _ in 0..MAX_TRIES {
        let (contact, stored) = read(connection).await?;
        if contact.server != server || !contact.is_verified() {
            break;
        }
        let text = renewal(rules, &stored, &core.time)?;
        if text == stored || write(connection, &contact, text.clone()).await? {
            rules.follow(&text, core.time.earliest());
            return Ok(());
        }
        sleep(jitter(MAX_PAUSE)).await;
    }
    Err(Trouble::Contended)
}

// === impl Wish ===

impl Wish {
    /// `None` blocks every switch.
    pub(super) fn of(&mut self, rules: Option<Arc<dyn KeyRules>>) -> Option<u64> {
        let rules = rules?;
        if let Some((known, digest)) = &self.0
            && Arc::ptr_eq(known, &rules)
        {
            return *digest;
        }
        let announcement = Some(rules.announcement()).filter(|it| !it.is_empty());
        let digest = announcement.and_then(|it| Sha256::digest(it).first_chunk().copied());
        self.0.insert((rules, digest.map(u64::from_be_bytes))).1
    }
}
