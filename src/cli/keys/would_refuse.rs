//! The lines of `oncegate report` that say which requests protection would refuse, and why.

use serde_json::Value;

use super::counts::{members, several, sum};

/// The members of a route's counts that protection would refuse, each with its reason.
const REASONS: [(&str, &str); 5] = [
    ("without_key", "had no valid key"),
    ("without_scope", "named no valid caller"),
    ("mismatches", "reused the key of a different request"),
    ("would_refuse", "had too large a body or a wrongly spelled path"),
    (RETRIES, "retried after an error or a lost response"),
];

/// This count can be too high, because the report merges its rare rows.
const RETRIES: &str = "refused_retries";

const ABOUT_RETRIES: [&str; 2] = [
    "Such a retry would get the stored error, or 409 until somebody decides. Its first try may have \
     charged, so it also counts as a duplicate.",
    "If your API knows that nothing was charged, let it return 503 with `Retry-After`, but never after \
     a timeout. See docs/guide/production-checklist.md#cure-the-requests-that-would-be-refused",
];

const COUNTED_TWICE: &str = "A request with two of these reasons counts twice.";

const ADVICE: [&str; 2] = [
    "Check those clients before you write `mode: protect`, because a route can't return to shadow \
     mode while it has keys. The way back is `mode: retire`.",
    "To find them, search the gateways' logs for `would have refused`. Requests of strangers, such \
     as scanners, count too.",
];

/// The counts of the routes that are still in shadow mode.
pub(super) struct WouldRefuse<'a> {
    routes: Vec<(&'a String, &'a Value)>,
}

// === impl WouldRefuse ===

impl<'a> WouldRefuse<'a> {
    /// A report keeps the counts of a route after its switch to protection, so this leaves those out.
    pub(super) fn of(report: &'a Value) -> Self {
        let routes = members(&report["routes"]);
        Self { routes: routes.filter(|(route, _)| is_watched(route, report)).collect() }
    }

    pub(super) fn total(&self) -> u64 {
        self.routes.iter().map(|(_, counts)| total_of(counts)).sum()
    }

    fn count(&self, member: &str) -> u64 {
        sum(self.routes.iter().map(|(_, counts)| &counts[member]))
    }

    /// The gateway counts a request's size or path even if it has counted its key or its caller.
    fn may_count_twice(&self) -> bool {
        let for_size_or_path = self.count("would_refuse");
        0 < for_size_or_path && for_size_or_path < self.total()
    }

    /// Empty if no request would be refused. `today` is the number of those that came today.
    pub(super) fn warning(&self, today: u64, days: &str) -> Vec<String> {
        let total = self.total();
        if total == 0 {
            return Vec::new();
        }
        let requests = several(total, "request");
        // Today's number was read later, so it can be higher.
        let today = today.min(total);
        let has_retries = self.count(RETRIES) > 0;
        let up_to = |count| {
            let may_be_less = count > 0 && has_retries || count > 1 && self.may_count_twice();
            if may_be_less { "up to " } else { "" }
        };
        let mut lines = vec![format!(
            "Protection would have refused {}{requests} in {days}, {}{today} of them today (UTC).",
            up_to(total),
            up_to(today),
        )];
        for (route, counts) in self.routes.iter().filter(|(_, counts)| total_of(counts) > 0) {
            lines.push(format!("On `{route}`, {}.", reasons(counts)));
        }
        lines.extend(self.may_count_twice().then(|| COUNTED_TWICE.to_owned()));
        if has_retries {
            lines.extend(ABOUT_RETRIES.map(str::to_owned));
        }
        lines.extend(ADVICE.map(str::to_owned));
        lines
    }

    /// The ledger doesn't say which keys had such a response, so their retries can't be counted.
    pub(super) fn uncounted(&self) -> Option<String> {
        let count = self.count("not_replayable");
        (count > 0).then(|| {
            format!(
                "{} would have been too large to replay. A retry would then get 409, and shadow mode \
                 can't count that as refused.",
                several(count, "response")
            )
        })
    }

    /// A stored status doesn't show that a rule has made its outcome unknown. And a retry is never
    /// compared if its own response releases the key.
    pub(super) fn maybe_missed(&self) -> Option<String> {
        let count = self.count("would_be_unknown");
        (count > 0 && self.count(RETRIES) == 0).then(|| {
            format!(
                "{} would have been unknown. A retry can then get 409, and shadow mode doesn't \
                 recognise each such retry.",
                several(count, "outcome")
            )
        })
    }

    /// The line for shadow mode without such requests.
    pub(super) fn none_so_far(&self, days: &str) -> Option<String> {
        (!self.routes.is_empty() && self.total() == 0).then(|| {
            format!(
                "Shadow mode counted no request in {days} that protection would refuse. That is no \
                 promise, because a rare client may not have called yet."
            )
        })
    }
}

pub(super) fn is_watched(route: &str, report: &Value) -> bool {
    report["watched_routes"].as_array().into_iter().flatten().any(|name| name == route)
}

fn total_of(counts: &Value) -> u64 {
    sum(REASONS.iter().map(|(member, _)| &counts[*member]))
}

fn reasons(counts: &Value) -> String {
    let counted = REASONS.iter().filter_map(|(member, reason)| {
        let count = counts[*member].as_u64().filter(|count| *count > 0)?;
        let up_to = if *member == RETRIES { "up to " } else { "" };
        Some(format!("{up_to}{count} {reason}"))
    });
    counted.collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_number_is_exact_unless_a_request_can_have_two_reasons() {
        let warning = |counts: Value| {
            let report = json!({ "routes": { "pay": counts }, "watched_routes": ["pay"] });
            WouldRefuse::of(&report).warning(0, "7 days").join("\n")
        };
        for counts in [json!({ "would_refuse": 2 }), json!({ "without_key": 1, "mismatches": 1 })] {
            let text = warning(counts);
            assert!(text.contains("refused 2 requests") && !text.contains("twice"), "{text}");
        }
        let text = warning(json!({ "without_key": 1, "would_refuse": 1 }));
        assert!(text.contains("refused up to 2 requests in 7 days, 0 of them"), "{text}");
        assert!(text.contains(COUNTED_TWICE), "{text}");
    }

    #[test]
    fn a_route_that_has_left_shadow_mode_is_left_out() {
        let report = json!({ "watched_routes": ["watched"], "routes": {
            "watched": { "without_key": 1 }, "protected": { "mismatches": 2 } } });
        assert_eq!(WouldRefuse::of(&report).total(), 1);
    }
}
