//! Begins an attempt: reads the key, takes its lock and writes the intent.
#![expect(
    clippy::result_large_err,
    reason = "a `Step` ends a try early, also with its usual result"
)]

mod contend;
mod inactive;
mod key_status;
mod new_key;
pub(crate) mod new_keys;
mod read;
mod recorded;
mod visits;

use std::{pin::pin, sync::Arc, time::Duration};

use oncegate_core::domain::{AttemptId, Cause, Intent, KeyId};
use oncegate_ledger::{
    Begin, Begun, Candidates, LedgerError, Side, codec,
    lifecycle::begin::{Opening, Stamp},
    stored_rules::Visit,
};
use tokio::{
    sync::oneshot,
    time::{Instant, sleep_until},
};

use super::{held::HeldKey, lock::Lock, stored::UNSTAMPED};
use crate::{
    core::{Core, closed},
    paths::KeyPaths,
    session::{
        request_error::{RequestError, ServerError},
        root::Root,
    },
};

/// How far one try got.
#[expect(clippy::large_enum_variant, reason = "the large variant is the usual one")]
enum Step {
    Done(Result<Begun, LedgerError>),
    /// The key has changed during this try, or a reply is missing. The request must read the key again.
    Again,
    /// The request has looked under its inactive id, where it may not create a key, and has found none.
    Absent,
    /// The key rules have changed. The request must read the rules and the key again.
    RulesChanged,
    /// The request may write no intent, because it has no key id that is active under the key rules that were
    /// read. New keys are only created under the active id.
    LacksActiveId,
}

/// The channel to the caller that waits for the result.
type Caller = oneshot::Sender<Result<(Side, Begun), LedgerError>>;

/// One request on its way to the key's lock.
struct BeginRequest<'a> {
    core: &'a Arc<Core>,
    request: &'a Begin,
    paths: &'a KeyPaths,
    visit: Visit<'a>,
    root: &'a Root,
    caller: &'a mut Caller,
    /// The time at which the request stops waiting for the servers. It is reset after a wait for another
    /// holder of the key, so that such a wait doesn't count.
    patience: Instant,
    is_first_try: bool,
}

/// The longest pause before a key is read again.
const MAX_PAUSE: Duration = Duration::from_millis(50);

/// Cancel safe: the attempt goes on without its caller, and releases a hold that nobody takes.
pub(crate) async fn begin(core: &Arc<Core>, ids: Candidates) -> Result<(Side, Begun), LedgerError> {
    if core.closing.is_cancelled() {
        return Err(closed());
    }
    let (mut caller, begun) = oneshot::channel();
    let now = Instant::now();
    // After this deadline the caller stops waiting. If a write is still in doubt, the task cleans up on its
    // own.
    let deadline =
        ids.current.wait_until.map_or(now, |until| until.max(now)) + core.settings.timeout;
    let (task, outcome) = (Arc::clone(core), core.outcomes.token());
    let mut attempt = core.cancel_safe(|| async move {
        let _outcome = outcome;
        let begun = visits::run(&task, &ids, &mut caller).await;
        // A hold that nobody takes is dropped here or in the channel, which releases the key.
        drop(caller.send(begun));
    });
    let wait = pin!(async {
        tokio::select! {
            biased;
            begun = begun => begun.unwrap_or_else(|_dropped| Err(closed())),
            () = core.closing.cancelled() => Err(closed()),
            () = sleep_until(deadline) => Err(core.unavailable()),
        }
    });
    attempt.during(wait).await
}

// === impl BeginRequest ===

impl BeginRequest<'_> {
    fn reset_patience(&mut self) {
        self.patience = Instant::now() + self.core.settings.timeout;
    }

    /// Makes the request the owner of the key. Call it once `lock` is ours and `intent` is stored. `version`
    /// is the version of the record's node after that write.
    fn own(&self, lock: Lock, intent: Intent, version: i32, earlier_cause: Option<Cause>) -> Step {
        let held = HeldKey {
            core: Arc::clone(self.core),
            key: self.request.key,
            paths: self.paths.clone(),
            lock,
            intent,
            version,
            earlier_cause,
            pauses_until: None,
        };
        Step::Done(Ok(Begun::Owner(held.into_hold())))
    }

    fn intent(&self, attempt_id: AttemptId, opening: &Opening) -> Intent {
        let (now, earliest) = (self.core.time().retention_start(), self.core.time().earliest());
        let longest_lease = Some(self.core.settings.ensemble.session_timeout);
        let stamp = Stamp { attempt_id, token: UNSTAMPED, now, earliest, longest_lease };
        opening.intent(self.request, stamp)
    }

    /// The content of the lock node. It is for people who look at the node, and differs from the sweeper's.
    fn lock_data(&self) -> Vec<u8> {
        #[derive(serde::Serialize)]
        struct Data<'a> {
            fingerprint: String,
            gateway: &'a str,
            request_id: &'a str,
        }
        let origin = &self.request.origin;
        let (gateway, request_id) = (&*codec::stored_gateway(origin), &origin.request_id);
        let fingerprint = KeyId::from_bytes(self.request.fingerprint.digest).to_string();
        let mut data = Vec::with_capacity(256);
        serde_json::to_writer(&mut data, &Data { fingerprint, gateway, request_id })
            .expect("a vector takes all");
        data
    }
}

/// Decides what follows a failed request to ZooKeeper. A refusal that has nothing to do with the state of a
/// node, such as missing access rights, fails the attempt. After any other error, the key is read again.
fn again(error: &RequestError) -> Step {
    match error {
        RequestError::Refused { error: ServerError::Other(_), .. } => {
            Step::Done(Err(LedgerError::Unavailable { reason: error.explained(), source: None }))
        }
        RequestError::Refused { .. } | RequestError::NotSent(_) | RequestError::InDoubt(_) => {
            Step::Again
        }
    }
}
