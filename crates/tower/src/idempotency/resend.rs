//! Gives requests the mark by which their route resends unknown keys.

use std::sync::Arc;

use oncegate_core::domain::{
    Annex, AttemptLimit, Clock, Forwarded, KeyForm, NotResent, ResendMark, Timestamp,
};
use oncegate_ledger::{Entry, KeyState};

use super::Protection;

impl Protection {
    /// Whether the route has `receipts` or `retry.within`.
    pub fn resends(&self) -> bool {
        self.receipts.is_some() || self.resend_limits.is_some()
    }

    /// Until when the retry of a key is sent, or why it isn't. `None` unless the key is unknown and the
    /// route [resends](Self::resends).
    pub fn resent_until(
        &self,
        entry: &Entry,
        clock: &Clock,
    ) -> Option<Result<Timestamp, NotResent>> {
        (self.resends() && entry.state == KeyState::Unknown).then(|| {
            let Annex { resend: stored, replaced, .. } = entry.annex();
            if replaced.is_some() != self.order.replaces_key {
                return Err(NotResent::ForwardedDifferently);
            }
            // Assumes that the client writes its key as before.
            let form = || match stored.as_ref().map(|mark| &mark.forwarded) {
                Some(Forwarded::Key { form, .. }) => *form,
                Some(Forwarded::Receipt) | None => KeyForm::Bare,
            };
            let retry = self.resend_mark(clock, form).ok_or(NotResent::Suspended)?;
            retry.follow(stored, entry.attempt, entry.cause).map(|(_, end)| end)
        })
    }

    /// The mark of a request that arrives now.
    pub(super) fn resend_mark(
        &self,
        clock: &Clock,
        form: impl FnOnce() -> KeyForm,
    ) -> Option<ResendMark> {
        let limits = self.resend_limits.as_ref();
        let within = limits.and_then(|it| it.within);
        let (forwarded, length) = if self.receipts.is_some() {
            let retention = self.receipt_retention()?;
            (Forwarded::Receipt, within.unwrap_or(retention))
        } else {
            (Forwarded::Key { to: Arc::clone(&limits?.destination), form: form() }, within?)
        };
        let limit = limits.map(|it| AttemptLimit { max: it.attempts, unsent: 0 });
        Some(ResendMark { since: clock.wall(), length, forwarded, limit })
    }
}
