//! The second question: what does a retry get, now and after each decision?
//!
//! `tests/gateway/operator/verdicts` compares each answer with a real retry.

use super::words::{code, minute};
use crate::admin::types::{Answer, Key, Retry, Route, State, SwitchedOff};

/// When the retry comes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Moment {
    Now,
    Resolved,
    /// Or expired.
    Released,
}

/// `route` is `None` if the gateway has no route with the name that the key has.
pub(crate) fn retry(key: &Key, route: Option<&Route>, moment: Moment) -> Answer<Retry> {
    let code = judge(key, route, moment);
    let mut text = match (code, moment) {
        (Retry::Replayed, Moment::Resolved) => {
            format!("{} get the response that you store, and don't run.", noun(key))
        }
        (Retry::Replayed | Retry::StatusOnly | Retry::NotReplayable | Retry::Resent, _) => {
            about_stored(code, key)
        }
        _ => in_general(code, &key.route, route),
    };
    let is_refused = matches!(code, Retry::Refused | Retry::Probed);
    if let Some(end) = key.expires_at.as_ref().filter(|_| is_refused) {
        text = format!("{text} The key expires at {}. After that, a retry runs.", minute(end));
    }
    if key.is_order() && (is_refused || matches!(code, Retry::Replayed | Retry::NotReplayable)) {
        text += " A different request for this order, such as one with another card, doesn't run either.";
    }
    if moment == Moment::Resolved && route.is_some_and(|it| it.mode == Some(SwitchedOff::Bypass)) {
        text += " The response that you store is replayed once the bypass has ended.";
    }
    let is_open = route.is_some_and(|it| it.circuit_open || it.circuit_open_for_one_caller);
    if is_open && matches!(code, Retry::Runs | Retry::Resent) {
        text += " While the circuit breaker is open, it can get 503 instead.";
    }
    Answer { code, text }
}

fn judge(key: &Key, route: Option<&Route>, moment: Moment) -> Retry {
    let route = match asking_the_ledger(route) {
        Ok(route) => route,
        Err(retry) => return retry,
    };
    let is_free = moment == Moment::Released || key.watched.is_some();
    match (&key.response, key.state) {
        _ if is_free && route.mode == Some(SwitchedOff::Retire) => Retry::Unprotected,
        _ if is_free => Retry::Runs,
        _ if moment == Moment::Resolved => Retry::Replayed,
        (Some(response), _) if response.replayable => Retry::Replayed,
        (Some(response), _) if key.is_event() && response.status < 300 => Retry::StatusOnly,
        (Some(_), _) => Retry::NotReplayable,
        (None, State::InProgress) => Retry::Waits,
        (None, _) if key.awaits_retry_until.is_some() => Retry::Resent,
        (None, _) => retry_of_undecided(Some(route), key.attempt, key.request.keyless),
    }
}

/// The part of [`retry`] for an unknown key that awaits no resend. It needs no whole key.
pub(crate) fn retry_of_undecided(route: Option<&Route>, attempt: u32, is_keyless: bool) -> Retry {
    match asking_the_ledger(route) {
        Err(retry) => retry,
        Ok(Route { blind_attempts: None, .. }) => Retry::Uncertain,
        Ok(Route { blind_attempts: Some(attempts), .. }) if attempt < *attempts => Retry::RunsAgain,
        Ok(route) if route.probe && !is_keyless => Retry::Probed,
        Ok(_) => Retry::Refused,
    }
}

/// The route, or else what each retry gets whatever the ledger has.
fn asking_the_ledger(route: Option<&Route>) -> Result<&Route, Retry> {
    let route = route.ok_or(Retry::Uncertain)?;
    let asks = route.protected || route.mode == Some(SwitchedOff::Retire);
    if asks { Ok(route) } else { Err(Retry::Unprotected) }
}

fn noun(key: &Key) -> &'static str {
    match (key.is_event(), key.request.keyless) {
        (true, _) => "Deliveries",
        (false, true) => "Equal requests",
        (false, false) => "Retries",
    }
}

/// The sentence for an answer that depends on what the key has stored.
fn about_stored(retry: Retry, key: &Key) -> String {
    let until =
        |time: &Option<String>| time.as_ref().map_or_default(|it| format!(" until {}", minute(it)));
    let Some(response) = &key.response else {
        let until = until(&key.awaits_retry_until);
        return format!(
            "You need not decide. A retry is sent with its receipt or key{until}, so the payment runs once."
        );
    };
    let (noun, status, until) = (noun(key), response.status, until(&key.expires_at));
    let why = if response.erased {
        "An operator has erased the response."
    } else {
        "The body was too large to store, or a limit on stored responses was reached."
    };
    if retry == Retry::Replayed {
        format!("{noun} get {status}{until}.")
    } else if retry == Retry::StatusOnly {
        format!("{noun} get {status} without a body{until}. {why}")
    } else {
        format!("{noun} get 409 `not-replayable`{until}, and don't run. {why}")
    }
}

/// The sentence that fits all keys with this answer on the route with this `name`.
pub(super) fn in_general(retry: Retry, name: &str, route: Option<&Route>) -> String {
    let Some(route) = route else {
        return format!(
            "This gateway has no route {}, so it can't say what a retry gets.",
            code(name)
        );
    };
    let (one, many) = if route.webhook { ("delivery", "Deliveries") } else { ("retry", "Retries") };
    match retry {
        Retry::Replayed | Retry::StatusOnly | Retry::NotReplayable => {
            format!("{many} don't reach the API.")
        }
        Retry::Waits => format!("A {one} waits for the running attempt, or gets 409."),
        Retry::Refused => format!("{many} are refused with 409 until somebody decides."),
        Retry::Probed => {
            format!("{many} are refused with 409 until the probe or a person settles the key.")
        }
        Retry::Resent => format!("A {one} is sent with its receipt or key."),
        Retry::RunsAgain | Retry::Runs if route.webhook => "The next delivery runs.".to_owned(),
        Retry::RunsAgain => {
            "The next retry runs again, because the route has `unknown_outcome: retry`.".to_owned()
        }
        Retry::Runs => "The next retry runs the payment.".to_owned(),
        Retry::Unprotected => {
            let why = match route.mode {
                Some(SwitchedOff::Bypass) => "protection is bypassed",
                Some(SwitchedOff::Retire) => "the route is retired, and protects only stored keys",
                None if route.watched => "the route is in shadow mode",
                None => "the route has no protection",
            };
            format!("Each {one} reaches the API, because {why}.")
        }
        Retry::Uncertain => {
            "A retry gets 409, unless the route is a webhook's or has `unknown_outcome: retry`."
                .to_owned()
        }
    }
}
