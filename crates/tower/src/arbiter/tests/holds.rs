//! A ledger whose holds a test makes itself.

use std::sync::Arc;

use oncegate_core::{
    BoxError,
    domain::{AttemptId, FencingToken, Intent},
};
use oncegate_ledger::{Begin, Begun, BoxFuture, Hold, KeyRules, Ledger, LedgerError};

use super::World;
use crate::arbiter::{Arbiter, Limits, StoredLimits};

/// Gives each request the hold that this function makes of its intent.
#[derive(Debug)]
struct Holds(fn(&Intent) -> Hold);

/// The intent of the first attempt of a request.
pub(super) fn first_intent(begin: Begin) -> Intent {
    Intent {
        attempt_id: AttemptId::random(),
        attempt: 1,
        token: FencingToken::new(1),
        may_have_run: false,
        fingerprint: begin.fingerprint,
        retention: begin.retention,
        settles_within: begin.settles_within,
        origin: begin.origin,
        request: begin.client_request,
        begun_at: super::START,
        cause: None,
    }
}

// === impl World ===

impl World {
    /// Replaces the ledger, and caches no answers.
    pub(super) fn with_holds(self, hold: fn(&Intent) -> Hold) -> Self {
        let limits =
            Limits { max_waiters_per_key: 1, replay_cache: 0, stored: StoredLimits::default() };
        let arbiter = Arbiter::new(Arc::new(Holds(hold)), limits, self.clock.clone());
        Self { arbiter, ..self }
    }
}

impl Ledger for Holds {
    fn begin(&self, begin: Begin) -> BoxFuture<'_, Result<Begun, LedgerError>> {
        let intent = first_intent(begin);
        Box::pin(std::future::ready(Ok(Begun::Owner((self.0)(&intent)))))
    }

    fn change_rules(&self, _rules: Arc<dyn KeyRules>) -> BoxFuture<'_, Result<(), BoxError>> {
        Box::pin(std::future::ready(Ok(())))
    }

    fn health(&self) -> Result<(), LedgerError> {
        Ok(())
    }

    fn close(&self) -> BoxFuture<'_, ()> {
        Box::pin(std::future::ready(()))
    }
}
