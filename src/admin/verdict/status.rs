//! The third question, for a status: which payments are refused, or have less protection than usual?

use super::words::{minute, printable, routes_named, several};
use crate::admin::types::{
    Mood, Notice, RefusedLately, Route, Status, SwitchedOff, Topic, Unprotected,
};

/// The settings that the API can contradict, and what that means.
const SUSPENDED: [(Topic, &str, &str); 2] = [
    (
        Topic::Receipts,
        "receipts",
        "The API responded without its receipt, so a payment may have run twice. Unknown keys now need a person. \
         Don't reload or restart any gateway before you have decided about them, or they can run again.",
    ),
    (
        Topic::ExpectContinue,
        "expect_continue",
        "The API does not wait for the body as the setting promises, so this gateway ignores it.",
    ),
];

/// It covers only the gateway that has sent the status.
pub(crate) fn of_status(status: &Status) -> Vec<Notice> {
    let mut notices = open_circuits(status);
    notices.extend(refusals(status, !notices.is_empty()));
    notices.extend(weakened(status));
    notices
}

pub(super) fn routes_where(status: &Status, fits: impl Fn(&Route) -> bool) -> Option<String> {
    routes_named(status.routes.iter().filter(|route| fits(route)).map(|route| &route.name))
}

fn open_circuits(status: &Status) -> Vec<Notice> {
    let unsent = match status.refused_lately.upstream_unreachable {
        0 => String::new(),
        count => format!(
            " In the last {} seconds, {} did not reach the API.",
            RefusedLately::SECONDS,
            several(count, "request")
        ),
    };
    let for_all = routes_where(status, |route| route.circuit_open).map(|routes| {
        let text = format!(
            "The API keeps failing, for one operation or for the whole route. New payments of that kind get 503, \
             except for a few trials. Their keys stay free for a retry.{unsent}"
        );
        let title = format!("The circuit breaker is open on {routes}");
        Notice::new(Topic::Circuit, Mood::Bad, title, text)
    });
    let for_one = routes_where(status, |route| route.circuit_open_for_one_caller).map(|routes| {
        let text = format!(
            "The API keeps failing for that caller. Its new payments get 503, except for a few trials, and their \
             keys stay free for a retry. This doesn't hold back other callers.{unsent}"
        );
        let title = format!("The circuit breaker is open for one caller on {routes}");
        Notice::new(Topic::CircuitOfCaller, Mood::Bad, title, text)
    });
    for_all.into_iter().chain(for_one).collect()
}

/// The notice of an open circuit has the requests that did not reach the API.
fn refusals(status: &Status, has_open_circuit: bool) -> Vec<Notice> {
    if let Some(trouble) = &status.ledger_trouble {
        return vec![ledger_down(status, trouble)];
    }
    let lately = status.refused_lately;
    let all = [
        (
            Topic::LedgerUnavailable,
            lately.ledger_unavailable,
            "The ledger did not respond, or it protects a route that this gateway lacks.",
        ),
        (Topic::Overloaded, lately.overloaded, "The gateway or its ledger has reached a limit."),
        (
            Topic::VerifierUnavailable,
            lately.verifier_unavailable,
            "The service that verifies callers does not respond.",
        ),
        (
            Topic::UpstreamUnreachable,
            if has_open_circuit { 0 } else { lately.upstream_unreachable },
            "The gateway could not connect to the API, or its circuit breaker has closed since. For a retry, an \
             earlier attempt may have run.",
        ),
    ];
    let notice = |(topic, count, reason): (Topic, u64, &str)| {
        let title = format!("Payments were refused in the last {} seconds", RefusedLately::SECONDS);
        let text = format!("{} did not run. {reason}", several(count, "request"));
        Notice::new(topic, Mood::Bad, title, text)
    };
    all.into_iter().filter(|(_, count, _)| *count > 0).map(notice).collect()
}

fn ledger_down(status: &Status, trouble: &str) -> Notice {
    let mut reason = printable(trouble.trim_end_matches('.'));
    if let Some(first) = reason.get_mut(..1) {
        first.make_ascii_uppercase();
    }
    if !reason.ends_with('?') {
        reason.push('.');
    }
    match routes_where(status, |it| it.protected || it.mode == Some(SwitchedOff::Retire)) {
        Some(routes) => {
            let text = format!("New payments on {routes} get 503, and don't run. {reason}");
            Notice::new(Topic::LedgerDown, Mood::Bad, "Payments are refused", text)
        }
        None => Notice::new(Topic::LedgerUnused, Mood::Warn, "The ledger can't be used", reason),
    }
}

fn weakened(status: &Status) -> Vec<Notice> {
    let with_mode = |mode| routes_where(status, |route| route.mode == Some(mode));
    let bypassed = with_mode(SwitchedOff::Bypass).map(|routes| {
        let text = "Each retry reaches the API, so a customer can pay twice.";
        Notice::new(Topic::Bypass, Mood::Bad, format!("Protection is bypassed on {routes}"), text)
    });
    let suspended = SUSPENDED.into_iter().filter_map(|(topic, setting, text)| {
        let routes = routes_where(status, |route| route.suspended.iter().any(|it| it == setting))?;
        let title = format!("The setting {setting} is suspended on {routes}");
        Some(Notice::new(topic, Mood::Warn, title, text))
    });
    let retired = with_mode(SwitchedOff::Retire).map(|routes| {
        let title = format!("Protection is retired on {routes}");
        Notice::new(Topic::Retire, Mood::Warn, title, "Retries of new keys run again.")
    });
    let ignored = (!status.keys_ignored.is_empty()).then(|| {
        let on_route = |(route, count): (&String, &u64)| {
            format!("{} on route {}", several(*count, "request"), printable(route))
        };
        let counts: Vec<_> = status.keys_ignored.iter().map(on_route).collect();
        let text = format!(
            "{}. Their retries run again. The log has an example with its path.",
            counts.join(", ")
        );
        let title = "Idempotency keys were ignored in the last 15 minutes";
        Notice::new(Topic::IgnoredKeys, Mood::Warn, title, text)
    });
    bypassed.into_iter().chain(suspended).chain(retired).chain(ignored).collect()
}

/// Says that the ledger lacks the payments of these times. `None` without any.
pub(super) fn was_unprotected<'a>(times: impl Iterator<Item = &'a Unprotected>) -> Option<String> {
    let sentence = |Unprotected { route, mode, from, until }: &Unprotected| {
        let mode = match mode {
            SwitchedOff::Bypass => "bypassed",
            SwitchedOff::Retire => "retired",
        };
        let (route, from, until) = (printable(route), minute(from), minute(until));
        let time = if from == until {
            format!("at {from}")
        } else {
            format!("between {from} and {until}")
        };
        format!("Protection was {mode} on route {route} {time}. ")
    };
    let times: String = times.map(sentence).collect();
    (!times.is_empty()).then(|| {
        times + "The ledger lacks the requests of that time. An order that had one may have been paid twice. Check at the API."
    })
}
