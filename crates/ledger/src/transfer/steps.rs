//! Exports, imports and cancels a move, between any kinds of ledger.
//!
//! Reads and writes of the stream block. So call these outside a runtime's own threads, which keep the
//! sessions alive meanwhile.

use std::{
    io::{self, Read, Write},
    mem,
};

use oncegate_core::{
    BoxError,
    domain::{KeyId, Timestamp},
};
use uuid::Uuid;

use super::{
    item::Item,
    phase::{Phase, Refusal, Standing},
    sides::{Opening, Transfer},
    stream::{Header, Next, Reader, StreamError, Writer},
};
use crate::{CurrentRules, codec::Stored};

/// What has moved so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    /// About how many keys and aliases there are in all.
    pub expected: Option<u64>,
    pub completed: u64,
    pub unknown: u64,
    /// They move like keys, but no list shows them.
    pub aliases: u64,
    /// Completed keys that have lost their bodies.
    pub dropped: u64,
}

/// What an import does with a body that its target can't store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LargeBodies {
    Refuse,
    Drop,
}

/// Why a step of a move failed.
#[derive(Debug, thiserror::Error)]
pub enum MoveError {
    #[error(transparent)]
    Ledger(#[from] BoxError),
    #[error(transparent)]
    Refused(#[from] Refusal),
    #[error(transparent)]
    Stream(#[from] StreamError),
    #[error(
        "the keys of the source were made by other rules: {0}; give the new configuration the \
         `key_secret` and the routes of the old one, and change them after the move"
    )]
    Rules(String),
    #[error(
        "the response of key {key} has {size} bytes, and the target stores at most {max}; with \
         --drop-large-bodies, retries of such keys get 409 not-replayable, and still don't run"
    )]
    LargeBody { key: KeyId, size: usize, max: usize },
}

/// A page for the target ends with this many items, or once its bodies have this many bytes.
const MAX_PAGE_ITEMS: usize = 256;
const MAX_PAGE_BYTES: usize = 4 << 20;

/// Seals `source` for the ledger `target`, and writes all that it has. The `rules` of its gateways
/// stand in if it has stored none.
pub async fn export(
    (source, rules): (&dyn Transfer, &CurrentRules),
    target: Uuid,
    output: impl Write,
    progress: impl Fn(&Tally),
) -> Result<Tally, MoveError> {
    let (mut contents, mut source) = source.seal(target).await?;
    if let Some(own) = rules.get().filter(|_| contents.rules.is_empty()) {
        contents.rules = own.text();
    }
    let mut tally = Tally { expected: contents.keys, ..Tally::default() };
    let mut writer = Writer::start(output, &Header { source: contents, target })?;
    while let Some(items) = source.next().await? {
        for item in &items {
            writer.item(item)?;
            tally.count(item);
        }
        progress(&tally);
    }
    writer.end(source.finish().await?)?;
    Ok(tally)
}

/// Fills `target` from an export, and opens it. Its gateways have the `rules`. Returns `None` if an
/// earlier import has done that.
pub async fn import(
    (target, rules): (&dyn Transfer, &CurrentRules),
    mut input: impl Read,
    large_bodies: LargeBodies,
    now: Timestamp,
    progress: impl Fn(&Tally),
) -> Result<Option<Tally>, MoveError> {
    let (mut reader, Header { source, target: id }) = Reader::start(&mut input)?;
    let standing = target.standing().await?;
    if standing == (Standing { id, phase: Phase::Open { source: Some(source.id) } }) {
        // The export would fail if its reader went away.
        io::copy(&mut input, &mut io::sink()).map_err(StreamError::Read)?;
        return Ok(None);
    }
    standing.ensure_importing(id)?;
    if let Some(own) = rules.get().filter(|_| !source.rules.is_empty()) {
        let agreed = own.replace(&source.rules, now, now);
        agreed.map_err(|conflicts| MoveError::Rules(crate::conflict::joined(&conflicts)))?;
    }
    let mut target = target.import(id).await?;
    let mut tally = Tally { expected: source.keys, ..Tally::default() };
    let (mut page, mut bytes) = (Vec::new(), 0);
    let token = loop {
        let mut item = match reader.next()? {
            Next::Item(item) => item,
            Next::End(token) => break token,
        };
        let is_dropped = fit(&mut item, target.max_body(), large_bodies)?;
        tally.dropped += u64::from(is_dropped && !is_alias(&item));
        tally.count(&item);
        bytes += item.body_size();
        page.push(item);
        if page.len() == MAX_PAGE_ITEMS || bytes >= MAX_PAGE_BYTES {
            target.write(mem::take(&mut page)).await?;
            bytes = 0;
            progress(&tally);
        }
    };
    if !page.is_empty() {
        target.write(page).await?;
    }
    target.open(Opening { source: source.id, rules: source.rules, token }).await?;
    Ok(Some(tally))
}

/// Seals `target` for good, and then opens `source` again. Returns false if that is not sealed.
pub async fn unseal(source: &dyn Transfer, target: &dyn Transfer) -> Result<bool, MoveError> {
    let standing = source.standing().await?;
    let Phase::Sealed { target: id } = standing.phase else {
        standing.ensure_open()?;
        return Ok(false);
    };
    target.abandon(id).await?;
    source.unseal(id).await?;
    Ok(true)
}

/// Returns whether it has dropped a body of more than `max` bytes.
fn fit(item: &mut Item, max: usize, large_bodies: LargeBodies) -> Result<bool, MoveError> {
    let size = item.body_size();
    if size > max
        && let Item::Key(key) = item
        && let Stored::Completed(record) = &mut key.stored
    {
        if large_bodies == LargeBodies::Refuse {
            return Err(MoveError::LargeBody { key: key.id, size, max });
        }
        record.response = record.response.clone().into_tombstone();
        return Ok(true);
    }
    Ok(false)
}

// === impl Tally ===

impl Tally {
    pub fn keys(&self) -> u64 {
        self.completed + self.unknown
    }

    fn count(&mut self, item: &Item) {
        let Item::Key(key) = item else { return };
        match key.stored {
            _ if is_alias(item) => self.aliases += 1,
            Stored::Completed(_) => self.completed += 1,
            Stored::Intent { .. } => self.unknown += 1,
        }
    }
}

fn is_alias(item: &Item) -> bool {
    let Item::Key(key) = item else { return false };
    match &key.stored {
        Stored::Completed(record) => record.origin.is_alias(),
        Stored::Intent { intent, .. } => intent.origin.is_alias(),
    }
}
