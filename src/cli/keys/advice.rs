//! Says what the retries of a key get, and what a person can do about it.

use serde_json::Value;

use super::table::{is_releasable, word};

const ADVICE: &str = "
The request may have run. Look it up at the API, by its key, its request id or a reference. Then decide:

  oncegate keys resolve --help    if it ran: retries get the response that you store
  oncegate keys release --help    if it did not run: the next retry runs
";

const AWAITS_RETRY: &str = "
The client's next retry is sent with the same receipt or key, and settles the key. You need not decide.
";

const AWAITS_PROBE: &str = "
The probe keeps asking. It stores the response or frees the key, so decide only if you can't wait.
";

const WATCHED: &str = "
This request ran in shadow mode, which stores no response. A retry runs again, also after the switch to protection.
";

const RELEASE: &str = "the request must run again: oncegate keys release --completed";

/// What the retries of a completed key get.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Replay {
    Whole,
    /// The sender of a webhook gets its success, also if the body is not stored.
    OnlyStatus,
    /// The body is not stored, because of its size, a limit or an erasure.
    Refused,
}

/// Says what to do about a key, if a person must decide.
pub(super) fn advice(key: &Value) -> String {
    match (key["state"].as_str(), key["awaits_retry_until"].as_str()) {
        (Some("unknown"), None) => match key["release_after"]["missing"].as_str() {
            Some("time" | "control") => AWAITS_PROBE.to_owned(),
            Some(_) | None => ADVICE.to_owned(),
        },
        (_, Some(_)) => AWAITS_RETRY.to_owned(),
        (_, None) if key["watched"].is_object() => WATCHED.to_owned(),
        (_, None) => about_response(key),
    }
}

/// Empty without a response, and for one that is replayed and needs no person.
fn about_response(key: &Value) -> String {
    let replay = Replay::of(key);
    let retries = match replay {
        Replay::Whole => "Each retry gets this response",
        Replay::OnlyStatus => "Each retry gets this status, without the body",
        Replay::Refused => "Each retry gets 409 `not-replayable`",
    };
    if is_handled_event(key) {
        format!("\n{retries}. If {RELEASE}\n")
    } else if is_releasable(key) && !is_success(key) {
        format!(
            "\n{retries}, but the buyer may have been charged. Look the payment up at the provider.\n\
             If nothing was paid and {RELEASE}\n"
        )
    } else if replay == Replay::Whole {
        String::new()
    } else {
        format!("\n{retries}, and does not run.\n")
    }
}

/// Formats the result of a decision, and its consequence.
pub(super) fn decided(key: &Value) -> String {
    let (id, state) = (word(&key["id"]), word(&key["state"]));
    let status = word(&key["response"]["status"]);
    let got = match Replay::of(key) {
        Replay::Whole => status,
        Replay::OnlyStatus => format!("{status} without a body"),
        Replay::Refused => "409".to_owned(),
    };
    let retries = format!("retries get {got} until {}", word(&key["expires_at"]));
    match &*state {
        "completed" if key["watched"].is_object() => {
            format!("{id} ran in shadow mode: no response is stored, and a retry runs again\n")
        }
        "completed" if key["response"]["erased"] == true => {
            format!("the response of {id} is erased: {retries}\n")
        }
        "completed" => format!("{id} is completed: {retries}\n"),
        "absent" => format!("{id} is free: the next request with this key runs\n"),
        _ => format!("{id} is {state}\n"),
    }
}

fn is_success(key: &Value) -> bool {
    matches!(key["response"]["status"].as_u64(), Some(..300))
}

/// Only an order and the event of a webhook can be released after a success.
fn is_handled_event(key: &Value) -> bool {
    is_success(key) && is_releasable(key) && key["response"]["order"] != true
}

// === impl Replay ===

impl Replay {
    fn of(key: &Value) -> Self {
        match key["response"]["replayable"].as_bool() {
            Some(true) | None => Self::Whole,
            Some(false) if is_handled_event(key) => Self::OnlyStatus,
            Some(false) => Self::Refused,
        }
    }
}
