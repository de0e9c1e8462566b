//! What the gateway knows about one key.

use crate::{
    admin::{
        types::{self, HoldReason, Paid, State},
        verdict,
    },
    reconcile::{
        names::{Name, Names},
        periods::{Millis, SECOND, read_time},
    },
};

/// A first attempt that ends in one of these ways, and this soon, shows no stalled server.
const QUICK_CAUSES: [&str; 3] = ["interrupted", "status-502", "status-503"];
const QUICK: Millis = 5 * SECOND;

#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub(in crate::reconcile) struct Key {
    pub(super) id: [u8; 32],
    pub(in crate::reconcile) fencing_token: u64,
    /// Its number in the list, which no other key has.
    pub(in crate::reconcile) place: u32,
    pub(in crate::reconcile) route: Name,
    /// The method and the path. Empty if the route doesn't store them.
    pub(in crate::reconcile) request: Name,
    /// The route and the request, without the ids in its path.
    pub(in crate::reconcile) kind: Name,
    /// The value of the reference that names orders. It can be empty.
    pub(in crate::reconcile) reference: Name,
    /// The same for all similar references.
    pub(in crate::reconcile) order: Name,
    pub(in crate::reconcile) state: State,
    pub(in crate::reconcile) paid: Paid,
    /// Why the outcome is unknown, like `timed-out`.
    pub(in crate::reconcile) cause: Name,
    /// That of the stored response.
    pub(in crate::reconcile) status: Option<u16>,
    /// A completed key has forgotten when it began, so this equals `since`.
    pub(in crate::reconcile) begun: Millis,
    pub(in crate::reconcile) since: Millis,
    /// The seconds from `since` until it expires. [`u32::MAX`] if it never does.
    lifetime: u32,
    /// Its seconds in the list.
    age: u32,
    pub(in crate::reconcile) awaits_retry: bool,
    /// Whether the gateway has its own reason to think that the payment ran, or still runs.
    pub(in crate::reconcile) may_have_run: bool,
    /// A busy API has a stored 5xx or a quick failure every few minutes, without any stall.
    pub(in crate::reconcile) may_show_a_stall: bool,
    /// Whether an operator stored the response.
    is_decided: bool,
}

// === impl Key ===

impl Key {
    /// The key has no reference yet.
    pub(super) fn new(key: &types::Key, place: u32, names: &mut Names) -> Result<Self, String> {
        let mut id = [0; 32];
        hex::decode_to_slice(&key.id, &mut id).map_err(|_| "an id is not 64 hex digits")?;
        let time = |text: &str| read_time(text).ok_or("a time is not written by RFC 3339");
        let since = time(&key.since)?;
        let begun = key.begun_at.as_deref().map_or(Ok(since), time)?;
        let age = u32::try_from(key.age_seconds).map_err(|_| "an age is too large")?;
        let expires = key.expires_at.as_deref().map(time).transpose()?;
        let lifetime = expires.map(|expires| (expires - since).max(0) / SECOND);
        let request = key.request.method.as_ref().zip(key.request.path.as_ref());
        let cause = key.cause.as_deref().unwrap_or_default();
        let is_quick = QUICK_CAUSES.contains(&cause) && since - begun <= QUICK && key.attempt == 1;
        let was_found = key.probe.as_ref().is_some_and(|probe| probe.result.is_finding())
            || key.release_held_back.as_ref().is_some_and(|held| held.reason == HoldReason::Found);
        Ok(Self {
            id,
            fencing_token: key.fencing_token,
            place,
            route: names.add(&key.route),
            request: names
                .add(&request.map_or_default(|(method, path)| format!("{method} {path}"))),
            kind: Name::EMPTY,
            reference: Name::EMPTY,
            order: Name::EMPTY,
            state: key.state,
            paid: verdict::paid(key),
            cause: names.add(cause),
            status: key.status(),
            begun,
            since,
            lifetime: lifetime.and_then(|it| it.try_into().ok()).unwrap_or(u32::MAX),
            age,
            awaits_retry: key.awaits_retry_until.is_some(),
            may_have_run: key.earlier_attempt_may_have_run
                || key.may_still_run_seconds > 0
                || was_found,
            may_show_a_stall: key.state == State::Unknown && !is_quick,
            is_decided: key.decided_by.is_some(),
        })
    }

    pub(in crate::reconcile) fn id(&self) -> String {
        hex::encode(self.id)
    }

    /// When the gateway listed the key, by its own clock.
    pub(in crate::reconcile) fn listed(&self) -> Millis {
        self.since + Millis::from(self.age) * SECOND
    }

    /// For how long it is kept. `None` if it never expires.
    pub(in crate::reconcile) fn retention(&self) -> Option<Millis> {
        (self.lifetime < u32::MAX).then(|| Millis::from(self.lifetime) * SECOND)
    }

    /// What the key does with its order, such as authorize or capture. A retry has the same.
    pub(in crate::reconcile) const fn step(&self) -> (Name, Name) {
        (self.route, self.request)
    }

    /// The status of the API's own response.
    fn returned(&self) -> Option<u16> {
        self.status.filter(|_| !self.is_decided)
    }

    pub(in crate::reconcile) fn has_succeeded(&self) -> bool {
        self.returned().is_some() && matches!(self.paid, Paid::Yes | Paid::Accepted)
    }

    pub(in crate::reconcile) fn was_declined(&self) -> bool {
        self.returned() == Some(402)
    }

    pub(in crate::reconcile) fn has_5xx(&self) -> bool {
        matches!(self.returned(), Some(500..))
    }

    /// Whether it may have paid, and is unknown or has a stored 5xx. The exports decide about these keys.
    pub(in crate::reconcile) fn is_open(&self) -> bool {
        self.paid == Paid::Maybe && (self.state == State::Unknown || self.has_5xx())
    }

    /// Whether the API refused it after an earlier attempt that may have paid.
    pub(in crate::reconcile) fn was_refused_late(&self) -> bool {
        self.paid == Paid::Maybe && matches!(self.returned(), Some(..500))
    }
}
