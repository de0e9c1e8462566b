//! Writes back the keys of a lane's journal, one batch at a time, and merges each with what the store has.
//!
//! `restore.rs` decides whether to write back, and has the steps before and after.

use std::collections::VecDeque;

use oncegate_core::{domain::KeyId, telemetry::shared as metrics};
use oncegate_ledger::codec::Stored;

use super::{Runner, restore::Presence};
use crate::{
    store::{
        Change, ChangeResult, Expect, MAX_BATCH_BYTES, MAX_CHANGES, Row,
        connection::Contact,
        rows,
        value::{self, Value},
    },
    trouble::Trouble,
    write_back::{
        journal::{Gap, Remembered},
        merge::merge,
    },
};

/// A key that is not written back yet.
struct Lost {
    key: KeyId,
    own: Row,
    /// What the store has. Most lost keys are absent, so the first try expects that.
    found: Option<Row>,
    /// Whether `found` comes from a batch, and is no longer a guess.
    is_read: bool,
    /// Whether the lane has only read `own`. Most such keys are older than the loss, and the store still has them.
    is_replay: bool,
    /// Whether other gateways may have served without `own`.
    is_late: bool,
}

/// The next step for a key.
struct Step {
    change: Change,
    is_conflict: bool,
}

// === impl Runner ===

impl Runner {
    /// Writes back the changes in `gap`, and then its replays. Returns the number of keys.
    pub(super) async fn write_keys(
        &mut self,
        contact: &Contact,
        presence: Option<&Presence>,
        gap: &Gap,
    ) -> Result<u64, Trouble> {
        if self.is_late(contact) {
            self.journal.note_late(gap);
        }
        let changes = self.journal.changes(gap);
        if !changes.is_empty() {
            self.witness.note_write_back();
        }
        let mut keys =
            changes.iter().filter(|change| !value::is_marker(&change.row)).count() as u64;
        for (rows, is_replay) in [(changes, false), (self.journal.replays(gap), true)] {
            let lost = |Remembered { key, row, is_late }| Lost {
                key,
                own: row,
                found: None,
                is_read: false,
                is_replay,
                is_late,
            };
            let mut lost: VecDeque<_> = rows.into_iter().map(lost).collect();
            while !lost.is_empty() {
                keys += self.write_some(contact, presence, &mut lost).await?;
            }
        }
        Ok(keys)
    }

    /// Writes back one batch of the keys in `lost`. If a key's row is not as expected, the key goes back into
    /// `lost` with the row that was found, and is merged again. Returns how many replays it has written.
    async fn write_some(
        &mut self,
        contact: &Contact,
        presence: Option<&Presence>,
        lost: &mut VecDeque<Lost>,
    ) -> Result<u64, Trouble> {
        let (mut taken, mut changes, mut bytes) = (Vec::new(), Vec::new(), 0);
        while taken.len() < MAX_CHANGES
            && let Some(next) = lost.pop_front()
        {
            let Some(Step { change, is_conflict }) = self.step(&next) else {
                continue;
            };
            bytes += change.put.as_ref().map_or(0, |(_, value)| value.len());
            if bytes > MAX_BATCH_BYTES && !taken.is_empty() {
                lost.push_front(next);
                break;
            }
            if next.is_replay && change.put.is_some() {
                self.witness.note_write_back();
            }
            taken.push((next, is_conflict));
            changes.push(change);
        }
        debug_assert!(
            changes.iter().all(|change| change.put.is_some() || change.expect == Expect::Nothing),
            "a write-back deletes a key"
        );
        let outcomes = self.apply(contact, presence, changes).await?;
        let mut replays = 0;
        for ((next, is_conflict), outcome) in taken.into_iter().zip(outcomes) {
            replays += u64::from(next.is_replay && matches!(outcome, ChangeResult::Done(_)));
            match outcome {
                ChangeResult::Done(_) if is_conflict => {
                    metrics::conflict();
                    tracing::error!(
                        key_id = %next.key.logged(),
                        "a key may have run twice around a failover; check it in the API"
                    );
                }
                ChangeResult::Done(_) => {}
                ChangeResult::Found(found) => {
                    lost.push_front(Lost { found, is_read: true, ..next });
                }
                ChangeResult::Busy => lost.push_back(next),
            }
        }
        if replays > 0 {
            tracing::debug!(replays, "wrote back responses that this gateway had only replayed");
        }
        Ok(replays)
    }

    /// Returns the next change for a lost key. Returns `None` if the store's value should stay, or if a value
    /// can't be decoded, for example because a newer release wrote it.
    fn step(&self, lost: &Lost) -> Option<Step> {
        let (settings, key, name) = (&self.core.settings, &lost.key, rows::key_name(&lost.key));
        let row = lost.found.as_ref();
        let found = row.map(|row| Value::decode(settings, key, row)).transpose().ok()?;
        let own = Value::decode(settings, key, &lost.own).ok()?;
        if lost.is_replay {
            // An expired response protects nothing, and in the place of an intent it would free the key.
            if own.is_expired(&self.core.time) {
                return None;
            }
            if !lost.is_read {
                return Some(Step { change: Change::read(name), is_conflict: false });
            }
        }
        let is_late =
            lost.is_late && !found.as_ref().is_some_and(|it| self.is_earlier_intent(it, &own));
        if found.as_ref().is_some_and(|found| *found != own) {
            let with = if is_late {
                "what others have stored without this gateway"
            } else {
                "what the new server has"
            };
            tracing::debug!(key_id = %key.logged(), "merging a key with {with}");
        }
        let merged = merge(key, &own, found.as_ref(), is_late, &self.core.time);
        debug_assert!(
            !is_late || !merged.value.as_ref().is_some_and(Value::is_marker),
            "a late gateway frees a key"
        );
        let put = merged.value.map(|value| value.encode(settings, key));
        let change = match put {
            Some(_) => Change { name, expect: Expect::of(row), put },
            None if !lost.is_read => Change::read(name),
            None => return None,
        };
        Some(Step { change, is_conflict: merged.is_conflict })
    }

    /// Whether `found` is an intent that this lane holds, and that it wrote before `own`. A conflict with
    /// another attempt would have raised its attempt number. The tokens then show the order of the two values,
    /// even if other gateways have served since the loss.
    fn is_earlier_intent(&self, found: &Value, own: &Value) -> bool {
        // An intent from one of the lane's sessions is not always the earlier value. If the reply to its
        // write was lost, it can have a higher token than the lane's later attempts. So the tokens are
        // compared too.
        let (token, attempt) = match &own.stored {
            Stored::Intent { intent, .. } => (intent.token, intent.attempt),
            Stored::Completed(record) => (record.token, record.attempt),
        };
        let Stored::Intent { intent, .. } = &found.stored else { return false };
        let is_ended_by_own = intent.token == token && intent.attempt <= attempt;
        let is_older_first_attempt = intent.token < token && intent.attempt == 1;
        (is_ended_by_own || is_older_first_attempt)
            && self.journal.sessions().iter().any(|(id, _)| found.holder == Some(*id))
    }
}
