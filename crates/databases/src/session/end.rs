//! Ends a lane's session, and waits until a failover would keep the lane's writes.

use std::time::Duration;

use tokio::time::sleep;

use super::Runner;
use crate::{
    store::{Mark, Standby, connection::Contact},
    trouble::Trouble,
};

/// The shortest and the longest pause between two checks of the standby. The pause doubles after each check.
const PAUSES: (Duration, Duration) = (Duration::from_millis(20), Duration::from_millis(500));

// === impl Runner ===

impl Runner {
    /// Marks the session as ended, so that it blocks no roll call, and others need not wait for its timeout.
    /// Keeps trying while the store is unreachable. It also waits until a standby has the lane's writes,
    /// because the journal that could restore them is gone once the lane has stopped.
    pub(super) async fn end(&mut self) {
        let (mut has_stopped, mut ended_at) = (false, String::new());
        loop {
            let ended = match self.try_to_end(&mut ended_at).await {
                // This try may have just stopped the ledger. The lane tries once more, because the next check
                // writes the journal back into a stopped ledger.
                Err(trouble @ Trouble::Stopped(_)) if !has_stopped => {
                    self.core.report(Some(&trouble));
                    has_stopped = true;
                    continue;
                }
                Err(Trouble::Stopped(_)) => match self.connection.contact().await {
                    Ok(contact) => self.hand_over(&contact).await,
                    Err(trouble) => Err(trouble),
                },
                ended => ended,
            };
            has_stopped = false;
            match ended {
                Ok(false) => {}
                Err(trouble)
                    if trouble.is_brief() || matches!(trouble, Trouble::TwoPrimaries(_)) =>
                {
                    sleep(self.fail(trouble)).await;
                }
                Ok(true) | Err(Trouble::Move(_)) => break,
                Err(trouble) => {
                    tracing::error!(
                        slot = self.slot,
                        fault = %trouble,
                        "could not end a session"
                    );
                    self.core.seen().undone = Some("a session was not ended");
                    break;
                }
            }
        }
        self.lane().revoke();
    }

    /// Tries once to end the session, and returns `false` if another try is needed. If the server has lost
    /// writes, [`check`](Self::check) writes them back first.
    ///
    /// `ended_at` is the id of the server that has acknowledged the batch that ends the session. Reading a
    /// row that is marked as ended is not enough, because a read can see a commit that a synchronous standby
    /// lacks.
    async fn try_to_end(&mut self, ended_at: &mut String) -> Result<bool, Trouble> {
        if self.journal.began_at().is_none() {
            return Ok(true);
        }
        let contact = self.check().await?;
        if self.witness.has_sent() || *ended_at != contact.server {
            if !self.send(&contact, Vec::new(), true).await? {
                return Ok(false);
            }
            ended_at.clone_from(&contact.server);
        }
        self.hand_over(&contact).await
    }

    /// Waits until no other server takes writes, and a standby has all writes so far. Doesn't wait if there
    /// is no standby, or if its state can't be found out. Returns `false` if the server or the head changes,
    /// because the writes then need another check.
    async fn hand_over(&mut self, contact: &Contact) -> Result<bool, Trouble> {
        // The lease is revoked now. Otherwise it would lapse during the wait, with a warning about calls that
        // don't exist.
        self.lane().revoke();
        let mut mark = Mark { server: contact.server.clone(), position: None };
        let mut pause = PAUSES.0;
        loop {
            match self.connection.standby(&mut mark).await? {
                // The standby was behind at the previous check, and is now gone. It may be in the middle of
                // its promotion, which disconnects it, and the setting `hosts` may not lead to it yet. So the
                // gateway can't confirm that the standby has the writes.
                Standby::Absent if pause > PAUSES.0 => {
                    let reason = "the standby has disconnected, maybe for its promotion";
                    self.core.seen().unconfirmed = Some(reason.to_owned());
                    return Ok(true);
                }
                Standby::Absent | Standby::Received => return Ok(true),
                Standby::Unknown(reason) => {
                    self.core.seen().unconfirmed = Some(reason);
                    return Ok(true);
                }
                Standby::Behind(reason) => {
                    if self.core.seen().behind.replace(reason.clone()).is_none() {
                        tracing::info!(reason, "waiting for a standby");
                    }
                }
            }
            sleep(pause).await;
            pause = PAUSES.1.min(2 * pause);
            if self.connection.contact().await? != *contact {
                return Ok(false);
            }
        }
    }
}
