//! Reads all values of a sealed file.

use std::{future::ready, ops::ControlFlow, time::Duration};

use bytes::Bytes;
use oncegate_core::{
    BoxError,
    domain::{FencingToken, KeyId, Timestamp},
};
use oncegate_ledger::{
    BoxFuture, CurrentRules,
    codec::{Stored, decode_note},
    transfer::{Item, Key, Source},
};

use super::file::LedgerFile;
use crate::{
    Settings,
    retention::is_expired,
    store::{Found, Place, Store, Walk},
    time::LedgerTime,
    watch::{COUNTS, counts_in, day_of},
};

pub(super) struct Export {
    file: LedgerFile,
    rules: CurrentRules,
    /// Has certainly passed, even if this machine's clock is ahead.
    past: Timestamp,
    after: Option<Place>,
    /// How many keys of the index were found.
    found: u64,
}

/// A page ends with this many values, or once they have this many bytes.
const MAX_PAGE_VALUES: usize = 256;
const MAX_PAGE_BYTES: usize = 4 << 20;

// === impl Export ===

impl Export {
    pub(super) fn new(file: LedgerFile, settings: &Settings) -> Self {
        let time = LedgerTime::starting(settings.clock.clone(), file.store.remembered());
        let rules = settings.key_rules.clone();
        Self { file, rules, past: time.certain_time(), after: None, found: 0 }
    }

    fn page(&mut self) -> Result<Option<Vec<Item>>, BoxError> {
        let (mut rows, mut bytes) = (Vec::new(), 0);
        self.file.store.walk(
            Walk { after: self.after, kind: None, is_rising: true },
            &mut |row| {
                rows.push((row.key, row.place));
                bytes += row.value.len();
                if rows.len() < MAX_PAGE_VALUES && bytes < MAX_PAGE_BYTES {
                    ControlFlow::Continue(())
                } else {
                    ControlFlow::Break(())
                }
            },
        )?;
        let Some(&(_, last)) = rows.last() else { return Ok(None) };
        self.after = Some(last);
        let mut items = Vec::new();
        for (id, place) in rows {
            // Only the value that a request would find counts.
            if let Found::Settled(indexed, value) = self.file.store.find(&id)?
                && indexed == place
            {
                self.found += 1;
                if !is_expired(&self.rules, &id, place, &value, self.past) {
                    items.extend(self.items(id, place, &value)?);
                }
            }
        }
        Ok(Some(items))
    }

    fn items(&self, id: KeyId, place: Place, value: &Bytes) -> Result<Vec<Item>, BoxError> {
        let stored = self.rules.codec().decode(&id, value);
        let key = match stored.map_err(|error| format!("key {id} is unreadable: {error}"))? {
            Stored::Completed(record) if &*record.origin.route == COUNTS => {
                let Some(day) = day_of(&id, record.completed_at) else { return Ok(Vec::new()) };
                let item = |(gateway, counts)| Item::Counts { day: day.clone(), gateway, counts };
                return Ok(counts_in(&Stored::Completed(record)).into_iter().map(item).collect());
            }
            Stored::Completed(record) => Key::completed(id, record),
            Stored::Intent { mut intent, ended_at } => {
                self.rules.extend_retention_of(&id, &mut intent);
                let note = decode_note(&self.file.store.note(place)?, intent.token);
                let written_at = intent.begun_at;
                Key { note, ..Key::unknown(id, intent, ended_at, written_at, Duration::ZERO) }
            }
        };
        Ok(vec![key.into()])
    }

    fn confirm(&self) -> Result<FencingToken, BoxError> {
        let store = &self.file.store;
        store.ensure_in_place()?;
        match store.indexed()?.saturating_sub(self.found) {
            0 => Ok(store.mark().token),
            missing => Err(format!("the file is damaged: {missing} keys have no value").into()),
        }
    }
}

impl Source for Export {
    fn next(&mut self) -> BoxFuture<'_, Result<Option<Vec<Item>>, BoxError>> {
        Box::pin(ready(self.page()))
    }

    fn finish(&mut self) -> BoxFuture<'_, Result<FencingToken, BoxError>> {
        Box::pin(ready(self.confirm()))
    }
}
