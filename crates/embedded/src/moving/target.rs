//! Writes the items of an export into an importing file.

use std::{collections::BTreeMap, future::ready, mem};

use oncegate_core::{
    BoxError,
    domain::{Clock, FencingToken},
};
use oncegate_ledger::{
    BoxFuture, Counts, Day,
    codec::{Codec, Stored, encode_note},
    transfer::{Item, Key, Opening, Target},
};

use super::file::LedgerFile;
use crate::{
    Settings,
    store::{Change, Kind, Mark, Place, Store},
    watch::{key_of, record_of_counts},
};

pub(super) struct Import {
    file: LedgerFile,
    codec: Codec,
    clock: Clock,
    /// Numbers the places, because keys from other ledgers can have equal tokens.
    mark: Mark,
    /// By the name of the gateway. One record has all counts of a day, so they are written last.
    counts: BTreeMap<Day, BTreeMap<String, Counts>>,
}

// === impl Import ===

impl Import {
    pub(super) fn new(file: LedgerFile, settings: &Settings) -> Self {
        let (codec, clock) = (settings.key_rules.codec().clone(), settings.clock.clone());
        Self { mark: file.store.mark(), file, codec, clock, counts: BTreeMap::new() }
    }

    fn store(&mut self, items: Vec<Item>) -> Result<(), BoxError> {
        let mut changes = Vec::new();
        for item in items {
            match item {
                Item::Key(key) => self.add(&key, &mut changes),
                Item::Counts { day, gateway, counts } => {
                    self.counts.entry(day).or_default().insert(gateway, counts);
                }
            }
        }
        Ok(self.file.store.apply(&mut changes.iter(), self.mark)?)
    }

    fn add(&mut self, key: &Key, changes: &mut Vec<Change>) {
        self.mark.token = FencingToken::new(self.mark.token.get() + 1);
        let place = Place { expires_at: key.expires_at(), token: self.mark.token };
        let (kind, value, note) = match &key.stored {
            Stored::Completed(record) => {
                (Kind::Completed, self.codec.encode_record(&key.id, record), None)
            }
            Stored::Intent { intent, ended_at } => {
                let note = key.note.map(|probed| encode_note(intent.token, probed));
                (Kind::Unknown, self.codec.encode_intent(&key.id, intent, *ended_at), note)
            }
        };
        changes.push(Change::Settle { key: key.id, place, kind, value });
        changes.extend(note.map(|note| Change::Note { place, note }));
    }

    fn end(&mut self, Opening { source, rules, token }: Opening) -> Result<(), BoxError> {
        let records = mem::take(&mut self.counts).into_iter().map(|(day, counts)| {
            let record = record_of_counts(&counts, self.mark.token, self.clock.wall());
            Key::completed(key_of(&day), record).into()
        });
        self.store(records.collect())?;
        self.file.store.ensure_in_place()?;
        Ok(self.file.store.end_import(source, &rules, Mark { token, ..self.mark })?)
    }
}

impl Target for Import {
    fn max_body(&self) -> usize {
        usize::MAX
    }

    fn write(&mut self, items: Vec<Item>) -> BoxFuture<'_, Result<(), BoxError>> {
        Box::pin(ready(self.store(items)))
    }

    fn open(&mut self, opening: Opening) -> BoxFuture<'_, Result<(), BoxError>> {
        Box::pin(ready(self.end(opening)))
    }
}
