//! Stores the responses that are *in doubt* after a failover: the lane has sent them, but got no reply.
//!
//! The old server may have stored such a response, and another gateway may have replayed it. Its attempt
//! sends it again only after the roll call, and the gateway may be gone by then. So the lane stores it before
//! it reports to the roll call.
//!
//! The old server may also have refused the response, because the key had changed there. Then another
//! gateway can have a decision or a later attempt to write back. The response is stored as *provisional*, so
//! those win in `merge.rs` during the roll call, whatever their time stamps are.
//!
//! A gateway of 0.6.0 ignores that mark, and keeps the response that expires later. So two kinds wait until
//! the roll call ends: a redirect, which is kept longer than a decision, and a response that came after its
//! lease, which can be newer than one. Such a gateway can still lose a decision that was forced while the lease
//! ran, or whose clock was behind.

use std::{collections::VecDeque, time::Duration};

use oncegate_core::domain::KeyId;
use oncegate_ledger::codec::Stored;

use super::{Runner, restore::Lost};
use crate::{connection::Contact, store::Row, trouble::Trouble, value::Value};

/// A response with less time left could expire during the roll call, and its client's retry would run again.
/// So its intent stays.
const MIN_TIME_LEFT: Duration = Duration::from_hours(1);

// === impl Runner ===

impl Runner {
    /// Does nothing outside a roll call, where the attempts store their responses themselves.
    pub(super) async fn store_doubted(&mut self, contact: &Contact) -> Result<(), Trouble> {
        if contact.is_verified() {
            return Ok(());
        }
        let lost = |(key, own)| Lost { key, own, found: None, is_read: false, is_in_doubt: true };
        let doubted = self.journal.doubted().filter(|(key, row)| self.may_store_early(key, row));
        let mut lost: VecDeque<_> = doubted.map(lost).collect();
        while !lost.is_empty() {
            self.witness.note_write_back();
            let written = self.write_some(contact, None, &mut lost).await;
            written.inspect_err(|_| self.journal.count_failed_try())?;
        }
        Ok(())
    }

    fn may_store_early(&self, key: &KeyId, row: &Row) -> bool {
        let Ok(Value { stored: Stored::Completed(record), expires_at, .. }) =
            Value::decode(&self.core.settings, key, row)
        else {
            return false;
        };
        record.response.next_hop().is_none()
            && expires_at > self.core.time.latest().after(MIN_TIME_LEFT)
    }
}
