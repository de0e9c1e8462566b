//! Stores the responses that are *in doubt* after a failover: the lane has sent them, but got no reply.
//!
//! The old server may have stored such a response, and another gateway may have replayed it. Its attempt
//! sends it again only after the roll call, and the gateway may be gone by then. So the lane stores it before
//! it reports to the roll call.
//!
//! The old server may also have refused the response, because the session had ended there. Then another
//! gateway can have a decision or a later attempt to write back. Those are later than the response, which
//! was made while its lease ran, so they win in `merge.rs`.

use std::collections::VecDeque;

use super::{Runner, restore::Lost};
use crate::{connection::Contact, trouble::Trouble};

// === impl Runner ===

impl Runner {
    /// Does nothing outside a roll call, where the attempts store their responses themselves.
    pub(super) async fn store_doubted(&mut self, contact: &Contact) -> Result<(), Trouble> {
        if contact.is_verified() {
            return Ok(());
        }
        let lost = |(key, own)| Lost { key, own, found: None, is_read: false, is_in_doubt: true };
        let mut lost: VecDeque<_> = self.journal.doubted().map(lost).collect();
        while !lost.is_empty() {
            self.witness.note_write_back();
            self.write_some(contact, None, &mut lost).await?;
        }
        Ok(())
    }
}
