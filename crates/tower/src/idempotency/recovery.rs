//! How a route recovers from a lost response or a lapsed lease.

use std::{sync::Arc, time::Duration};

use oncegate_core::domain::{
    Annex, AttemptLimit, Clock, Forwarded, KeyForm, NotResent, ResendMark, Timestamp,
};
use oncegate_ledger::{Entry, KeyState, Takeover};

use super::{
    Protection,
    outcome::{Resends, Terms},
    section::resend::ResendLimits,
};
use crate::{
    call::Guarantee,
    probe::{Options, Release, Rule},
};

/// What a route's settings add up to.
#[derive(Clone, Debug)]
pub struct Recovery {
    pub resend: Resend,
    pub probe: Probing,
    pub on_lapse: OnLapse,
    /// Set if a request that is turned away before its body has not run.
    pub expect_continue: Option<Guarantee>,
}

/// Whether the retry of an unknown key is sent, and why that is safe.
#[derive(Clone, Debug)]
pub enum Resend {
    Never,
    /// `unknown_outcome: retry`: the route accepts that a request runs up to this many times.
    Blindly(u32),
    /// `retry.within`: the API recognises the key that it gets.
    WithKey(ResendLimits),
    /// `receipts`: the API records a receipt in the transaction of the payment.
    WithReceipt {
        guarantee: Guarantee,
        limits: ResendLimits,
    },
}

/// Whether the gateway asks the API about an unknown key.
#[derive(Clone, Debug)]
pub enum Probing {
    Never,
    Asks,
    /// `release_after`: it also frees a key of which the API knows nothing after some time.
    Frees(Arc<Rule>, Arc<Release>),
}

/// `on_session_loss`, with the longest time for which the call can go on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnLapse {
    Abort,
    Pause(Duration),
    Settle(Duration),
}

// === impl Recovery ===

impl Recovery {
    pub fn of(settings: &Protection) -> Self {
        let policy = &settings.policy;
        let resend = match (settings.receipts.clone(), settings.resend_limits.clone()) {
            (Some(guarantee), Some(limits)) => Resend::WithReceipt { guarantee, limits },
            (None, Some(limits)) => Resend::WithKey(limits),
            (_, None) => match policy.takeover {
                Takeover::Never => Resend::Never,
                Takeover::UpTo(attempts) => Resend::Blindly(attempts),
            },
        };
        let probe = match (&settings.probe, &settings.probe_options.release) {
            (None, _) => Probing::Never,
            (Some(_), None) => Probing::Asks,
            (Some(rule), Some(release)) => Probing::Frees(Arc::clone(rule), Arc::clone(release)),
        };
        let on_lapse = match (policy.settles_within, settings.pauses_within) {
            (Some(limit), _) => OnLapse::Settle(limit),
            (None, Some(limit)) => OnLapse::Pause(limit),
            (None, None) => OnLapse::Abort,
        };
        Self { resend, probe, on_lapse, expect_continue: settings.expect_continue.clone() }
    }

    pub(super) fn receipts(&self) -> Option<&Guarantee> {
        match &self.resend {
            Resend::WithReceipt { guarantee, .. } => Some(guarantee),
            Resend::Never | Resend::Blindly(_) | Resend::WithKey(_) => None,
        }
    }

    /// The settings that the API can contradict.
    pub(super) fn guarantees(&self) -> impl Iterator<Item = &Guarantee> {
        self.expect_continue.iter().chain(self.receipts())
    }

    /// The names of those that it has contradicted.
    pub fn suspended(&self) -> Vec<&'static str> {
        self.guarantees().filter_map(Guarantee::suspended).collect()
    }

    /// Shows that no setting is suspended, when the route takes effect and when a reload replaces it.
    pub fn reset_metrics(&self) {
        self.guarantees().for_each(Guarantee::reset_metric);
    }

    /// Whether the route has `receipts.attempts`.
    pub(super) fn limits_attempts_of_receipts(&self) -> bool {
        let Resend::WithReceipt { limits, .. } = &self.resend else { return false };
        limits.attempts != ResendLimits::ANY_ATTEMPTS
    }

    pub fn has_probe(&self) -> bool {
        !matches!(self.probe, Probing::Never)
    }

    pub(super) fn pauses_within(&self) -> Option<Duration> {
        let OnLapse::Pause(limit) = self.on_lapse else { return None };
        Some(limit)
    }

    /// What the route can rely on at this moment.
    pub(super) fn terms(&self) -> Terms {
        let resends = match &self.resend {
            Resend::Never | Resend::Blindly(_) => Resends::WithoutGuarantee,
            Resend::WithKey(_) => Resends::WithKey,
            Resend::WithReceipt { guarantee, .. } => {
                Resends::WithReceipt { holds: guarantee.holds() }
            }
        };
        Terms { resends, has_probe: self.has_probe() }
    }

    /// The mark of a request that arrives now, by which its retries are sent.
    pub(super) fn resend_mark(
        &self,
        clock: &Clock,
        form: impl FnOnce() -> KeyForm,
    ) -> Option<ResendMark> {
        let (forwarded, limits) = match &self.resend {
            Resend::WithKey(limits) => {
                (Forwarded::Key { to: Arc::clone(&limits.destination), form: form() }, limits)
            }
            Resend::WithReceipt { guarantee, limits } if guarantee.holds() => {
                (Forwarded::Receipt, limits)
            }
            Resend::Never | Resend::Blindly(_) | Resend::WithReceipt { .. } => return None,
        };
        let limit = Some(AttemptLimit { max: limits.attempts, unsent: 0 });
        Some(ResendMark { since: clock.wall(), length: limits.within, forwarded, limit })
    }
}

// === impl Protection ===

impl Protection {
    /// Whether the route has `receipts` or `retry.within`.
    pub fn resends(&self) -> bool {
        self.resend_limits.is_some()
    }

    /// Makes sure that nobody asks the API about a key of this route.
    pub fn remove_probe(&mut self) {
        self.probe = None;
        self.probe_options = Options::default();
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
            let retry = Recovery::of(self).resend_mark(clock, form).ok_or(NotResent::Suspended)?;
            retry.follow(stored.clone(), entry.attempt, entry.cause).map(|(_, end)| end)
        })
    }
}
