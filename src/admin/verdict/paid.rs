//! The first question: may this key have paid?

use std::collections::BTreeMap;

use crate::admin::types::{Answer, Key, Paid, State};

/// Counts the keys that may have paid.
#[derive(Debug, Default)]
pub(crate) struct Payments {
    /// The keys with a 2xx, by their route.
    pub(crate) successes: BTreeMap<String, usize>,
    pub(crate) redirected: usize,
    /// The keys that are [`Paid::Maybe`].
    pub(crate) open: usize,
}

pub(crate) fn paid(key: &Key) -> Paid {
    judge(key).0
}

/// The text is a phrase, which can follow a status.
pub(super) fn answer(key: &Key) -> Answer<Paid> {
    let (code, phrase) = judge(key);
    let has_several_attempts = key.earlier_attempt_may_have_run && !key.is_event();
    let text = match (has_several_attempts, by_last_attempt(key).0) {
        (false, _) => phrase.to_owned(),
        (true, Paid::No) => format!("{phrase}, but an earlier attempt may have paid"),
        (true, _) => format!("{phrase}, and an earlier attempt may have run, too"),
    };
    Answer { code, text }
}

fn judge(key: &Key) -> (Paid, &'static str) {
    if key.is_event() {
        let phrase = match key.status() {
            Some(..300) => "the event was handled",
            Some(_) | None => "the event may or may not be handled",
        };
        return (Paid::No, phrase);
    }
    match by_last_attempt(key) {
        // The API can refuse a resend because the first attempt has paid.
        (Paid::No, phrase) if key.earlier_attempt_may_have_run => (Paid::Maybe, phrase),
        judged => judged,
    }
}

fn by_last_attempt(key: &Key) -> (Paid, &'static str) {
    let in_shadow_mode = || key.watched.as_ref()?.returned.as_ref()?.get(..3)?.parse().ok();
    let is_hop = key.response.as_ref().is_some_and(|response| response.next_hop);
    match key.status().or_else(in_shadow_mode) {
        None if key.state == State::InProgress => (Paid::Maybe, "the payment is running"),
        None => (Paid::Maybe, "the payment may have run"),
        Some(201) => (Paid::Yes, "success"),
        Some(202) => (Paid::Accepted, "it was accepted, and may have been paid since"),
        // Some APIs decline a payment with a 200.
        Some(..300) => (Paid::Yes, "no error from the API"),
        Some(302 | 303) if !is_hop => {
            (Paid::Redirected, "redirect, which can also follow a refusal")
        }
        Some(300..400) => (Paid::No, "redirect to another address"),
        Some(400..500) => (Paid::No, "refused by the API"),
        Some(500..) => (Paid::Maybe, "failure, but it may have run"),
    }
}

// === impl Payments ===

impl Payments {
    pub(crate) fn of<'a>(keys: impl IntoIterator<Item = &'a Key>) -> Self {
        let mut payments = Self::default();
        for key in keys {
            match paid(key) {
                Paid::Yes | Paid::Accepted => {
                    *payments.successes.entry(key.route.clone()).or_default() += 1;
                }
                Paid::Redirected => payments.redirected += 1,
                Paid::Maybe => payments.open += 1,
                Paid::No => {}
            }
        }
        payments
    }

    /// The keys with a 2xx or a redirect.
    pub(crate) fn paid(&self) -> usize {
        self.successes.values().sum::<usize>() + self.redirected
    }

    pub(crate) fn possible(&self) -> usize {
        self.paid() + self.open
    }
}
