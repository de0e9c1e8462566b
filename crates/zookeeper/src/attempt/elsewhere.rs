//! Ends an attempt whose lock is gone: finds what it has stored, or stores its answer with another session.

use oncegate_core::domain::{KeyId, Record, jitter};
use oncegate_ledger::{EndError, Ended, codec::Stored, lifecycle::end::Ending};
use tokio::{
    sync::oneshot,
    time::{Instant, sleep},
};

use super::{
    held::{HeldKey, MAX_PAUSE, reply_lost},
    reacquire::{Reacquired, reacquire},
    stored::Found,
};
use crate::{core::Core, paths::KeyPaths, records, session::client::Node};

// === impl HeldKey ===

impl HeldKey {
    /// Stores an answer after the session was lost. The call is over, so nothing runs twice if the lock is
    /// taken again. Goes on until the answer is stored, the record is no longer this attempt's intent, or the
    /// ledger closes.
    pub(super) async fn store_elsewhere(mut self, mut record: Record) -> Result<Ended, EndError> {
        loop {
            let Self { core, key, paths, lock, intent, earlier_cause, .. } = self;
            let reacquired = tokio::select! {
                reacquired = reacquire(&core, &key, &paths, &intent, lock) => reacquired,
                () = core.sessions.closing() => return Err(EndError::LockLost),
            };
            let Some(Reacquired { lock, intent, version }) = reacquired else {
                return find_stored(&core, &key, &paths, record).await;
            };
            record.attempt_id = intent.attempt_id;
            self =
                Self { core, key, paths, lock, intent, version, earlier_cause, pauses_until: None };
            let (refused, _refusal) = oneshot::channel();
            let mut change = Ending::Complete(Box::new(record.clone()));
            let ended = self.store(&mut change, refused, false).await;
            if ended.is_ok() || !self.lock.session().lost.is_cancelled() {
                return ended;
            }
        }
    }

    /// Finds out from the record how the attempt ended, because its lock is gone.
    pub(super) async fn find_end(&self, change: &Ending) -> Result<Ended, EndError> {
        let stored = loop {
            match self.lock.session().client.get(&self.paths.record).await {
                Ok(Some(node)) => break Some(decode(&self.core, &self.key, node)?),
                Ok(None) => match change {
                    Ending::Free => break None,
                    Ending::Complete(_) | Ending::Abandon(_) => {
                        break records::find(&self.core, self.lock.session(), self.key).await?;
                    }
                },
                Err(_) if self.lock.guard.is_lost() => return Err(reply_lost()),
                Err(_) => sleep(jitter(MAX_PAUSE)).await,
            }
        };
        change.found(self.intent.attempt_id, stored)
    }
}

/// Checks whether the servers have stored `record` although the reply was lost.
async fn find_stored(
    core: &Core,
    key: &KeyId,
    paths: &KeyPaths,
    record: Record,
) -> Result<Ended, EndError> {
    let until = Instant::now() + core.settings.timeout;
    let Some(session) = core.sessions.usable_until(key, until).await else {
        return Err(reply_lost());
    };
    let stored = loop {
        match session.client.get(&paths.record).await {
            Ok(Some(node)) => break Some(decode(core, key, node)?),
            Ok(None) => break records::find(core, &session, *key).await?,
            Err(_) if session.lost.is_cancelled() || Instant::now() >= until => {
                return Err(reply_lost());
            }
            Err(_) => sleep(jitter(MAX_PAUSE)).await,
        }
    };
    let ours = record.attempt_id;
    Ending::Complete(Box::new(record)).found(ours, stored)
}

/// A record that can't be read shows no end of ours.
fn decode(core: &Core, key: &KeyId, node: Node) -> Result<Stored, EndError> {
    Found::read(key, node, core).map(|found| found.stored).map_err(|_unreadable| EndError::LockLost)
}
