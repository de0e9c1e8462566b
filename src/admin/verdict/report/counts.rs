//! The counts of a report, each with its meaning.

use oncegate_tower::counts::Row;

use super::{blocked::unpaid_orders, shadow::routes_with};
use crate::admin::{
    types::{ByRoute, HeldBackSums, Mood, Notice, Report, ShadowVerdict, Topic},
    verdict::words::{printable, routes_named},
};

/// Follows each count of requests that a gateway compares in its memory.
const OWN_REQUESTS: &str = "Each gateway compares only its own requests, so there can be more.";

/// The routes that have some, with their numbers.
struct Count<'a>(Vec<(&'a String, u64)>);

pub(super) fn notices(report: &Report) -> Vec<Notice> {
    let mut notices = held_back(report);
    notices.extend(ran_again(report));
    // A zero would prove nothing, because two gateways can each have had one of the requests.
    notices.retain(|notice| notice.count != Some(0) || notice.topic == Topic::Stopped);
    notices.extend(in_shadow_mode(report));
    notices
}

fn held_back(report: &Report) -> Vec<Notice> {
    let sums = |part: &dyn Fn(&String, &HeldBackSums) -> u64| {
        Count::of(&report.held_back_sums, |route, sums| part(route, sums))
    };
    let is_keyless = |route: &String| report.keyless_routes.contains(route);
    let reused = |route: &String| -> u64 {
        let rows = report.held_back.get(route).into_iter().flatten();
        rows.filter(|row| row.cause == Row::KEY_REUSED).map(|row| row.count).sum()
    };
    let may_block_buyer = !report.blocked_keys_complete
        || unpaid_orders(report).any(|it| it.cause == Row::KEY_REUSED);
    vec![
        sums(&|route, it| if is_keyless(route) { 0 } else { it.duplicates }).notice(
            Topic::Stopped,
            ["duplicate stopped", "duplicates stopped"],
            "A duplicate repeats a request that has succeeded, and doesn't run.",
            None,
        ),
        // Only a key shows that a request is a duplicate.
        sums(&|route, it| if is_keyless(route) { it.duplicates } else { 0 }).notice(
            Topic::EqualHeldBack,
            ["equal request held back", "equal requests held back"],
            "These requests had no key, and looked the same as an earlier one.",
            Some("Some may have been meant as a second purchase."),
        ),
        sums(&|_, it| it.refused).notice(
            Topic::RefusedRetries,
            [
                "retry refused after a lost response or a decline",
                "retries refused after a lost response or a decline",
            ],
            "The first attempt had no known result, or the API declined it with a 4xx.",
            Some("The payment may never have run."),
        ),
        sums(&|route, it| it.blocked.saturating_sub(reused(route))).notice(
            Topic::BlockedRequests,
            ["request blocked by a stored error", "requests blocked by a stored error"],
            "An earlier error of the API was stored, and its retries got it, too.",
            Some("A buyer may be unable to pay."),
        ),
        sums(&|route, _| reused(route)).notice(
            Topic::ReusedOrders,
            ["further request for an order refused", "further requests for an order refused"],
            "The order already had a different request. If that has paid, a double payment was stopped.",
            may_block_buyer.then_some("Otherwise the buyer may be unable to pay."),
        ),
    ]
}

fn ran_again(report: &Report) -> [Notice; 3] {
    [
        Count::of(&report.equal_with_other_key, |_, count| *count).notice(
            Topic::EqualWithOtherKey,
            ["equal request ran under another key", "equal requests ran under different keys"],
            &format!("A retry with a new key may have paid twice. {OWN_REQUESTS}"),
            Some(
                "To list the orders, follow `docs/guide/find-a-payment.md#find-orders-that-were-paid-twice`.",
            ),
        ),
        Count::of(&report.routes, |_, counts| counts.equal_without_key).notice(
            Topic::EqualWithoutKey,
            ["equal request ran without a key", "equal requests ran without a key"],
            &format!("A retry without a key may have paid twice, but repeated searches count, too. {OWN_REQUESTS}"),
            Some("Protection needs the order in `key.from`, or `keyless`, to stop it."),
        ),
        Count::of(&report.possible_duplicates, |_, count| *count).notice(
            Topic::PossibleDuplicates,
            ["request may be a retry that ran again", "requests may be retries that ran again"],
            &format!(
                "The key was the same, but the scope was another. Two callers may also have chosen one key. \
                 {OWN_REQUESTS}"
            ),
            Some("If credentials change between retries, use a `verifier`."),
        ),
    ]
}

/// One notice for the routes with keys, and one for those without, if shadow mode has counted on such routes.
fn in_shadow_mode(report: &Report) -> impl Iterator<Item = Notice> {
    let kinds = [
        (
            false,
            Topic::WouldStop,
            ["duplicate would have been stopped", "duplicates would have been stopped"],
            "Shadow mode only counts them, so they ran.",
        ),
        (
            true,
            Topic::WouldHoldBack,
            ["equal request would have been held back", "equal requests would have been held back"],
            "Shadow mode only counts them, so they ran. Some may have been meant as a second purchase.",
        ),
    ];
    kinds.into_iter().filter_map(|(keyless, topic, titles, meaning)| {
        let fits = |route: &String| report.keyless_routes.contains(route) == keyless;
        let count =
            Count::of(&report.routes, |route, it| if fits(route) { it.duplicates } else { 0 });
        let notice = || count.notice(topic, titles, meaning, Some(&switch_advice(report)));
        report.routes.keys().any(fits).then(notice)
    })
}

fn switch_advice(report: &Report) -> String {
    let ready: Vec<_> = routes_with(report, ShadowVerdict::Ready).map(|it| printable(it)).collect();
    if report.watched_routes.is_empty() {
        "No route is in shadow mode now.".to_owned()
    } else if !report.watched_routes.iter().any(|route| report.routes.contains_key(route)) {
        let routes = routes_named(report.routes.keys()).unwrap_or_default();
        format!("Shadow mode has ended on {routes}.")
    } else if ready.is_empty() {
        "To stop them, write `mode: protect` once a route is ready (see above).".to_owned()
    } else {
        format!("To stop them, write `mode: protect` for {}.", ready.join(", "))
    }
}

// === impl Count ===

impl<'a> Count<'a> {
    fn of<T>(routes: &'a ByRoute<T>, number: impl Fn(&String, &T) -> u64) -> Self {
        let numbers = routes.iter().map(|(route, it)| (route, number(route, it)));
        Self(numbers.filter(|(_, number)| *number > 0).collect())
    }

    /// A count with a `remedy` is bad news, and one without is good news. A count of 0 is neither.
    fn notice(
        &self,
        topic: Topic,
        [one, many]: [&str; 2],
        meaning: &str,
        remedy: Option<&str>,
    ) -> Notice {
        let count: u64 = self.0.iter().map(|(_, number)| number).sum();
        let routes: Vec<_> = self.0.iter().map(|(route, _)| printable(route)).collect();
        let (mood, text) = match remedy {
            _ if count == 0 => (Mood::Note, meaning.to_owned()),
            None => (Mood::Good, meaning.to_owned()),
            Some(remedy) => {
                (Mood::Warn, format!("{meaning} {remedy} Seen on {}.", routes.join(", ")))
            }
        };
        let title = if count == 1 { one } else { many };
        Notice { count: Some(count), ..Notice::new(topic, mood, title, text) }
    }
}
