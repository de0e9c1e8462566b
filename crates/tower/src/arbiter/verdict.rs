//! The types between the gateway and the arbiter: a call, its execution and the verdict.

use std::sync::Arc;

use http::HeaderValue;
use oncegate_core::{
    domain::{
        FencingToken, Fingerprint, IdempotencyKey, KeyId, Origin, Record, StoredResponse, Subject,
    },
    telemetry::{KeyNaming, RouteMetrics, trace::Trace},
};
use oncegate_ledger::{Gate, Hold, KeyState};
use tokio::time::Instant;

use super::{Disposition, Inquiry, Policy, Refusal, Share, deadline::ResendDeadline};

/// A keyed request whose body has been read.
#[derive(Clone, Debug)]
pub struct Call {
    pub key: KeyId,
    pub subject: Arc<Subject>,
    /// Computed by the route's current recipe.
    pub fingerprint: Fingerprint,
    pub origin: Origin,
    /// The key as a header, if it is to be stored with the intent.
    pub stored_key: Option<HeaderValue>,
    pub policy: Arc<Policy>,
    /// How long to wait for another request with this key. `None` refuses this one at once.
    pub wait_until: Option<Instant>,
    /// Held as long as the attempt runs, even if the client leaves.
    pub permit: Arc<Share>,
    /// The key as the client sent it. Only the log needs it.
    pub idempotency_key: IdempotencyKey,
    /// Asks the upstream if the outcome is unknown.
    pub inquiry: Option<Arc<dyn Inquiry>>,
    pub key_naming: KeyNaming,
    pub metrics: RouteMetrics,
    pub trace: Trace,
}

/// An attempt that may run. The function that executes the request gets it.
#[derive(Clone, Debug)]
pub struct Attempt {
    /// 1 is the first.
    pub number: u32,
    pub token: FencingToken,
    /// Open it right before the first byte goes upstream.
    pub gate: Gate,
}

/// An [`Attempt`], with the id and the fingerprint under which the ledger stores its key.
#[derive(Clone, Debug)]
pub(crate) struct Granted {
    pub(crate) attempt: Attempt,
    pub(crate) key: KeyId,
    pub(crate) fingerprint: Fingerprint,
    /// Set if the route limits resends.
    pub(crate) deadline: Option<Box<ResendDeadline>>,
    pub(crate) replacement: Option<Arc<oncegate_ledger::Replacement>>,
}

/// How an execution ended. `L` is the live answer for the client whose request ran.
#[derive(Debug)]
pub enum Execution<L> {
    Answered {
        /// The answer as it can be stored.
        stored: StoredResponse,
        disposition: Disposition,
        live: L,
    },
    /// The upstream answered that an earlier copy of the request still runs.
    InUse {
        /// The same answer, for the requests that waited for this one.
        response: StoredResponse,
        live: L,
    },
    /// Nothing was sent.
    NotSent,
    /// Nothing was sent, because the lease on the key had ended.
    Lapsed,
    /// After something was sent, the connection broke, or the answer was incomplete or not HTTP.
    Interrupted,
    /// After something was sent, no complete answer came in time.
    TimedOut,
}

/// The result of a keyed request.
#[derive(Debug)]
pub enum Verdict<L> {
    /// The upstream's answer, which is stored.
    Executed {
        live: L,
        record: Arc<Record>,
    },
    /// The upstream's answer, which is not stored.
    NotStored {
        live: L,
        /// The same answer, for the requests that waited for this one.
        response: Arc<StoredResponse>,
        disposition: Disposition,
    },
    /// The answer of an equal request that ran at the same time. It is not stored.
    Shared {
        response: Arc<StoredResponse>,
    },
    /// The stored answer. `joined` is true if this request waited in this process while it ran.
    Replay {
        record: Arc<Record>,
        joined: bool,
    },
    Refused(Refusal),
}

/// A verdict, with the request itself if its key belongs to a different one.
pub(crate) struct Judged<L, E> {
    pub(crate) verdict: Verdict<L>,
    /// The call, and the function that would have executed it.
    pub(crate) returned: Option<Box<(Call, E)>>,
}

// === impl Judged ===

impl<L, E> Judged<L, E> {
    /// For a call that was not executed.
    pub(super) fn unexecuted(verdict: Verdict<L>, call: &Call, execute: E) -> Self {
        let is_reused = matches!(verdict, Verdict::Refused(Refusal::KeyReused(..)));
        Self { verdict, returned: is_reused.then(|| Box::new((call.clone(), execute))) }
    }
}

impl<L, E> From<Verdict<L>> for Judged<L, E> {
    fn from(verdict: Verdict<L>) -> Self {
        Self { verdict, returned: None }
    }
}

// === impl Call ===

impl Call {
    /// Whether this is a retry of the request that `stored` was computed from.
    pub(super) fn matches(&self, stored: &Fingerprint) -> bool {
        self.fingerprint.is_retry_of(stored, &self.subject)
    }

    /// Whether a retry can get an answer after this attempt left the key unknown: the gateway asks the
    /// upstream, or sends the request again.
    pub(super) fn can_settle(&self, hold: &Hold, is_sent: bool) -> bool {
        let is_resent = match hold.limited_mark() {
            Some(mark) => !is_sent || mark.has_attempts_after(hold.attempt()),
            None => self.policy.takeover.allows_after(hold.attempt()),
        };
        is_resent || self.inquiry.is_some()
    }

    /// The refusal of a request that is no retry of `stored`.
    pub(super) fn reused(&self, state: KeyState, stored: &Fingerprint) -> Refusal {
        Refusal::KeyReused(state, stored.difference(&self.subject))
    }
}
