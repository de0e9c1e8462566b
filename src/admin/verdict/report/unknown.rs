//! The headlines about unknown keys, with what their retries get.

use super::Evidence;
use crate::admin::{
    types::{Mood, Notice, Retry, Status, Topic, Undecided},
    verdict::{
        retry::in_general,
        words::{counted, grouped, minute, printable, sentences, several},
    },
};

/// The routes that a headline names.
const MAX_ROUTES: usize = 5;

pub(super) fn notices(Evidence { status, stored_5xx, .. }: Evidence<'_>) -> Vec<Notice> {
    let Some((status, all)) = status.and_then(|status| Some((status, status.unknown_keys?))) else {
        let (title, text) =
            ("The unknown keys could not be counted", "So a payment may need a decision.");
        return vec![Notice::new(Topic::Uncounted, Mood::Warn, title, text)];
    };
    let is_event = |it: &&Undecided| status.route(&it.route).is_some_and(|route| route.webhook);
    let (events, payments): (Vec<_>, Vec<_>) = status.undecided.iter().partition(is_event);
    let lost_events = total(&events).min(all);
    let payments = match all - lost_events {
        0 => None,
        count => Some(about_payments(count, &payments, status, stored_5xx)),
    };
    let events = (lost_events > 0).then(|| {
        let title = counted(lost_events, "event has", "events have") + " an unknown outcome";
        let text = sentences([about_retries(lost_events, &events, status)]);
        Notice::new(Topic::UnknownEvents, Mood::Warn, title, text)
    });
    payments.into_iter().chain(events).collect()
}

fn total(groups: &[&Undecided]) -> u64 {
    groups.iter().map(|group| group.count).sum()
}

fn about_payments(
    count: u64,
    groups: &[&Undecided],
    status: &Status,
    stored_5xx: Option<u64>,
) -> Notice {
    let (callers, them) =
        if count == 1 { ("Its caller doesn't", "it") } else { ("Their callers don't", "them") };
    let refused = groups.iter().filter(|it| matches!(it.retry, Retry::Refused | Retry::Probed));
    let first_end = refused.filter_map(|it| Some((it.expires_at.as_ref()?, &it.route))).min();
    let first_end = first_end.map(|(end, route)| {
        let (key, route) = (if count == 1 { "It" } else { "The first key" }, printable(route));
        format!("{key} expires at {} on route {route}, and its retry then runs.", minute(end))
    });
    let text = sentences([
        Some(format!("{callers} know the result.")),
        about_retries(count, groups, status),
        Some(format!("Look {them} up at the API, and decide.")),
        first_end,
    ]);
    let payments = match stored_5xx {
        None | Some(0) => several(count, "payment"),
        Some(failures) => {
            format!("{} and {} with a 5xx", several(count, "unknown payment"), grouped(failures))
        }
    };
    let title = format!("Money at risk: {payments} may have run");
    Notice::new(Topic::UnknownPayments, Mood::Bad, title, text)
}

/// One sentence if it fits all `count` keys. Otherwise one for each group, the most dangerous first.
fn about_retries(count: u64, groups: &[&Undecided], status: &Status) -> Option<String> {
    let sentence = |it: &Undecided| in_general(it.retry, &it.route, status.route(&it.route));
    let first = sentence(groups.first()?);
    if total(groups) >= count && groups.iter().all(|group| sentence(group) == first) {
        return Some(first);
    }
    let mut groups = groups.to_vec();
    groups.sort_by_key(|group| std::cmp::Reverse(group.retry));
    let named = groups.iter().take(MAX_ROUTES).map(|group| {
        let (keys, route) = (several(group.count, "key"), printable(&group.route));
        Some(format!("Route {route} has {keys}: {}", sentence(group)))
    });
    let has_more = total(&groups[..groups.len().min(MAX_ROUTES)]) < count;
    let more = has_more.then(|| "Each of the other keys shows what its retries get.".to_owned());
    Some(sentences(named.chain([more])))
}
