//! The members of the report that show what each route has stored, released and held back.

use std::{cmp::Reverse, collections::BTreeMap, time::Duration};

use oncegate_core::domain::{KeyId, Timestamp};
use oncegate_ledger::Entry;
use oncegate_tower::counts::{Row, Table};

use super::{Api, view};
use crate::admin::{
    types::{BlockedKey, HeldBack, Report, Responses},
    verdict,
};

/// The most blocked keys that one report reads from the ledger.
const MAX_READS: usize = 50;

/// The most of them that it shows.
const MAX_SHOWN: usize = 20;

/// A key that has changed this long after it refused a request is no longer the one that refused it.
/// It only allows for the clocks of two gateways, because a released buyer can pay within seconds.
const SAME_KEY_WITHIN: Duration = Duration::from_secs(1);

/// Adds up the rows of all gateways and days.
#[derive(Default)]
pub(super) struct Tables {
    /// By table and route, and then by label.
    counts: BTreeMap<(Table, String), BTreeMap<String, u64>>,
    keys: BTreeMap<KeyId, LastBlock>,
    /// Whether a gateway's list of orders was full.
    may_lack_orders: bool,
}

/// The last request that a key has blocked.
struct LastBlock {
    is_order: bool,
    at: Timestamp,
    reason: String,
}

// === impl Tables ===

impl Tables {
    /// Reads the rows of one gateway on one day.
    pub(super) fn add(&mut self, rows: Vec<Row>) {
        self.may_lack_orders |= Row::may_lack_orders(&rows);
        for Row { route, table, label, number } in rows {
            if let Table::BlockedKey | Table::BlockedOrder = table {
                self.add_key(&label, table == Table::BlockedOrder, Timestamp::from_millis(number));
            } else if table != Table::Responses
                || [Row::STORED, Row::STORED_5XX, Row::RELEASED].contains(&&*label)
            {
                *self.counts.entry((table, route)).or_default().entry(label).or_default() += number;
            }
        }
    }

    fn add_key(&mut self, label: &str, is_order: bool, at: Timestamp) {
        if let Some((id, reason)) = label.split_once(' ')
            && let Ok(id) = id.parse()
            && self.keys.get(&id).is_none_or(|known| known.at < at)
        {
            self.keys.insert(id, LastBlock { is_order, at, reason: reason.to_owned() });
        }
    }

    pub(super) fn add_counts_to(&mut self, report: &mut Report) {
        for ((table, route), rows) in std::mem::take(&mut self.counts) {
            match table {
                Table::Responses => {
                    let count = |label| rows.get(label).copied().unwrap_or_default();
                    let (stored, released) = (count(Row::STORED), count(Row::RELEASED));
                    if let failures @ 1.. = count(Row::STORED_5XX) {
                        report.stored_5xx.insert(route.clone(), failures);
                    }
                    report.responses.insert(route, Responses { stored, released });
                }
                Table::HeldBack => {
                    let blocked = rows.iter().filter(|(label, _)| Row::is_blocked(label));
                    if let sum @ 1.. = blocked.map(|(_, count)| count).sum::<u64>() {
                        report.blocked.insert(route.clone(), sum);
                    }
                    report.held_back.insert(route, bounded(rows));
                }
                Table::Watched => drop(report.would_hold_back.insert(route, bounded(rows))),
                Table::BlockedKey | Table::BlockedOrder => {}
            }
        }
    }

    pub(super) async fn add_keys_to(self, report: &mut Report, api: &Api) {
        let last = self.keys.values().filter(|key| key.is_order).map(|key| key.at).max();
        report.last_blocked_at = last.map(Timestamp::to_rfc3339);
        let is_reuse = |key: &LastBlock| key.is_order && key.reason == Row::KEY_REUSED;
        report.orders_were_reused = self.keys.values().any(is_reuse);
        let (shown, has_read_orders) = still_blocking(self.keys, api).await;
        report.blocked_keys = shown;
        report.blocked_keys_complete = has_read_orders && !self.may_lack_orders;
    }
}

/// The most frequent rows first. The rarest ones are added up by their class.
fn bounded(rows: BTreeMap<String, u64>) -> Vec<HeldBack> {
    let (mut classes, own): (BTreeMap<_, _>, _) =
        rows.into_iter().partition(|(label, _)| label == Row::class_of(label));
    let mut rows: Vec<(String, u64)> = own.into_iter().collect();
    rows.sort_by_key(|(_, count)| Reverse(*count));
    for (label, count) in rows.split_off(rows.len().min(Row::MAX_ROWS)) {
        *classes.entry(Row::class_of(&label).to_owned()).or_default() += count;
    }
    let row = |(label, count): (String, u64)| {
        // Without the status of the first response, nobody can know.
        let blocked = (Row::class_of(&label) != "other").then(|| Row::is_blocked(&label));
        let (cause, then) = label.split_once(Row::THEN).unzip();
        let (cause, then) = (cause.unwrap_or(&label).to_owned(), then.map(str::to_owned));
        HeldBack { cause, then, count, blocked, ..HeldBack::default() }
    };
    rows.into_iter().chain(classes).map(row).collect()
}

/// Orders first, and of those the newest. Paid orders come last, so that they push no blocked buyer out. Reads each
/// key by its id, so it needs no scan. Also returns whether it has read all orders.
async fn still_blocking(keys: BTreeMap<KeyId, LastBlock>, api: &Api) -> (Vec<BlockedKey>, bool) {
    let mut unread_orders = keys.values().filter(|key| key.is_order).count();
    let mut keys: Vec<_> = keys.into_iter().collect();
    keys.sort_by_key(|(_, key)| Reverse((key.is_order, key.at)));
    let (mut shown, mut paid) = (Vec::new(), Vec::new());
    for (id, last) in keys.into_iter().take(MAX_READS) {
        let read = api.operator.show(id).await;
        unread_orders -= usize::from(last.is_order && read.is_ok());
        let key = match read {
            Ok(Some(entry)) if last.is_still(&entry) => Some(view::key(&entry, &*api.directory)),
            Ok(_) => continue,
            // It may still block, and the counts are true without it.
            Err(_) => None,
        };
        let is_unread = key.is_none();
        let blocked = BlockedKey {
            id: id.to_string(),
            order: last.is_order,
            at: last.at.to_rfc3339(),
            cause: last.reason,
            key,
            own_decline: false,
            advice: None,
        };
        if verdict::is_second_payment(&blocked) { &mut paid } else { &mut shown }.push(blocked);
        // A ledger that fails would make each further read wait, too.
        if is_unread || shown.len() == MAX_SHOWN {
            break;
        }
    }
    shown.append(&mut paid);
    shown.truncate(MAX_SHOWN);
    (shown, unread_orders == 0)
}

// === impl LastBlock ===

impl LastBlock {
    /// False if the key was released, and has run again.
    fn is_still(&self, entry: &Entry) -> bool {
        if self.reason == Row::KEY_REUSED {
            return entry.since <= self.at.after(SAME_KEY_WITHIN);
        }
        entry.answer.as_ref().is_some_and(|answer| answer.status.as_str() == self.reason)
    }
}
