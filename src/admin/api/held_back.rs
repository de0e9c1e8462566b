//! The members of the report that show what each route has stored, released and held back.

use std::{cmp::Reverse, collections::BTreeMap, time::Duration};

use oncegate_core::domain::{KeyId, Timestamp};
use oncegate_ledger::Entry;
use oncegate_tower::watch::{Row, Table};
use serde_json::{Value, json};

use super::{Api, view};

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
    keys: BTreeMap<KeyId, BlockedKey>,
    /// Whether a gateway's list of orders was full.
    may_lack_orders: bool,
}

/// The last request that a key has blocked.
struct BlockedKey {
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
            self.keys.insert(id, BlockedKey { is_order, at, reason: reason.to_owned() });
        }
    }

    pub(super) async fn add_to(self, report: &mut Value, api: &Api) {
        for member in ["responses", "stored_5xx", "blocked", "held_back", "would_hold_back"] {
            report[member] = json!({});
        }
        for ((table, route), rows) in self.counts {
            match table {
                Table::Responses => {
                    let count = |label| rows.get(label).copied().unwrap_or_default();
                    let (stored, released) = (count(Row::STORED), count(Row::RELEASED));
                    if let failures @ 1.. = count(Row::STORED_5XX) {
                        report["stored_5xx"][&route] = failures.into();
                    }
                    report["responses"][route] = json!({ "stored": stored, "released": released });
                }
                Table::HeldBack => {
                    let blocked = rows.iter().filter(|(label, _)| Row::is_blocked(label));
                    if let sum @ 1.. = blocked.map(|(_, count)| count).sum::<u64>() {
                        report["blocked"][&route] = sum.into();
                    }
                    report["held_back"][route] = bounded(rows);
                }
                Table::Watched => report["would_hold_back"][route] = bounded(rows),
                Table::BlockedKey | Table::BlockedOrder => {}
            }
        }
        let last = self.keys.values().filter(|key| key.is_order).map(|key| key.at).max();
        report["last_blocked_at"] = last.map(Timestamp::to_rfc3339).into();
        let is_reuse = |key: &BlockedKey| key.is_order && key.reason == Row::KEY_REUSED;
        report["orders_were_reused"] = self.keys.values().any(is_reuse).into();
        let (shown, has_read_orders) = still_blocking(self.keys, api).await;
        report["blocked_keys"] = shown.into();
        report["blocked_keys_complete"] = (has_read_orders && !self.may_lack_orders).into();
    }
}

/// The most frequent rows first. The rarest ones are added up by their class.
fn bounded(rows: BTreeMap<String, u64>) -> Value {
    let (mut classes, own): (BTreeMap<_, _>, _) =
        rows.into_iter().partition(|(label, _)| label == Row::class_of(label));
    let mut rows: Vec<(String, u64)> = own.into_iter().collect();
    rows.sort_by_key(|(_, count)| Reverse(*count));
    for (label, count) in rows.split_off(rows.len().min(Row::MAX_ROWS)) {
        *classes.entry(Row::class_of(&label).to_owned()).or_default() += count;
    }
    let row = |(label, count): (String, u64)| {
        // Without the status of the first response, nobody can know.
        let is_blocked = (Row::class_of(&label) != "other").then(|| Row::is_blocked(&label));
        let mut row = json!({ "cause": label, "count": count, "blocked": is_blocked });
        if let Some((cause, then)) = label.split_once(Row::THEN) {
            (row["cause"], row["then"]) = (cause.into(), then.into());
        }
        row
    };
    rows.into_iter().chain(classes).map(row).collect()
}

/// Orders first, and of those the newest. Reads each key by its id, so it needs no scan. Also returns
/// whether it has read all orders.
async fn still_blocking(keys: BTreeMap<KeyId, BlockedKey>, api: &Api) -> (Vec<Value>, bool) {
    let mut unread_orders = keys.values().filter(|key| key.is_order).count();
    let mut keys: Vec<_> = keys.into_iter().collect();
    keys.sort_by_key(|(_, key)| Reverse((key.is_order, key.at)));
    let mut shown = Vec::new();
    for (id, blocked) in keys.into_iter().take(MAX_READS) {
        let read = api.operator.show(id).await;
        unread_orders -= usize::from(blocked.is_order && read.is_ok());
        let key = match read {
            Ok(Some(entry)) if blocked.is_still(&entry) => view::value(&entry, &*api.directory),
            Ok(_) => continue,
            // It may still block, and the counts are true without it.
            Err(_) => Value::Null,
        };
        let (BlockedKey { is_order, at, reason }, is_unread) = (blocked, key.is_null());
        let (id, at) = (id.to_string(), at.to_rfc3339());
        shown.push(json!({ "id": id, "order": is_order, "at": at, "cause": reason, "key": key }));
        // A ledger that fails would make each further read wait, too.
        if is_unread || shown.len() == MAX_SHOWN {
            break;
        }
    }
    (shown, unread_orders == 0)
}

// === impl BlockedKey ===

impl BlockedKey {
    /// False if the key was released, and has run again.
    fn is_still(&self, entry: &Entry) -> bool {
        if self.reason == Row::KEY_REUSED {
            return entry.since <= self.at.after(SAME_KEY_WITHIN);
        }
        entry.answer.as_ref().is_some_and(|answer| answer.status.as_str() == self.reason)
    }
}
