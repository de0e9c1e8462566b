//! Says whether each route in shadow mode is ready for protection, and what to fix first.

use oncegate_tower::counts::Objection;

use super::days;
use crate::admin::{
    types::{
        Detail, FixFirst, Mood, Notice, Obstacles, Report, Shadow, ShadowVerdict, Topic,
        WatchedCounts,
    },
    verdict::words::{code, counted, minute, printable, sentences, several},
};

/// With fewer good requests, a client that sends one in thirty may well not have called.
const ENOUGH_REQUESTS: u64 = 100;

const ABOUT_RETRIES: &str = "Protection stops such a retry, because its first try may have charged. It gets the stored \
    error, or 409 until somebody decides. If your API knows that nothing was charged, let it return 503 with \
    `Retry-After`, but never after a timeout.";

const OTHER_CURES: &str = "A row counts for 24 hours after its last request, or until the gateway sees its cure in the \
    file. It can't see a new route for a masked or ambiguous path, or for other paths; then wait, or switch with \
    `oncegate reload --accept`. To find a client or a whole path, search the gateways' logs for `would have refused`. \
    For other cures, see docs/guide/production-checklist.md#cure-the-requests-that-would-be-refused";

/// One obstacle is enough, however few requests came.
pub(crate) fn shadow_verdict(obstacles: &Obstacles, succeeded: u64) -> ShadowVerdict {
    if !obstacles.fix_first.is_empty() {
        ShadowVerdict::NotReady
    } else if succeeded < ENOUGH_REQUESTS {
        ShadowVerdict::TooFewRequests
    } else {
        ShadowVerdict::Ready
    }
}

/// The notice about a route with obstacles, for the report and for the switch alike.
pub(crate) fn not_ready(route: &str, obstacles: &Obstacles) -> Notice {
    let title = format!("Route {} is not ready for protection", printable(route));
    let text = "In the last 24 hours, the API has accepted requests that protection would refuse.";
    let mut details = vec![Detail::Heading("Fix first")];
    details.extend(obstacles.fix_first.iter().flat_map(|row| about_row(route, row)));
    details.push(Detail::Text(OTHER_CURES.to_owned()));
    Notice { details, ..Notice::new(Topic::Shadow, Mood::Warn, title, text).on(route) }
}

/// What the reader must know if a change of the file has ended some rows.
pub(crate) fn unproven_cure(obstacles: &Obstacles) -> Option<String> {
    let requests = several(obstacles.under_other_settings, "request");
    (obstacles.under_other_settings > 0).then(|| {
        format!(
            "Other settings would have refused {requests} in the last 24 hours. Only the next request of each such \
             client shows whether the change has cured that."
        )
    })
}

/// One for each watched route. Those that need work come first.
pub(super) fn notices(report: &Report) -> Vec<Notice> {
    let notice = |route: &String| {
        let shadow = report.shadow.get(route);
        shadow.map_or_else(|| without_verdict(route), |shadow| about_route(route, shadow, report))
    };
    let mut notices: Vec<_> = report.watched_routes.iter().map(notice).collect();
    notices.sort_by_key(|notice| notice.mood);
    notices
}

/// The watched routes with this verdict.
pub(super) fn routes_with(
    report: &Report,
    verdict: ShadowVerdict,
) -> impl Iterator<Item = &String> {
    report.shadow.iter().filter(move |(_, it)| it.verdict == verdict).map(|(route, _)| route)
}

fn without_verdict(route: &str) -> Notice {
    let title =
        format!("This gateway is too old to tell whether route {} is ready", printable(route));
    Notice::new(Topic::Shadow, Mood::Unseen, title, "Ask a newer one.").on(route)
}

fn about_route(route: &str, shadow: &Shadow, report: &Report) -> Notice {
    let (name, succeeded) = (printable(route), shadow.succeeded);
    let evidence = format!(
        "Protection would have handled {} in {}, and no request of the last 24 hours needs a fix",
        several(succeeded, "successful request"),
        days(report)
    );
    let mut notice = match shadow.verdict {
        ShadowVerdict::NotReady => not_ready(route, &shadow.obstacles),
        ShadowVerdict::TooFewRequests => {
            let title = format!("Route {name} has had too few requests to tell");
            let text = format!("{evidence}. A verdict needs {ENOUGH_REQUESTS}.");
            Notice::new(Topic::Shadow, Mood::Unseen, title, text).on(route)
        }
        ShadowVerdict::Ready => {
            let title = format!("Route {name} is ready for protection");
            let text =
                format!("{evidence}. That is no promise for a client that has not called lately.");
            Notice::new(Topic::Shadow, Mood::Good, title, text).on(route)
        }
    };
    let watched = format!("It has been watched for {}.", time_watched(shadow.watched_minutes));
    notice.text = sentences([Some(watched), Some(notice.text), unproven_cure(&shadow.obstacles)]);
    let decisions = report.routes.get(route).map_or_default(|it| decisions(it, &days(report)));
    if !decisions.is_empty() {
        notice.details.push(Detail::Heading("Will need a decision"));
        notice.details.extend(decisions.into_iter().map(Detail::Text));
    }
    notice
}

fn time_watched(minutes: u64) -> String {
    match minutes {
        0 => "less than a minute".to_owned(),
        1..120 => several(minutes, "minute"),
        120..2880 => several(minutes / 60, "hour"),
        _ => several(minutes / 1440, "day"),
    }
}

fn about_row(route: &str, row: &FixFirst) -> Vec<Detail> {
    let place = match row.method.as_ref().zip(row.path.as_ref()) {
        Some((method, path)) => code(&format!("{method} {path}")),
        None => "Other paths".to_owned(),
    };
    let last = row.last_seen_at.as_deref().map_or_else(|| "today or yesterday".to_owned(), minute);
    let mut text = format!(
        "{place}: {} {}, last seen {last}.\n{}",
        several(row.count, "request"),
        Objection::named(&row.reason).map_or("would be refused", in_words),
        printable(&row.cure)
    );
    let Some(yaml) = &row.unprotected_route else { return vec![Detail::Text(text)] };
    text.extend([
        "\nOr, only if this path moves no money, put this route above ",
        &code(route),
        ":",
    ]);
    let lines: Vec<_> = yaml.lines().map(printable).collect();
    vec![Detail::Text(text), Detail::Yaml(lines.join("\n"))]
}

const fn in_words(objection: Objection) -> &'static str {
    match objection {
        Objection::KeyMissing => "had no key",
        Objection::KeyInvalid => "had an invalid key",
        Objection::ScopeMissing => "did not name one caller",
        Objection::Unverified => "did not pass the verifier",
        Objection::KeyReused => "reused the key of a different request",
        Objection::TooLarge => "had too large a body",
        Objection::Spelling => "had another spelling of a protected path",
        Objection::Ambiguous => "had an ambiguous path or method",
        Objection::SizeOrPath => "had too large a body or a wrongly spelled path",
    }
}

/// What protection would leave to a person. Stopping these retries is its purpose, so they count against no route.
fn decisions(counts: &WatchedCounts, days: &str) -> Vec<String> {
    // A stored status doesn't show that a rule has made its outcome unknown, and a retry is never compared if its own
    // response releases the key. So there can be outcomes whose retries are not counted.
    let unknown = (counts.would_be_unknown > 0).then(|| {
        let outcomes = several(counts.would_be_unknown, "outcome");
        format!("{outcomes} in {days} would have been unknown. A retry can then get 409.")
    });
    let retries = counts.refused_retries.filter(|count| *count > 0).map(|count| {
        let retries = counted(count, "retry", "retries");
        format!(
            "Up to {retries} in {days} followed a lost response or a stored error. {ABOUT_RETRIES}"
        )
    });
    // The ledger doesn't say which keys had such a response.
    let large = (counts.not_replayable > 0).then(|| {
        let responses = several(counts.not_replayable, "response");
        format!(
            "{responses} in {days} would have been too large to replay. A retry would then get 409."
        )
    });
    [unknown, retries, large].into_iter().flatten().collect()
}
