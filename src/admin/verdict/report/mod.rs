//! The third question, for a report: what needs a person, and what was seen to succeed?

mod blocked;
mod counts;
mod shadow;
mod unknown;

pub(crate) use self::{
    blocked::{advice_about_blocked, blocks, is_second_payment},
    shadow::{not_ready, shadow_verdict, unproven_cure},
};
use super::{
    status::{of_status, routes_where, was_unprotected},
    words::{code, counted, grouped, minute, printable, routes_named, sentences, several},
};
use crate::admin::types::{
    Mood, Notice, Report, ReportNotices, ShadowVerdict, Status, SwitchedOff, Topic,
};

/// What is known about the gateways.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Evidence<'a> {
    pub(crate) report: &'a Report,
    /// The counts of today, and of today and yesterday. The last minute of yesterday can be just over.
    pub(crate) today: &'a Report,
    pub(crate) recent: &'a Report,
    /// `None` if it could not be read.
    pub(crate) status: Option<&'a Status>,
    /// How many 5xx are stored now. `None` unless a scan has read the whole ledger.
    pub(crate) stored_5xx: Option<u64>,
    /// Whether a scan has found no order with a stored error, and no order was blocked since.
    pub(crate) has_no_failed_order: bool,
}

pub(crate) fn of_report(evidence: Evidence<'_>) -> ReportNotices {
    let Evidence { report, status, .. } = evidence;
    let mut headlines = unknown::notices(evidence);
    headlines.extend(failing(report));
    headlines.extend(stored_failures(evidence));
    headlines.extend(blocked::orders(evidence));
    let calm = status.filter(|_| headlines.is_empty()).map(|status| calm(evidence, status));
    // Otherwise the calm line says it.
    headlines.extend(without_success(evidence.today).filter(|_| calm.is_none()).map(|routes| {
        let title = format!("No request has succeeded today on {routes}");
        Notice::new(Topic::WithoutSuccess, Mood::Note, title, "Some have failed there.")
    }));
    headlines.extend(shadow::notices(report).into_iter().chain(calm));
    headlines.extend(blocked::paid_orders(report));
    let ended = status.into_iter().flat_map(|status| &status.was_unprotected);
    headlines.extend(was_unprotected(ended.filter(|it| it.until >= report.since)).map(|text| {
        Notice::new(Topic::WasUnprotected, Mood::Note, "Protection was switched off", text)
    }));
    ReportNotices { headlines, counts: counts::notices(report), tables: blocked::notes(report) }
}

fn failing(report: &Report) -> impl Iterator<Item = Notice> {
    report.attempts.iter().filter(|(_, it)| it.nothing_succeeds).map(|(route, it)| {
        let since = it.failing_since.as_ref().map_or_default(|at| format!(" since {}", minute(at)));
        let cause =
            it.last_cause.as_ref().map_or_default(|it| format!(", lately with {}", code(it)));
        let text = format!(
            "About {} failed{cause}. First check what was deployed or reloaded.",
            several(it.failed_since_success, "request")
        );
        let title = format!("Nothing has succeeded on {}{since}", printable(route));
        Notice::new(Topic::Failing, Mood::Bad, title, text).on(route)
    })
}

/// The report's count stays after a release, so only a scan shows that the keys still wait.
fn stored_failures(Evidence { recent, stored_5xx, .. }: Evidence<'_>) -> Option<Notice> {
    let title = match (stored_5xx, recent.stored_5xx.values().sum()) {
        (Some(0), _) | (None, 0) => return None,
        (Some(stored), _) => counted(stored, "payment has", "payments have") + " a stored 5xx",
        (None, 1) => {
            "1 payment got a 5xx today or yesterday, which you may have dealt with already"
                .to_owned()
        }
        (None, all) => format!(
            "{} payments got a 5xx today or yesterday, including any that you have dealt with",
            grouped(all)
        ),
    };
    let text = "Such a payment may have run, so look it up at the API before you release its key, and before \
        the key expires (after 24 hours by default).";
    Some(Notice::new(Topic::StoredFailures, Mood::Warn, title, text))
}

/// The headline if nothing needs a person. Only a success makes it good news.
fn calm(evidence @ Evidence { report, today, .. }: Evidence<'_>, status: &Status) -> Notice {
    if let Some(routes) = routes_where(status, |route| route.mode == Some(SwitchedOff::Bypass)) {
        let title = "While protection is bypassed, nothing shows that all is well";
        let text = format!("The gateway can't notice a lost response or a duplicate on {routes}.");
        return Notice::new(Topic::Calm, Mood::Unseen, title, text);
    }
    let succeeded: u64 = today.attempts.values().map(|it| it.succeeded).sum();
    let all = succeeded + today.attempts.values().map(|it| it.failed).sum::<u64>();
    let last = today.attempts.values().filter_map(|it| it.last_success_at.as_ref()).max();
    let share = if all == 0 {
        "No request has succeeded or failed today.".to_owned()
    } else {
        let last = last.map_or_default(|at| format!(", the last at {}", minute(at)));
        format!(
            "{} of {} got a 2xx or 3xx today{last}.",
            grouped(succeeded),
            several(all, "request")
        )
    };
    let without = without_success(today);
    let awaiting = status.keys_awaiting_retry.filter(|count| *count > 0);
    let has_blocked = report.blocked_keys.iter().any(|it| !it.order && !it.own_decline);
    let text = sentences([
        Some(share),
        without.as_ref().map(|routes| format!("None has succeeded on {routes}.")),
        awaiting.map(|it| counted(it, "key is", "keys are") + " unknown until a retry comes."),
        earlier_failures(evidence),
        has_blocked.then(|| "Requests were blocked. See below.".to_owned()),
        routes_named(&report.watched_routes)
            .map(|routes| format!("Shadow mode doesn't stop duplicates on {routes}.")),
    ]);
    let is_good = succeeded > 0
        && without.is_none()
        && shadow::routes_with(report, ShadowVerdict::NotReady).next().is_none()
        && of_status(status).iter().all(|notice| notice.mood != Mood::Bad);
    // A blocked request or an older 5xx can still need a person, so the title speaks only of lost responses.
    let title = "No payment with a lost response is waiting for your decision";
    Notice::new(Topic::Calm, if is_good { Mood::Good } else { Mood::Unseen }, title, text)
}

/// The routes that have had only failures. The successes of one route say nothing about another.
fn without_success(today: &Report) -> Option<String> {
    let routes = today.attempts.iter();
    let routes =
        routes.filter(|(_, it)| it.failed > 0 && it.succeeded == 0 && !it.nothing_succeeds);
    let routes: Vec<_> = routes.map(|(route, _)| printable(route)).collect();
    (!routes.is_empty()).then(|| routes.join(", "))
}

fn earlier_failures(Evidence { report, stored_5xx, .. }: Evidence<'_>) -> Option<String> {
    let count: u64 = report.stored_5xx.values().sum();
    let payments = several(count, "payment");
    (count > 0).then(|| match stored_5xx {
        None => format!("Before yesterday, {payments} got a 5xx that was stored."),
        Some(_) => format!("In {}, {payments} got a 5xx. No 5xx is stored any more.", days(report)),
    })
}

/// Like `7 days`.
fn days(report: &Report) -> String {
    several(report.days.into(), "day")
}
