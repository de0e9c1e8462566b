//! Finds the payments of one export that a key may have charged.

use crate::reconcile::{
    evidence::{Event, Evidence, Payment},
    export::Row,
    list::Key,
    periods::{Millis, SECOND, SKEW},
};

const MAX_SHOWN: usize = 10;

/// The rows of one payment, such as its fee or a currency conversion, can be this far apart.
const COMPANION: Millis = 2 * SECOND;

/// Why a key is on the list of charges.
#[derive(Clone, Debug)]
pub(in crate::reconcile) struct Charge {
    pub(in crate::reconcile) is_certain: bool,
    pub(in crate::reconcile) detail: String,
}

/// The payments with a key's reference, except for failed ones and those of successful retries.
struct Own<'a> {
    key: &'a Key,
    evidence: &'a Evidence<'a>,
    payments: Vec<Vec<Event<'a>>>,
    retries: Vec<&'a Key>,
    /// When the payments of those retries began.
    of_retries: Vec<Millis>,
}

/// `None` if the export has no payment that can be this key's.
pub(super) fn of(key: &Key, evidence: &Evidence<'_>) -> Option<Charge> {
    if evidence.of(key).is_empty() {
        return None;
    }
    // Such a reference is no order, so neither a retry nor a time explains a row.
    if evidence.has_too_many_rows(key) || !evidence.incident.orders.has_order(key) {
        return Some(Charge::maybe(shown(evidence.of(key), evidence)));
    }
    let own = Own::new(key, evidence);
    let named_clearly =
        own.payments.iter().filter(|events| !events.iter().any(|it| it.is_ambiguous));
    let mut payments = named_clearly.filter_map(|events| Payment::of(events));
    let is_certain =
        payments.any(|it| own.is_paid_in_attempt(&it) && !own.may_belong_to_retry(&it));
    (!own.payments.is_empty())
        .then(|| Charge { is_certain, detail: shown(&own.payments.concat(), evidence) })
}

/// Like `ch_1 (paid) ch_2 (pending)`.
pub(super) fn shown(events: &[Event<'_>], evidence: &Evidence<'_>) -> String {
    let (export, mut rows) = (evidence.export, Vec::new());
    for Event { row, .. } in events {
        let text = format!("{} ({})", export.id_of(row), export.text(row.status));
        if rows.len() < MAX_SHOWN && !rows.contains(&text) {
            rows.push(text);
        }
    }
    rows.join(" ")
}

// === impl Charge ===

impl Charge {
    pub(super) fn maybe(detail: impl Into<String>) -> Self {
        Self { is_certain: false, detail: detail.into() }
    }
}

// === impl Own ===

impl<'a> Own<'a> {
    fn new(key: &'a Key, evidence: &'a Evidence<'a>) -> Self {
        let incident = evidence.incident;
        let is_clear =
            |events: &Vec<Event<'_>>| events.iter().all(|it| evidence.flaw(it).is_none());
        let (clear, mut payments): (Vec<_>, Vec<_>) =
            evidence.by_id(key).into_iter().partition(is_clear);
        let clear = clear.into_iter().filter_map(|events| Some((Payment::of(&events)?, events)));
        let mut clear: Vec<_> = clear.collect();
        let (retries, mut of_retries): (Vec<_>, _) =
            (incident.orders.successful_retries(key).collect(), Vec::new());
        // A buyer who sees an error often pays again, with a new key. Each of those explains one payment.
        for retry in &retries {
            let all = clear.iter().map(|(payment, _)| payment).enumerate().rev();
            let fitting =
                all.filter(|(_, payment)| payment.began().may_be_within(incident.call(retry)));
            if let Some((at, payment)) =
                fitting.max_by_key(|(_, it)| (it.began().start, it.has_failed()))
                && !payment.repeats(|_| true)
            {
                of_retries.push(payment.began().start);
                clear.remove(at);
            }
        }
        payments
            .extend(clear.into_iter().filter(|(payment, _)| !payment.has_failed()).map(|it| it.1));
        Self { key, evidence, payments, retries, of_retries }
    }

    fn is_paid_in_attempt(&self, payment: &Payment<'_>) -> bool {
        payment.rows().any(|(_, row)| row.reference == self.key.reference && row.is_paid())
            && payment.began().may_be_within(self.evidence.incident.attempt(self.key))
    }

    /// Whether it can be a retry's work, fee or conversion, and not a second charge.
    fn may_belong_to_retry(&self, payment: &Payment<'_>) -> bool {
        let began = payment.began().start;
        // A retry without a payment of its own may have completed this one, as a capture does.
        let may_be_completed =
            self.of_retries.len() < self.retries.len() && !payment.repeats(Row::is_paid);
        let is_companion = self.of_retries.iter().any(|time| (began - time).abs() <= COMPANION);
        let is_during_retry = began > self.key.since + SKEW
            && self.retries.iter().any(|retry| began >= self.evidence.incident.earliest_row(retry));
        may_be_completed || is_companion || is_during_retry
    }
}
