//! Says what one export shows of a key's payment.

use crate::reconcile::{
    evidence::{Event, Evidence, Payment},
    export::Row,
    list::Key,
    periods::Span,
};

#[derive(Debug)]
pub(super) enum Verdict<'a> {
    /// Exactly one payment didn't fail. It began during the attempt, and this row says that it is still paid.
    Paid(&'a Row),
    NoRow,
    /// It has rows, but none is paid or shows a refund.
    Unpaid(&'static str),
    Unclear(&'static str),
}

pub(super) fn of<'a>(key: &Key, evidence: &Evidence<'a>) -> Verdict<'a> {
    let events = evidence.of(key);
    if events.is_empty() {
        return Verdict::NoRow;
    }
    if evidence.has_too_many_rows(key) {
        return Verdict::Unclear("too many rows have its reference");
    }
    for event in events {
        if let Some(flaw) = evidence.flaw(event) {
            return Verdict::Unclear(flaw);
        }
        if event.row.reference != key.reference && !event.row.reference.is_empty() {
            return Verdict::Unclear("a row has a similar reference, but not the same");
        }
    }
    let payments = evidence.by_id(key).into_iter().filter_map(|events| Payment::of(&events));
    let live: Vec<_> = payments.filter(|payment| !payment.has_failed()).collect();
    let has_moved_money =
        events.iter().any(|it| it.row.is_paid() || evidence.shows_a_refund(it.row));
    let is_like_a_success =
        |it: &Event<'_>| evidence.statuses_after_success.contains(&it.row.status);
    match &live[..] {
        [] if has_moved_money => Verdict::Unclear("only failed payments, but a row shows a refund"),
        [] => Verdict::Unpaid("only failed payments"),
        _ if !has_moved_money && events.iter().any(is_like_a_success) => {
            Verdict::Unclear("not in `paid`, but successful payments have its status, too")
        }
        _ if !has_moved_money => Verdict::Unpaid("pending, or another status"),
        [payment] => paid_row(evidence.incident.attempt(key), payment, evidence)
            .map_or_else(Verdict::Unclear, Verdict::Paid),
        [..] => Verdict::Unclear("several payments, or a payment and its refund"),
    }
}

/// Judges the only payment of a key that didn't fail.
fn paid_row<'a>(
    attempt: Span,
    payment: &Payment<'a>,
    evidence: &Evidence<'_>,
) -> Result<&'a Row, &'static str> {
    let began = payment.began();
    if !began.may_be_within(attempt) {
        return Err(if began.start < attempt.start {
            "the payment began before this attempt"
        } else {
            "the payment began after this attempt"
        });
    }
    let paid = payment.rows().find(|(_, row)| row.is_paid());
    let (paid_at, paid_row) = paid.ok_or("refunded, pending or another status")?;
    if payment.repeats(Row::is_paid) {
        return Err("several payments with one id");
    }
    let is_earlier_step = |time: Span, row: &Row| {
        let is_usual = evidence.usual_statuses.contains(&row.status);
        !row.has_failed() && (time.start < paid_at.start || time.start == paid_at.start && is_usual)
    };
    if payment.rows().any(|(time, row)| !row.is_paid() && !is_earlier_step(time, row)) {
        return Err("paid, but also refunded, failed or in another status");
    }
    if payment.rows().any(|(_, row)| evidence.shows_a_refund(row)) {
        return Err("paid, but another column shows a refund");
    }
    Ok(paid_row)
}
