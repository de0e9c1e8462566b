//! Refuses a delivery that the sender of the route's webhook has not signed.

use std::sync::Arc;

use oncegate_core::domain::{Code, Scope};

use super::{
    key::Received,
    lack::{Lack, Reason},
};
use crate::{
    idempotency::{FairSemaphore, Protection},
    message::problem::{KnownOutcome, Problem},
};

/// Bytes that are hashed, for all secrets together, without another thread.
const MAX_AT_ONCE: usize = 64 * 1024;

/// Call it before anything parses the body. Cancel safe: it changes nothing.
pub(super) async fn check_signature(
    Received { headers, body, .. }: Received<'_>,
    settings: &Protection,
    caller: Option<Scope>,
    threads: &FairSemaphore,
) -> Result<(), Lack> {
    let signer = settings.webhook().filter(|_| !settings.is_unverified());
    let (Some(verifier), Some(webhook)) = (&settings.verifier, signer) else {
        return Ok(());
    };
    let now = verifier.now(headers);
    let result = if body.len() * webhook.keys.len() > MAX_AT_ONCE {
        let (webhook, headers, body) = (Arc::clone(webhook), headers.clone(), body.clone());
        // Boxed, so that the futures of all other requests stay small.
        Box::pin(threads.run(caller, move || webhook.verify(&headers, &body, now))).await
    } else {
        None
    };
    let result = result.unwrap_or_else(|| webhook.verify(headers, body, now));
    verifier.count_signature(result.is_ok());
    result.map_err(|error| {
        let detail = format!("This delivery can't be verified: {error}.");
        let problem = Problem::new(Code::SignatureInvalid, KnownOutcome::NotSent, detail);
        Lack::new(Reason::Unverified, problem.with_status(webhook.scheme.refusal_status()))
    })
}
