//! What happens to one key if no request to the ledger fails.

use std::{sync::Arc, time::Duration};

use oncegate_tower::Builder;
use tokio::time::sleep;

use super::{
    api::{CALL, PAYS, Reply},
    people::Decision,
    rules::Due,
    saboteur::Loss,
    stage::Stage,
};

/// Except in `NewPayment`, `Replay` and `Release`, a second client retries at the other gateway during the call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Story {
    NewPayment,
    WaitingRetry,
    /// A retry comes after the response.
    Replay,
    /// The API returns 429, and only its client retries.
    Release,
    ReleaseWithWaitingRetry,
    /// After the decision, the client tries again.
    LostResponse(Decision),
    SessionLostBeforeSending(Loss),
    SessionLostBeforeResponse(Loss),
    /// The call is aborted, and the key stays unknown.
    SessionLostDuringLongCall(Loss),
    /// The client can't get its response at once, because the cut lasts for longer than it waits.
    LongCut(Loss),
    /// ZooKeeper keeps such a body in its record store.
    LargeResponse,
    TooLargeResponse,
    /// The first response has expired, and the key runs again.
    Expiry,
    /// The same, after ZooKeeper's sweeper has deleted that response.
    ExpiryWithSweep,
    /// The response is lost, and the route has `unknown_outcome: retry`.
    Resend,
    /// The API returns 429 for the first resend, which must not free the key.
    RefusedResend,
}

pub(super) const STORIES: [Story; 21] = [
    Story::NewPayment,
    Story::WaitingRetry,
    Story::Replay,
    Story::Release,
    Story::ReleaseWithWaitingRetry,
    Story::LostResponse(Decision::Resolve),
    Story::LostResponse(Decision::Release),
    Story::SessionLostBeforeSending(Loss::Expired),
    Story::SessionLostBeforeSending(Loss::GivenUp),
    Story::SessionLostBeforeResponse(Loss::Expired),
    Story::SessionLostBeforeResponse(Loss::GivenUp),
    Story::SessionLostDuringLongCall(Loss::Expired),
    Story::SessionLostDuringLongCall(Loss::GivenUp),
    Story::LongCut(Loss::Expired),
    Story::LongCut(Loss::GivenUp),
    Story::LargeResponse,
    Story::TooLargeResponse,
    Story::Expiry,
    Story::ExpiryWithSweep,
    Story::Resend,
    Story::RefusedResend,
];

// === impl Story ===

impl Story {
    pub(super) fn resends(self) -> bool {
        matches!(self, Self::Resend | Self::RefusedResend)
    }

    pub(super) fn sweeps(self) -> bool {
        self == Self::ExpiryWithSweep
    }

    /// Whether the client of a call may get 503 instead of its response. Its retry must still get that response.
    pub(super) fn outlasts_waiting(self) -> bool {
        matches!(self, Self::LongCut(_))
    }

    pub(super) fn loses_session(self) -> bool {
        let loses =
            |reply: &Reply| !matches!(reply, Reply::Pays(_) | Reply::Refuses | Reply::Breaks);
        self.script().iter().any(loses)
    }

    pub(super) fn configure(self, builder: Builder) -> Builder {
        if self.resends() {
            builder.set("idempotency.unknown_outcome", "retry")
        } else if self.outlasts_waiting() {
            builder.set("ledger.timeout", "1s")
        } else {
            builder
        }
    }

    fn script(self) -> Vec<Reply> {
        match self {
            Self::NewPayment
            | Self::WaitingRetry
            | Self::Replay
            | Self::Expiry
            | Self::ExpiryWithSweep => vec![PAYS],
            Self::Release | Self::ReleaseWithWaitingRetry => vec![Reply::Refuses],
            Self::LostResponse(_) | Self::Resend => vec![Reply::Breaks],
            Self::SessionLostBeforeSending(loss) => vec![Reply::LosesSessionBeforeSending(loss)],
            Self::SessionLostBeforeResponse(loss) | Self::LongCut(loss) => {
                vec![Reply::LosesSessionBeforeResponse(loss)]
            }
            Self::SessionLostDuringLongCall(loss) => vec![Reply::LosesSessionAndHangs(loss)],
            Self::LargeResponse => vec![Reply::Pays(100_000)],
            Self::TooLargeResponse => vec![Reply::Pays(200_000)],
            Self::RefusedResend => vec![Reply::Breaks, Reply::Refuses],
        }
    }
}

// === impl Stage ===

impl Stage {
    /// Plays the part of the story in which nothing fails.
    pub(super) async fn prepare(self: &Arc<Self>) {
        // Large bodies only go to a record store once a response has left ZooKeeper.
        if self.servers.moves_responses() {
            self.pay(0).await;
            self.let_response_move().await;
            self.book.lock().next_order();
        }
        // After five seconds, ZooKeeper's elected gateway adds all missing hints once. That would hide a mistake.
        if matches!(self.story, Story::LostResponse(_)) {
            sleep(Duration::from_millis(5200)).await;
        }
        if matches!(self.story, Story::Expiry | Story::ExpiryWithSweep) {
            self.send(0, &self.with_retention("1s").await).await;
            self.book.lock().due = Due::Free;
            // The story begins just before the response expires, so that the sweeper's requests count.
            sleep(Duration::from_millis(900)).await;
        }
        self.book.lock().script = self.story.script().into();
    }

    /// Waits until the response has left for the record store, if there is one.
    async fn let_response_move(&self) {
        while self.servers.moves_responses()
            && matches!(self.servers.writes().last(), Some(Some(_)))
        {
            sleep(CALL).await;
        }
    }

    /// Plays the part of the story in which requests fail.
    pub(super) async fn tell(self: &Arc<Self>) {
        if matches!(self.story, Story::Expiry | Story::ExpiryWithSweep) {
            sleep(Duration::from_secs(3)).await;
        }
        if matches!(self.story, Story::NewPayment | Story::Replay | Story::Release) {
            self.pay(0).await;
        } else {
            let retry = async {
                sleep(CALL / 2).await;
                self.pay(1).await;
            };
            tokio::join!(biased; self.pay(0), retry);
        }
        if let Story::LostResponse(decision) = self.story {
            self.decide(decision).await;
            self.pay(0).await;
        }
        if self.story == Story::Replay {
            self.let_response_move().await;
            self.pay(1).await;
        }
    }
}
