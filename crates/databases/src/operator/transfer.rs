//! A shared ledger as the source or the target of a move.

use bytes::Bytes;
use oncegate_core::{
    BoxError,
    domain::{FencingToken, jitter, random_id},
};
use oncegate_ledger::{
    BoxFuture, Counts, KEPT,
    codec::{Stored, decode_note, encode_note},
    transfer::{
        Contents, Item, Key, Opening, Phase, Refusal, Sealed, Source, Standing, Target, Transfer,
    },
};
use tokio::time::sleep;
use uuid::Uuid;

use super::{
    admin::Admin,
    patience::{Patience, new_server, next_page},
};
use crate::{
    rules::{self, MAX_PAUSE},
    settings::{MAX_STORED_BODY, Settings},
    store::{
        Applied, Change, ChangeResult, Expect, MAX_BATCH_BYTES, MAX_CHANGES, Row,
        connection::{Contact, Pages},
        rows::{self, COUNTS, HEAD, Head, Holder, IMPORTER, KEYS, NOTES, RULES},
        value::{self, Value},
    },
    trouble::Trouble,
};

/// Reads a sealed ledger, all from one server.
struct Exporter {
    admin: Admin,
    contact: Contact,
    keys: Pages,
    counts: Pages,
}

/// Writes to one server. Like a session, it guards and changes a row of its own in each batch.
struct Importer {
    admin: Admin,
    contact: Contact,
    /// `None` before its first batch.
    row: Option<Bytes>,
}

/// How often a batch is sent while other transactions have its rows.
const MAX_TRIES: usize = 1000;

impl Transfer for Settings {
    fn standing(&self) -> BoxFuture<'_, Result<Standing, BoxError>> {
        Box::pin(async {
            match Admin::new(self).contact().await {
                Err(Trouble::NoLedger) => Err(Refusal::NoLedger.into()),
                found => Ok(found?.head.standing()),
            }
        })
    }

    fn seal(&self, target: Uuid) -> BoxFuture<'_, Result<Sealed, BoxError>> {
        Box::pin(async move {
            let mut admin = Admin::new(self);
            let seal = |head: &Head| {
                head.ensure_whole()?;
                Ok(Head { phase: head.standing().sealed_for(target)?, ..head.clone() })
            };
            let (contact, _) = admin.change_head(seal).await?;
            if !contact.is_verified() {
                // A gateway whose writes this server lacks has time to stop the ledger.
                sleep(self.roll_call).await;
            }
            admin.end_sessions(&contact, false).await?;
            let (_, rules) = rules::read(&mut admin.connection).await?;
            let contents = Contents { id: contact.head.id, rules: rules.into(), keys: None };
            let (keys, counts) = (Pages::new(rows::all(KEYS)), Pages::new(rows::all(COUNTS)));
            Ok((contents, Box::new(Exporter { admin, contact, keys, counts }) as _))
        })
    }

    fn import(&self, id: Uuid) -> BoxFuture<'_, Result<Box<dyn Target>, BoxError>> {
        Box::pin(async move {
            let mut admin = Admin::new(self);
            let contact = admin.contact().await?;
            contact.head.standing().ensure_importing(id)?;
            contact.head.ensure_whole()?;
            admin.safe_status().await?;
            let mut importer = Importer { admin, contact, row: None };
            importer.apply(Vec::new()).await?;
            for kind in [KEYS, NOTES, COUNTS] {
                let mut pages = Pages::of_names(rows::all(kind));
                while let Some(page) =
                    next_page(&mut importer.admin.connection, &importer.contact, &mut pages).await?
                {
                    let deletes = page.into_iter().map(|(name, row)| Change {
                        name,
                        expect: Expect::of(Some(&row)),
                        put: None,
                    });
                    importer.apply_all(deletes.collect()).await?;
                }
            }
            Ok(Box::new(importer) as _)
        })
    }

    fn abandon(&self, id: Uuid) -> BoxFuture<'_, Result<(), BoxError>> {
        Box::pin(change_phase(self, move |standing| standing.abandoned(id)))
    }

    fn unseal(&self, target: Uuid) -> BoxFuture<'_, Result<(), BoxError>> {
        Box::pin(change_phase(self, move |standing| standing.unsealed(target)))
    }
}

async fn change_phase(
    settings: &Settings,
    change: impl Fn(Standing) -> Result<Phase, Refusal>,
) -> Result<(), BoxError> {
    let change = |head: &Head| {
        // A target that is stopped has been open, and has lost that.
        head.ensure_whole()?;
        Ok(Head { phase: change(head.standing())?, ..head.clone() })
    };
    Admin::new(settings).change_head(change).await?;
    Ok(())
}

/// Whether a change was not applied only because its row already is as the change wants it.
fn is_in_place(change: &Change, found: Option<&Row>) -> bool {
    found.map(|row| &row.value) == change.put.as_ref().map(|(_, value)| value)
}

// === impl Exporter ===

impl Exporter {
    async fn items(&mut self, page: Vec<(Bytes, Row)>) -> Result<Vec<Item>, BoxError> {
        let (settings, mut keys) = (&self.admin.settings, Vec::new());
        for (name, row) in page.into_iter().filter(|(_, row)| !value::is_marker(row)) {
            let id = rows::key_of(&name).ok_or(Trouble::Corrupt("list of keys"))?;
            let value =
                Value::decode(settings, &id, &row).map_err(|error| format!("key {id}: {error}"))?;
            keys.push(match value.stored {
                Stored::Completed(record) => Key::completed(id, record),
                Stored::Intent { intent, ended_at } => {
                    let (begun_at, timeout) = (intent.begun_at, settings.options.session_timeout);
                    Key::unknown(id, intent, ended_at, begun_at, timeout)
                }
            });
        }
        let mut unknown: Vec<_> =
            keys.iter_mut().filter(|key| token_of_unknown(key).is_some()).collect();
        let names: Vec<_> = unknown.iter().map(|key| rows::note_name(&key.id)).collect();
        let (connection, mut patience) = (&mut self.admin.connection, Patience::default());
        let notes = loop {
            match connection.read(&names).await {
                Ok(notes) => break notes,
                Err(error) => patience.reconnect(connection, &self.contact, error).await?,
            }
        };
        for (key, note) in unknown.iter_mut().zip(notes) {
            key.note = note
                .zip(token_of_unknown(key))
                .and_then(|(it, token)| decode_note(&it.value, token));
        }
        Ok(keys.into_iter().map(Item::from).collect())
    }
}

fn token_of_unknown(key: &Key) -> Option<FencingToken> {
    match &key.stored {
        Stored::Intent { intent, .. } => Some(intent.token),
        Stored::Completed(_) => None,
    }
}

impl Source for Exporter {
    fn next(&mut self) -> BoxFuture<'_, Result<Option<Vec<Item>>, BoxError>> {
        Box::pin(async {
            let connection = &mut self.admin.connection;
            if let Some(page) = next_page(connection, &self.contact, &mut self.keys).await? {
                return self.items(page).await.map(Some);
            }
            let Some(page) = next_page(connection, &self.contact, &mut self.counts).await? else {
                return Ok(None);
            };
            let counts = page.iter().filter_map(|(name, row)| {
                let (day, gateway) = rows::counted_by(name)?;
                Some(Item::Counts {
                    day,
                    gateway: gateway.to_owned(),
                    counts: Counts::read(&row.value),
                })
            });
            Ok(Some(counts.collect()))
        })
    }

    fn finish(&mut self) -> BoxFuture<'_, Result<FencingToken, BoxError>> {
        Box::pin(async {
            let (connection, head) = (&mut self.admin.connection, &self.contact.head);
            // The write proves the head, and shows the highest version.
            let mut patience = Patience::default();
            let written = loop {
                match connection.write_head(&self.contact, head).await {
                    Ok(written) => break written,
                    Err(error) => patience.reconnect(connection, &self.contact, error).await?,
                }
            };
            if let Some(version) = written {
                return Ok(FencingToken::new(head.token_base + version));
            }
            let found = connection.contact().await?;
            found.head.ensure_whole()?;
            if let Phase::Sealed { target } = head.phase
                && found.head.phase != head.phase
            {
                return Err(Refusal::Unsealed(target).into());
            }
            Err(if found.server == self.contact.server {
                Trouble::Contended.into()
            } else {
                new_server()
            })
        })
    }
}

// === impl Importer ===

impl Importer {
    async fn apply_all(&mut self, changes: Vec<Change>) -> Result<(), BoxError> {
        let (mut batch, mut bytes) = (Vec::<Change>::new(), 0);
        for change in changes {
            let size = change.put.as_ref().map_or(0, |(_, value)| value.len());
            if batch.len() == MAX_CHANGES
                || (!batch.is_empty() && bytes + size > MAX_BATCH_BYTES)
                || batch.iter().any(|other| other.name == change.name)
            {
                self.apply(std::mem::take(&mut batch)).await?;
                bytes = 0;
            }
            bytes += size;
            batch.push(change);
        }
        if batch.is_empty() { Ok(()) } else { self.apply(batch).await }
    }

    /// The first batch replaces the row of any earlier import, which can then write no more.
    async fn apply(&mut self, mut changes: Vec<Change>) -> Result<(), BoxError> {
        // The values that the batches without a reply may have given our row.
        let (mut in_doubt, mut patience) = (Vec::new(), Patience::default());
        for _ in 0..MAX_TRIES {
            let row = Bytes::copy_from_slice(random_id().as_bytes());
            let mut batch = self.contact.batch(changes);
            batch.has_new_keys = batch.changes.iter().any(|change| change.expect == Expect::Absent);
            batch.guards.extend(self.row.clone().map(|row| (IMPORTER, Some(row))));
            batch.changes.push(rows::overwrite(IMPORTER, Some(row.clone())));
            let applied = self.admin.connection.apply(&batch).await;
            changes = batch.changes;
            changes.pop();
            let applied = match applied {
                Ok(applied) => applied,
                Err(error) => {
                    in_doubt.push(row);
                    patience.reconnect(&mut self.admin.connection, &self.contact, error).await?;
                    continue;
                }
            };
            match applied {
                Applied::Refused { server, .. } if server != batch.server => {
                    return Err(new_server());
                }
                Applied::Refused { guards, .. } => {
                    // If our row has a value of `in_doubt`, the server has applied a batch whose reply was lost.
                    // That batch was guarded by our row, so no other import has come in between. It may have left
                    // out changes whose rows were busy, so all changes are sent again.
                    let found = guards.get(1).cloned().flatten();
                    if found != self.row && found.as_ref().is_some_and(|row| in_doubt.contains(row))
                    {
                        self.row = found;
                    } else if !guards.iter().eq(batch.guards.iter().map(|(_, value)| value)) {
                        return Err(Refusal::Superseded.into());
                    }
                }
                Applied::Yes(outcomes) if outcomes.last() == Some(&ChangeResult::Busy) => {}
                Applied::Yes(outcomes) => {
                    self.row = Some(row);
                    let is_twice = |(change, outcome): (&Change, &ChangeResult)| match outcome {
                        ChangeResult::Found(row) => {
                            in_doubt.is_empty() || !is_in_place(change, row.as_ref())
                        }
                        ChangeResult::Done(_) | ChangeResult::Busy => false,
                    };
                    if changes.iter().zip(&outcomes).any(is_twice) {
                        return Err("the export has an item twice; export it again".into());
                    }
                    let mut outcomes = outcomes.iter();
                    changes.retain(|_| outcomes.next() == Some(&ChangeResult::Busy));
                    if changes.is_empty() {
                        return Ok(());
                    }
                }
            }
            sleep(jitter(MAX_PAUSE)).await;
        }
        Err(Trouble::Contended.into())
    }
}

impl Target for Importer {
    fn max_body(&self) -> usize {
        MAX_STORED_BODY
    }

    fn write(&mut self, items: Vec<Item>) -> BoxFuture<'_, Result<(), BoxError>> {
        let (settings, mut changes) = (&self.admin.settings, Vec::new());
        let until = |kept| rows::expiry_rank(settings.clock.wall().after(kept));
        let mut insert =
            |name, put| changes.push(Change { name, expect: Expect::Absent, put: Some(put) });
        for item in items {
            match item {
                Item::Counts { day, gateway, counts } => {
                    insert(
                        rows::counts_name(&day, &gateway),
                        (until(KEPT), counts.to_json().into()),
                    );
                }
                Item::Key(key) => {
                    let put = match &key.stored {
                        Stored::Completed(record) => value::of_record(settings, &key.id, record),
                        Stored::Intent { intent, ended_at } => {
                            value::of_intent(settings, &key.id, (intent, *ended_at), Holder::None)
                        }
                    };
                    insert(rows::key_name(&key.id), put);
                    if let Some((note, token)) = key.note.zip(token_of_unknown(&key)) {
                        let note = encode_note(token, note).into();
                        insert(rows::note_name(&key.id), (until(rows::NOTE_KEPT), note));
                    }
                }
            }
        }
        Box::pin(self.apply_all(changes))
    }

    fn open(&mut self, opening: Opening) -> BoxFuture<'_, Result<(), BoxError>> {
        Box::pin(async move {
            let text = (!opening.rules.is_empty()).then(|| opening.rules.into());
            self.apply(vec![rows::overwrite(RULES, text)]).await?;
            let (connection, mut patience) = (&mut self.admin.connection, Patience::default());
            let status = loop {
                match connection.status().await {
                    Ok(status) => break status,
                    Err(error) => patience.reconnect(connection, &self.contact, error).await?,
                }
            };
            let head = Head {
                phase: Phase::Open { source: Some(opening.source) },
                server: self.contact.server.clone(),
                lineage: status.lineage,
                token_base: self.contact.head.token_base.max(opening.token.get()),
                ..self.contact.head.clone()
            };
            let opened = self.apply(vec![rows::overwrite(HEAD, Some(head.encode()))]).await;
            // If the reply was lost, the next try was refused because of our own head. Only a whole import of
            // this source opens the ledger.
            if opened
                .as_ref()
                .is_err_and(|error| error.downcast_ref() == Some(&Refusal::Superseded))
                && self.admin.connection.contact().await?.head.phase == head.phase
            {
                return Ok(());
            }
            opened
        })
    }
}
