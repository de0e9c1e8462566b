//! A ledger whose `begin` a test writes itself, in front of the embedded one.

use std::{fmt, future::ready};

use oncegate_core::{
    BoxError,
    domain::{AttemptId, FencingToken, Intent, KeyId, Record},
};
use oncegate_ledger::{
    Begin, Begun, BoxFuture, Candidates, Hold, KeyRules, Ledger, LedgerError, Sealing, Side,
};

use super::*;

pub(super) type Beginning = BoxFuture<'static, Result<(Side, Begun), LedgerError>>;

struct Scripted {
    embedded: Arc<Embedded>,
    begin: Box<dyn Fn(Arc<Embedded>, Candidates) -> Beginning + Send + Sync>,
}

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
        annex: begin.annex,
        begun_at: START,
        cause: None,
    }
}

// === impl World ===

impl World {
    /// Lets `begin` handle each request to the ledger. It also gets the embedded ledger, which stores the keys.
    pub(super) fn with_begin(
        self,
        begin: impl Fn(Arc<Embedded>, Candidates) -> Beginning + Send + Sync + 'static,
    ) -> Self {
        self.with_sealed_begin(Sealing::default(), begin)
    }

    /// Gives each request the hold that `hold` makes of its intent.
    pub(super) fn with_holds(self, hold: fn(&Intent) -> Hold) -> Self {
        self.with_begin(move |_, ids| {
            let begun = Begun::Owner(hold(&first_intent(ids.current)));
            Box::pin(ready(Ok((Side::Current, begun))))
        })
    }

    /// Like `with_begin`, for a gateway that may encrypt its responses.
    pub(super) fn with_sealed_begin(
        self,
        sealing: Sealing,
        begin: impl Fn(Arc<Embedded>, Candidates) -> Beginning + Send + Sync + 'static,
    ) -> Self {
        let ledger = Scripted { embedded: Arc::clone(&self.ledger), begin: Box::new(begin) };
        let limits =
            Limits { max_waiters_per_key: 10, replay_cache: 0, stored: StoredLimits::default() };
        let arbiter =
            Arbiter::sealing((Arc::new(ledger), None), sealing, limits, self.clock.clone());
        Self { arbiter, ..self }
    }
}

// === impl Scripted ===

impl Ledger for Scripted {
    fn begin(&self, begin: Begin) -> BoxFuture<'_, Result<Begun, LedgerError>> {
        Box::pin(async { Ok(self.begin_either(Candidates::only(begin)).await?.1) })
    }

    fn begin_either(&self, ids: Candidates) -> BoxFuture<'_, Result<(Side, Begun), LedgerError>> {
        (self.begin)(Arc::clone(&self.embedded), ids)
    }

    fn remaining(&self, record: &Record) -> Duration {
        self.embedded.remaining(record)
    }

    fn generation(&self) -> u64 {
        self.embedded.generation()
    }

    fn completed(&self, _key: KeyId) -> BoxFuture<'_, Result<Option<Arc<Record>>, LedgerError>> {
        Box::pin(async { Ok(None) })
    }

    fn change_rules(&self, _rules: Arc<dyn KeyRules>) -> BoxFuture<'_, Result<(), BoxError>> {
        Box::pin(ready(Ok(())))
    }

    fn health(&self) -> Result<(), LedgerError> {
        Ok(())
    }

    fn close(&self) -> BoxFuture<'_, ()> {
        Box::pin(ready(()))
    }
}

impl fmt::Debug for Scripted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Scripted")
    }
}
