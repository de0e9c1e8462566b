//! Stores the responses that are *in doubt* after a failover: the lane has sent them, but got no reply.
//!
//! The old server may have stored such a response, and another gateway may have replayed it. Its attempt
//! sends it again only after the roll call, and the gateway may be gone by then. So the lane stores it before
//! it reports to the roll call. That row is *provisional*: the attempt replaces it, as it would its intent.
//!
//! The old server may also have refused the response, because the key had changed there. Then another
//! gateway can have a decision or a later attempt to write back. In `merge.rs`, those win against a
//! provisional row, whatever their time stamps are. Gateways up to 0.6.0 keep the response that expires later
//! instead, so the lane stores nothing until all of those have reported.
//!
//! A short retention could pass during the roll call, and the client's retry would then run again. So such a
//! row is kept for as long as an unknown outcome, and the lane renews it until the roll call ends.
//! Without a key, the limit of `late::kept_if_refused` applies.

use std::collections::{BTreeMap, VecDeque};

use oncegate_core::domain::KeyId;
use tokio::time::Instant;

use super::{HEARTBEAT, Runner, restore::Lost};
use crate::{
    connection::Contact,
    lane::Queued,
    live_sessions::LiveSessions,
    merge::ends,
    store::{ChangeResult, Row},
    trouble::Trouble,
    value::Value,
};

/// A lane's responses in doubt. Their attempts have the same bytes, so they count against no limit.
#[derive(Debug, Default)]
pub(super) struct Doubts {
    responses: BTreeMap<KeyId, Row>,
    /// How often in a row the lane has failed to store them.
    failed_tries: u8,
    tried_at: Option<Instant>,
}

/// After this many failures, the lane leaves the responses to their attempts. A write that always fails would
/// otherwise keep the lane from reporting, and all gateways would wait.
const MAX_TRIES: u8 = 5;

// === impl Doubts ===

impl Doubts {
    /// Notes the responses of a batch that got no reply.
    pub(super) fn add(&mut self, batch: &[Queued]) {
        if self.responses.is_empty() {
            self.failed_tries = 0;
        }
        self.responses.extend(batch.iter().filter_map(Queued::response));
    }

    /// Whether it is time to look at the provisional rows again.
    pub(super) fn is_due(&self) -> bool {
        !self.responses.is_empty() && self.tried_at.is_none_or(|at| at.elapsed() >= HEARTBEAT)
    }
}

// === impl Runner ===

impl Runner {
    /// Does nothing outside a roll call, where the attempts store their responses themselves.
    pub(super) async fn store_doubted(&mut self, contact: &Contact) -> Result<(), Trouble> {
        if contact.is_verified() || self.doubts.responses.is_empty() {
            return Ok(());
        }
        let stored = self.try_to_store_doubted(contact).await;
        let doubts = &mut self.doubts;
        doubts.tried_at = Some(Instant::now());
        doubts.failed_tries = if stored.is_ok() { 0 } else { doubts.failed_tries + 1 };
        if doubts.failed_tries >= MAX_TRIES {
            doubts.responses.clear();
        }
        stored
    }

    async fn try_to_store_doubted(&mut self, contact: &Contact) -> Result<(), Trouble> {
        let mut live = LiveSessions::default();
        live.scan(&mut self.connection, &self.core.settings).await?;
        if live.0.values().any(|it| !it.row.knows_provisional && it.row.server != contact.server) {
            return Ok(());
        }
        let lost = |(key, own)| Lost { key, own, found: None, is_read: false, is_in_doubt: true };
        let mut lost: VecDeque<_> = self.doubts.responses.clone().into_iter().map(lost).collect();
        while !lost.is_empty() {
            self.witness.note_write_back();
            self.write_some(contact, None, &mut lost).await?;
        }
        Ok(())
    }

    /// Forgets the responses of an acknowledged batch, except those that their attempts will send again.
    pub(super) fn end_doubts(&mut self, batch: &[Queued], outcomes: &[ChangeResult]) {
        if self.doubts.responses.is_empty() {
            return;
        }
        for (queued, outcome) in batch.iter().zip(outcomes) {
            let Some((key, own)) = queued.response() else { continue };
            let decode = |row| Value::decode(&self.core.settings, &key, row).ok();
            let is_sent_again = match outcome {
                ChangeResult::Found(Some(row)) => {
                    decode(&own).zip(decode(row)).is_some_and(|(own, found)| ends(&own, &found))
                }
                ChangeResult::Found(None) | ChangeResult::Done(_) => false,
                ChangeResult::Busy => true,
            };
            if !is_sent_again {
                self.doubts.responses.remove(&key);
            }
        }
    }
}
