//! The rules of each run. What a key should be follows from the calls to the API alone.
//!
//! 1. The API runs a key at most once, unless the key was released or has expired, or the route resends.
//! 2. A response that a gateway has received is replayed. One that is too large gives `not-replayable`.
//! 3. If no attempt has run, the key becomes free. If one may have run, the key is never free.
//! 4. A client is only told to stop because of an unknown outcome if the key stays unknown.
//! 5. An unknown key is listed and counted.
//! 6. No lock is left, and the next payment works.
//! 7. The client of a call gets its response, and no 503. Without a lost session, no call is aborted. And until a
//!    session expires, no retry hears "unknown" about an attempt that was answered or never sent.
//!
//! The rules can't hold in these cases:
//!
//! - After a lost session, the client of a 429 gets a 503 that invites a retry (7).
//! - If a cut lasts for longer than a client waits, only its retry gets the response (7). See `Story::LongCut`.
//! - On a route that resends, a retry can take the key of an expired session before its response is stored (2, 7).

use std::{collections::VecDeque, sync::Arc, time::Duration};

use http::StatusCode;
use oncegate_ledger::codec::Stored;
use tokio::time::{Instant, sleep};

use super::{
    api::{PAYS, Reply},
    people::Heard,
    saboteur::Loss,
    stage::{GATEWAYS, Stage},
};

/// What the key should be, once all faults have healed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum Due {
    #[default]
    Free,
    /// Also during a call.
    Unknown,
    Response(String),
}

/// What the API and the clients have seen of the current order.
#[derive(Debug, Default)]
pub(super) struct Book {
    pub(super) order: usize,
    pub(super) due: Due,
    /// How the API treats the next calls. After these, it pays.
    pub(super) script: VecDeque<Reply>,
    /// How a gateway has lost its session, if one has.
    pub(super) loss: Option<Loss>,
    calls: usize,
    /// The errors that are only right if the key stays unknown, each with its rule.
    claims: Vec<(u8, String)>,
}

/// The stage's `max_stored_body`.
const MAX_STORED: usize = 128 * 1024;

/// How soon the ledger must show what is due. Two faults can last for half of this time.
const PATIENCE: Duration = Duration::from_secs(45);

// === impl Book ===

impl Book {
    pub(super) fn next_call(&mut self) -> (usize, Reply) {
        self.calls += 1;
        (self.calls, self.script.pop_front().unwrap_or(PAYS))
    }

    pub(super) fn state(&self) -> String {
        let due = match &self.due {
            Due::Free => "free".to_owned(),
            Due::Unknown => "unknown".to_owned(),
            Due::Response(body) => format!("a response of {} KiB", body.len() / 1024),
        };
        format!("{due}, {:?}", self.loss)
    }

    pub(super) fn next_order(&mut self) {
        *self = Self { order: self.order + 1, calls: self.calls, ..Self::default() };
    }
}

// === impl Stage ===

impl Stage {
    fn check(&self, rule: u8, holds: bool, otherwise: &str) {
        if !holds {
            self.violation(format_args!("rule {rule}: {otherwise}"));
        }
    }

    /// Whether a retry may take a key whose response has arrived, but is not stored yet. The retry can't tell that
    /// key from one whose response is lost.
    fn may_overtake_response(&self) -> bool {
        self.story.resends() && self.servers.has_expired_session()
    }

    /// Whether a response with this status must reach the client of its call.
    fn must_pass_on(&self, status: StatusCode) -> bool {
        if status == StatusCode::TOO_MANY_REQUESTS {
            // Without its session, a gateway doesn't let the client wait for the release, and invites a retry.
            return self.book.lock().loss.is_none();
        }
        !self.story.outlasts_waiting() && !self.may_overtake_response()
    }

    /// A request has reached the API. Returns what was due before.
    pub(super) fn sent(&self) -> Due {
        let before = std::mem::replace(&mut self.book.lock().due, Due::Unknown);
        let may_run = match before {
            Due::Free => return before,
            Due::Unknown => self.story.resends(),
            Due::Response(_) => self.may_overtake_response(),
        };
        self.check(1, may_run, "the API runs the key again");
        let last = self.servers.writes().pop().flatten();
        let is_resend = matches!(last, Some(Stored::Intent { intent, .. }) if intent.may_have_run);
        self.check(3, is_resend, "the key has forgotten its earlier attempt");
        Due::Unknown
    }

    /// The API's response has reached the gateway.
    pub(super) fn responded(&self, body: &str) {
        self.book.lock().due = Due::Response(body.to_owned());
    }

    pub(super) fn aborted(&self) {
        self.trace("the call is aborted");
        let has_reason = self.book.lock().loss.is_some();
        self.check(7, has_reason, "a call is aborted, although no session was lost");
    }

    /// A client has `heard` something. `own_status` is that of the API's response to this very request.
    pub(super) fn heard(&self, heard: &Heard, own_status: Option<StatusCode>) {
        let due = self.book.lock().due.clone();
        let (code, is_unknown, retry_after) = match heard {
            Heard::Refusal => return,
            Heard::Paid(body) => {
                return self.check(2, due == Due::Response(body.clone()), "a wrong response");
            }
            Heard::Problem { code, is_unknown, retry_after } => (code, *is_unknown, retry_after),
        };
        if own_status.is_some_and(|status| self.must_pass_on(status)) {
            self.check(
                7,
                false,
                &format!("{code} instead of the response to the client's own call"),
            );
        }
        if code == "outcome-unknown" && !self.servers.has_expired_session() {
            let claim = "a retry hears `outcome-unknown`, although no session has expired";
            self.book.lock().claims.push((7, claim.to_owned()));
        }
        if retry_after.is_none() && is_unknown {
            self.book.lock().claims.push((4, format!("{code} tells the client to stop")));
        } else if retry_after.is_none() {
            let is_too_large = matches!(due, Due::Response(body) if body.len() > MAX_STORED);
            self.check(2, is_too_large && code == "not-replayable", &format!("{code} is final"));
        }
    }

    /// Waits until the ledger shows what is due. Call it when no client is left.
    pub(super) async fn settle(&self) {
        let due = self.book.lock().due.clone();
        let claims = std::mem::take(&mut self.book.lock().claims);
        for (rule, claim) in claims {
            self.check(rule, due == Due::Unknown, &format!("{claim}, but the key isn't unknown"));
        }
        let (rule, otherwise) = match due {
            Due::Free => (3, "the key doesn't become free"),
            Due::Unknown => (3, "a key that may have run doesn't stay unknown"),
            Due::Response(_) => (2, "the response is not stored"),
        };
        self.eventually(rule, async || self.shows(&due), otherwise).await;
        self.eventually(6, async || !self.servers.has_lock(), "a lock is left").await;
        if due == Due::Unknown {
            self.eventually(5, async || self.is_listed().await, "the key is not listed").await;
        }
    }

    fn shows(&self, due: &Due) -> bool {
        let writes = self.servers.writes();
        match (due, &writes[..]) {
            (Due::Free, [] | [.., None])
            | (Due::Unknown, [.., Some(Stored::Intent { .. })])
            | (Due::Response(_), [.., Some(Stored::Completed(_))]) => true,
            (Due::Response(_), [.., Some(Stored::Completed(_)), None]) => {
                self.servers.moves_responses()
            }
            _ => false,
        }
    }

    /// Counts first, because a list can repair what the count lacks.
    async fn is_listed(&self) -> bool {
        let gateway = self.gateway(1);
        gateway.operator().unknown_ids().await.is_ok_and(|ids| ids.count == 1)
            && gateway.unknown_keys().list(None).await.is_ok_and(|page| page.keys.len() == 1)
    }

    async fn eventually(&self, rule: u8, holds: impl AsyncFn() -> bool, otherwise: &str) {
        let (until, mut pause) = (Instant::now() + PATIENCE, Duration::from_millis(50));
        while !holds().await {
            if Instant::now() >= until {
                return self.check(rule, false, otherwise);
            }
            sleep(pause).await;
            pause = Duration::from_secs(1).min(2 * pause);
        }
    }

    /// Asks each gateway for the key and for a new one, after all faults have healed.
    pub(super) async fn check_end(self: &Arc<Self>) {
        for gateway in 0..GATEWAYS {
            let heard = self.send(gateway, self.gateway(gateway)).await;
            let is_final = match heard {
                Heard::Problem { code, .. } => {
                    code == "outcome-unknown" || code == "not-replayable"
                }
                Heard::Paid(_) | Heard::Refusal => true,
            };
            self.check(6, is_final, "a retry is refused after the faults");
        }
        self.settle().await;
        for gateway in 0..GATEWAYS {
            self.book.lock().next_order();
            let heard = self.send(gateway, self.gateway(gateway)).await;
            self.check(6, matches!(heard, Heard::Paid(_)), "the next payment fails");
        }
    }
}
