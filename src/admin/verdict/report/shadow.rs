//! Says which requests protection would refuse on the routes that are still in shadow mode, and why.

use super::{Evidence, days};
use crate::admin::{
    types::{Mood, Notice, Report, Topic, WatchedCounts},
    verdict::words::{code, grouped, routes_named, sentences, several},
};

const ABOUT_RETRIES: &str = "Such a retry would get the stored error, or 409 until somebody decides. Its first \
    try may have charged, so it also counts as a duplicate.\n\
    If your API knows that nothing was charged, let it return 503 with `Retry-After`, but never after a timeout. \
    See docs/guide/production-checklist.md#cure-the-requests-that-would-be-refused";

const COUNTED_TWICE: &str = "A request with two of these reasons counts twice.";

const ADVICE: &str = "Check those clients before you write `mode: protect`, because a route can't return to \
    shadow mode while it has keys. The way back is `mode: retire`.\n\
    To find them, search the gateways' logs for `would have refused`. Requests of strangers, such as scanners, \
    count too.";

/// The counts of the routes that are still in shadow mode.
pub(super) struct Shadow<'a>(Vec<(&'a String, &'a WatchedCounts)>);

/// The requests of a route that protection would refuse. Each number has the words before and after it.
fn refusals(counts: &WatchedCounts) -> [(&'static str, u64, &'static str); 5] {
    [
        ("", counts.without_key, "had no valid key"),
        ("", counts.without_scope, "named no valid caller"),
        ("", counts.mismatches, "reused the key of a different request"),
        ("", counts.would_refuse, "had too large a body or a wrongly spelled path"),
        ("up to ", retries(counts), "retried after an error or a lost response"),
    ]
}

fn retries(counts: &WatchedCounts) -> u64 {
    counts.refused_retries.unwrap_or_default()
}

// === impl Shadow ===

impl<'a> Shadow<'a> {
    pub(super) fn of(report: &'a Report) -> Self {
        let routes = report.routes.iter();
        Self(routes.filter(|(route, _)| report.watched_routes.contains(route)).collect())
    }

    fn count(&self, number: impl Fn(&WatchedCounts) -> u64) -> u64 {
        self.0.iter().map(|(_, counts)| number(counts)).sum()
    }

    /// How many requests protection would have refused. One with two reasons counts twice.
    pub(super) fn total(&self) -> u64 {
        self.count(|counts| refusals(counts).iter().map(|(_, count, _)| count).sum())
    }

    /// Also if a duplicate may be the retry of an unknown key that shadow mode has not recognised.
    pub(super) fn may_refuse(&self) -> bool {
        self.total() > 0
            || self.count(|it| it.would_be_unknown) > 0 && self.count(|it| it.duplicates) > 0
    }

    /// The gateway counts a request's size or path even if it has counted its key or its caller.
    fn may_count_twice(&self) -> bool {
        let for_size_or_path = self.count(|it| it.would_refuse);
        0 < for_size_or_path && for_size_or_path < self.total()
    }

    /// Like `up to 3`.
    fn amount(&self) -> String {
        let may_be_less = self.count(retries) > 0 || self.may_count_twice();
        format!("{}{}", if may_be_less { "up to " } else { "" }, grouped(self.total()))
    }

    /// The headline, if protection would have refused a request. Only today's requests make it a warning.
    pub(super) fn notice(Evidence { report, today, .. }: Evidence<'a>) -> Option<Notice> {
        let (today, all) = (Self::of(today), Self::of(report));
        // Today's counts were read later, so they can be higher.
        let all = if today.total() > all.total() { &today } else { &all };
        let title = format!(
            "Protection would have refused {} {} in {}, {} of them today (UTC)",
            all.amount(),
            if all.total() == 1 { "request" } else { "requests" },
            days(report),
            today.amount(),
        );
        let mut lines: Vec<_> =
            all.0.iter().filter_map(|(route, it)| about_route(route, it)).collect();
        lines.extend(all.may_count_twice().then(|| COUNTED_TWICE.to_owned()));
        lines.extend((all.count(retries) > 0).then(|| ABOUT_RETRIES.to_owned()));
        lines.push(ADVICE.to_owned());
        lines.extend(all.blind_spots());
        let mood = if today.total() > 0 { Mood::Warn } else { Mood::Note };
        (all.total() > 0).then(|| Notice::new(Topic::Shadow, mood, title, lines.join("\n")))
    }

    /// What good news must add about shadow mode. `None` if no route is in that mode.
    pub(super) fn calm_note(Evidence { report, today, .. }: Evidence<'a>) -> Option<String> {
        let routes = routes_named(&report.watched_routes)?;
        let all = Self::of(report);
        let mut note = vec![format!("Shadow mode doesn't stop duplicates on {routes}.")];
        if all.total() + Self::of(today).total() == 0 {
            note.extend(all.blind_spots());
            note.push(format!(
                "It counted no request in {} that protection would refuse. That is no promise, because a rare \
                 client may not have called yet.",
                days(report)
            ));
        }
        Some(sentences(note.into_iter().map(Some)))
    }

    /// The retries that shadow mode can't count.
    fn blind_spots(&self) -> impl Iterator<Item = String> {
        // A stored status doesn't show that a rule has made its outcome unknown. And a retry is never compared
        // if its own response releases the key.
        let unknown = self.count(|it| it.would_be_unknown);
        let missed = (unknown > 0 && self.count(retries) == 0).then(|| {
            format!(
                "{} would have been unknown. A retry can then get 409, and shadow mode doesn't recognise each \
                 such retry.",
                several(unknown, "outcome")
            )
        });
        // The ledger doesn't say which keys had such a response.
        let large = self.count(|it| it.not_replayable);
        let uncounted = (large > 0).then(|| {
            format!(
                "{} would have been too large to replay. A retry would then get 409, and shadow mode can't \
                 count that as refused.",
                several(large, "response")
            )
        });
        missed.into_iter().chain(uncounted)
    }
}

/// `None` if protection would have refused no request of the route.
fn about_route(route: &str, counts: &WatchedCounts) -> Option<String> {
    let reasons = refusals(counts).into_iter().filter(|(_, count, _)| *count > 0);
    let reasons: Vec<_> = reasons
        .map(|(up_to, count, reason)| format!("{up_to}{} {reason}", grouped(count)))
        .collect();
    (!reasons.is_empty()).then(|| format!("On {}, {}.", code(route), reasons.join(", ")))
}
