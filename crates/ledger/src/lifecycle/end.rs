//! Decides what the end of an attempt does to its key.
//!
//! An attempt deletes its intent only if neither it nor an earlier attempt of the key may have had an effect.
//! Otherwise, it leaves a record or an unknown key. This holds because a takeover notes the earlier attempt
//! in the new intent's `may_have_run`, and [`Ending::of`] turns the release of such an intent into an unknown
//! outcome. There are two exceptions. A route with [`Takeover::ALWAYS`](crate::Takeover::ALWAYS) accepts a
//! second run. And if the upstream declines a payment whose attempts were all sent under the same UUID of
//! `forward_key: replace`, none of them had an effect.
//!
//! Without this rule, a retry that merely failed to connect would erase the evidence of the first attempt,
//! and the next request would run as a new one.

use std::sync::Arc;

use oncegate_core::domain::{AttemptId, Cause, Intent, Record, Timestamp};

use crate::{End, EndError, Ended, codec::Stored};

/// What replaces the intent of an attempt.
#[derive(Clone, Debug)]
pub enum Ending {
    Complete(Box<Record>),
    /// The intent, with the cause of its unknown outcome.
    Abandon(Box<Intent>),
    Free,
}

/// Whether an attempt that did not run may delete its intent. If an earlier one may have run, the
/// key stays unknown.
pub fn may_free(intent: &Intent) -> bool {
    !intent.may_have_run
}

/// Returns the result for an attempt that wanted to store `own`, but finds that its key is already completed.
/// The same response means that its own write has succeeded. Any other was stored by an operator.
pub(super) fn found_completed(own: &Record, stored: Record) -> Ended {
    // An operator can erase a response before the reply to its commit arrives.
    let is_same = |own: &Record| stored.response == own.response && stored.name == own.name;
    if is_same(own) || is_same(&own.erased()) {
        Ended::Completed(Arc::new(stored))
    } else {
        Ended::Decided(Arc::new(stored))
    }
}

// === impl Ending ===

impl Ending {
    /// Decides what replaces `intent`. `earlier_cause` comes from the attempt's
    /// [`Opening`](super::begin::Opening), and says why the attempt before it is unknown.
    pub fn of(end: End, mut intent: Intent, earlier_cause: Option<Cause>, now: Timestamp) -> Self {
        let cause = match end {
            End::Commit(response) => {
                return Self::Complete(Box::new(intent.complete(response, now)));
            }
            End::Release if may_free(&intent) => return Self::Free,
            End::Release => {
                intent = intent.with_limited_mark(|mark| {
                    if let Some(limit) = &mut mark.limit {
                        limit.unsent = limit.unsent.saturating_add(1);
                    }
                });
                earlier_cause.unwrap_or(Cause::HolderGone)
            }
            End::Abandon(cause) => cause,
        };
        // The call is over, so `settles_within` is no longer needed. Dropping it also avoids a stored format
        // that older versions of oncegate cannot read.
        Self::Abandon(Box::new(Intent { cause: Some(cause), settles_within: None, ..intent }))
    }

    /// Whether this ending may replace `intent`. For debug assertions.
    pub fn fits(&self, intent: &Intent) -> bool {
        match self {
            Self::Complete(record) => record.attempt_id == intent.attempt_id,
            Self::Abandon(own) => own.attempt_id == intent.attempt_id && own.cause.is_some(),
            Self::Free => may_free(intent),
        }
    }

    /// Says how the attempt `ours` has ended, if it can no longer write this ending and finds that its key has
    /// `stored`. An earlier try whose reply was lost may have written it. `None` means that the key is absent.
    pub fn found(&self, ours: AttemptId, stored: Option<Stored>) -> Result<Ended, EndError> {
        match (self, stored) {
            (Self::Complete(own), Some(Stored::Completed(record))) if record.attempt_id == ours => {
                Ok(found_completed(own, record))
            }
            (_, Some(Stored::Completed(record))) if record.attempt_id == ours => {
                Ok(Ended::Decided(Arc::new(record)))
            }
            (Self::Abandon(_), Some(Stored::Intent { intent, ended_at: Some(_) }))
                if intent.attempt_id == ours =>
            {
                Ok(Ended::Unknown)
            }
            (Self::Free, None) => Ok(Ended::Released),
            // Another attempt has the key, and its number is 1. An attempt that took over our intent would have
            // a higher number. So our intent was already gone, and the release counts as done.
            (Self::Free, Some(Stored::Intent { intent, .. }))
                if intent.attempt == 1 && intent.attempt_id != ours =>
            {
                Ok(Ended::Released)
            }
            (Self::Free, Some(Stored::Completed(record))) if record.attempt == 1 => {
                Ok(Ended::Released)
            }
            _ => Err(EndError::LockLost),
        }
    }

    /// Adjusts this ending to the `stored` intent of the same attempt. A write-back after a failover may have
    /// changed that intent since the attempt wrote it. If the intent now shows that another attempt may have
    /// run, the ending keeps this fact, and does not free the key.
    pub fn in_view_of(self, stored: Intent) -> Self {
        let Intent { attempt, may_have_run, .. } = stored;
        match self {
            Self::Complete(record) => Self::Complete(Box::new(Record { attempt, ..*record })),
            Self::Abandon(own) => Self::Abandon(Box::new(Intent { attempt, may_have_run, ..*own })),
            Self::Free if may_free(&stored) => Self::Free,
            Self::Free => {
                Self::Abandon(Box::new(Intent { cause: Some(Cause::HolderGone), ..stored }))
            }
        }
    }
}
