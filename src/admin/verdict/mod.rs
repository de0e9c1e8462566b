//! Says what keys, searches and reports mean. Each question has one function, for all screens.
//!
//! | question | function |
//! |---|---|
//! | May this key have paid? | [`paid()`] |
//! | Which keys of an order may have one caller? | [`by_caller`] |
//! | What does a retry get, now and after each decision? | [`retry()`] |
//! | What must the reader of a search, a report or a status know? | [`of_search`], [`of_report`] and [`of_status`] |
//!
//! They read only the [types](super::types) of the admin API. So the gateway calls them for the console, and the
//! commands call them on what a gateway has sent.

mod callers;
mod paid;
mod release;
mod report;
mod retry;
mod search;
mod status;
#[cfg(test)]
pub(crate) mod tests;
pub(crate) mod words;

pub(crate) use self::{
    callers::{are_different_callers, by_caller},
    paid::{Payments, paid},
    release::{hold, releasable, release, too_early},
    report::{
        Evidence, advice_about_blocked, blocks, is_second_payment, not_ready, of_report,
        shadow_verdict, unproven_cure,
    },
    retry::{Moment, retry, retry_of_undecided},
    search::of_search,
    status::of_status,
};
use super::types::{Key, Route, State, Unprotected, Verdict};

/// All answers about one key. `route` is `None` if the gateway has no route with the name that the key has.
pub(crate) fn of_key(key: &Key, route: Option<&Route>, was_unprotected: &[Unprotected]) -> Verdict {
    let at = |moment| retry(key, route, moment);
    Verdict {
        paid: paid::answer(key),
        retry: at(Moment::Now),
        after_resolve: (key.state == State::Unknown).then(|| at(Moment::Resolved)),
        after_release: at(Moment::Released),
        too_early: too_early(key.may_still_run_seconds, "it"),
        release: release(key, route, was_unprotected),
    }
}
