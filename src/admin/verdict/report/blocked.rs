//! Says whether a held-back request keeps a buyer from paying, or would have been a second payment.

use oncegate_tower::counts::Row;

use super::{Evidence, days};
use crate::admin::{
    types::{BlockedKey, HeldBack, Mood, Notice, Paid, Report, Topic},
    verdict::{
        paid::paid,
        words::{counted, sentences},
    },
};

/// Follows good news about an order whose success is not a 201.
const DECLINE_WITH_200: &str =
    "If your API declines a payment with that status, the buyer can't pay.";

/// Whether the key has refused a different request for an order that is paid.
pub(crate) fn is_second_payment(blocked: &BlockedKey) -> bool {
    blocked.cause == Row::KEY_REUSED && blocked.key.as_ref().is_some_and(|it| paid(it) == Paid::Yes)
}

/// What a person should do about a key that has kept a request from the API.
pub(crate) fn advice_about_blocked(blocked: &BlockedKey) -> String {
    let Some(key) = &blocked.key else { return "Open the key to see its state.".to_owned() };
    match paid(key) {
        Paid::Yes if key.status() == Some(201) => "A double payment was stopped.".to_owned(),
        Paid::Yes => format!("A double payment was stopped. {DECLINE_WITH_200}"),
        Paid::Accepted => "It was accepted, and may have been paid since.".to_owned(),
        Paid::Redirected => {
            "A redirect can follow a payment or a refusal, so look it up.".to_owned()
        }
        Paid::Maybe | Paid::No => "Look it up at the provider before you release it.".to_owned(),
    }
}

/// Whether the first response of a row keeps a buyer from paying. While its route is watched, that is `yes` for
/// the rows that the headline counts.
pub(crate) fn blocks(row: &HeldBack, is_watched: bool) -> &'static str {
    let is_blocked = if is_watched && !row.cause.starts_with(Row::KEY_REUSED) {
        Some(row.refused)
    } else {
        row.blocked.map(|is_blocked| is_blocked && !row.own_decline)
    };
    // A form with an error gets a 200, and the corrected one a redirect.
    let has_changed = row.then.as_ref().is_some_and(|then| *then != row.cause);
    match is_blocked {
        None => "?",
        // The row doesn't show whether the order was paid.
        Some(true) if row.cause == Row::KEY_REUSED => "unless paid",
        Some(true) => "yes",
        Some(false) if has_changed && row.cause != "201" => "maybe",
        Some(false) => "no",
    }
}

/// The listed orders whose buyers may be unable to pay.
pub(super) fn unpaid_orders(report: &Report) -> impl Iterator<Item = &BlockedKey> {
    report.blocked_keys.iter().filter(|it| it.order && !is_second_payment(it))
}

pub(super) fn orders(Evidence { report, has_no_failed_order, .. }: Evidence<'_>) -> Option<Notice> {
    let count = unpaid_orders(report).count() as u64;
    // An order can also block by `key-reused`, without a stored error.
    let is_cleared = has_no_failed_order && !report.orders_were_reused;
    let may_be_more = !report.blocked_keys_complete && !is_cleared;
    let blocked = counted(count, "order is", "orders are") + " blocked";
    let title = match (count, may_be_more) {
        (0, false) => return None,
        (0, true) => "More orders may be blocked".to_owned(),
        (1, false) => "An order is blocked".to_owned(),
        (_, false) => blocked,
        (_, true) => format!("At least {blocked}"),
    };
    let start = if count == 0 && report.blocked_keys.iter().any(is_second_payment) {
        "Each listed order is paid, so a double payment was stopped there."
    } else {
        "A buyer may be unable to pay, or may have been charged."
    };
    let text = sentences([
        Some(start.to_owned()),
        Some(format!("This covers the orders that blocked a request in {}.", days(report))),
        may_be_more.then(|| "The gateways list only some of the blocked orders.".to_owned()),
        (may_be_more && report.orders_were_reused)
            .then(|| "A list of stored errors misses those that return `key-reused`.".to_owned()),
    ]);
    Some(Notice::new(Topic::BlockedOrders, Mood::Warn, title, text))
}

pub(super) fn paid_orders(report: &Report) -> Option<Notice> {
    let paid: Vec<_> = report.blocked_keys.iter().filter(|it| is_second_payment(it)).collect();
    let title = match paid.len() {
        0 => return None,
        1 => "A double payment was stopped".to_owned(),
        count => format!("Double payments were stopped for {count} orders"),
    };
    let is_unclear =
        paid.iter().filter_map(|it| it.key.as_ref()).any(|it| it.status() != Some(201));
    let text = sentences([
        Some(
            "A different request came for an order with a stored 2xx, and did not run.".to_owned(),
        ),
        is_unclear.then(|| DECLINE_WITH_200.to_owned()),
    ]);
    Some(Notice::new(Topic::PaidOrders, Mood::Note, title, text))
}

/// The notes that belong to the tables of a report.
pub(super) fn notes(report: &Report) -> Vec<Notice> {
    let note = |topic, text| Notice::new(topic, Mood::Note, "", text);
    let mut notes = Vec::new();
    if report.blocked_keys.iter().any(|it| !it.own_decline && !is_second_payment(it)) {
        notes.push(note(
            Topic::BlockedKeys,
            "A blocked buyer may have been charged. Look the payment up at the provider before you release its key.",
        ));
    }
    if !report.would_hold_back.is_empty() {
        notes.push(note(
            Topic::WatchedRows,
            "A failure and then a success can be a buyer whom protection would block, or a double charge. A 200 \
             or a redirect can be a failure, too. Only the shop's code can tell.",
        ));
    }
    let is_cured = |row: &HeldBack| {
        matches!(&*row.cause, "403" | "key-reused after 403")
            && row.then.as_ref().is_some_and(|then| then.starts_with(['2', '3']))
    };
    for (route, _) in report.would_hold_back.iter().filter(|(_, rows)| rows.iter().any(is_cured)) {
        let text = "A success followed a 403 with the same key. Protection would store the 403, and block that \
            retry.\nIf a wrong or expired credential gets 403, return 401. Or write `\"403\": release` in \
            `responses`, but only if no 403 can follow a charge.";
        notes.push(note(Topic::Cured403, text).on(route));
    }
    notes
}
