//! Lists the orders that one caller may have paid twice on one route.

use std::{collections::BTreeMap, path::Path};

use csv::StringRecord;
use oncegate_core::domain::CallerName;

use super::{
    list::{Key, List},
    periods::rfc3339,
    results::{files, word},
    text::{as_text, number, quoted, several},
};
use crate::admin::{
    CALLER,
    types::Paid,
    verdict::{by_caller, words::printable},
};

/// `keys resolve` and `keys release` refuse a file without `fencing_token`.
const COLUMNS: [&str; 8] =
    ["route", "order", "time", "result", "key_id", "request", "caller", "finding"];
const PAID_TWICE: &str = "may be paid twice";
const SEVERAL_CALLERS: &str = "several callers";

/// If callers have names of several forms, each could be most others. Above this, they count as one caller.
const MAX_MIXED_KEYS: usize = 1000;

pub(crate) struct PaidTwice<'a> {
    /// The name of the reference that has the order.
    pub(crate) reference: &'a str,
    pub(crate) route: Option<&'a str>,
    pub(crate) file: &'a Path,
}

#[derive(Debug)]
pub(crate) struct Listed {
    pub(crate) text: String,
    pub(crate) warnings: Vec<String>,
    /// False if some keys that may have paid have no order.
    pub(crate) is_complete: bool,
}

#[derive(Default)]
struct Found<'a> {
    /// Each caller has orders of its own.
    orders: usize,
    paid_twice: usize,
    /// The order numbers that several callers have.
    shared: usize,
    /// Each key with its finding.
    keys: Vec<(&'static str, &'a Key)>,
}

// === impl PaidTwice ===

impl PaidTwice<'_> {
    /// Returns an empty list for the keys.
    pub(crate) fn prepare(&self) -> List {
        List::new(vec![self.reference.to_owned(), CALLER.to_owned()])
    }

    pub(crate) fn finish(&self, mut list: List) -> Result<Listed, String> {
        list.sort();
        let (order, reference) =
            (|key: &Key| list.value(key, self.reference), quoted(self.reference));
        let is_chosen = |key: &Key| self.route.is_none_or(|route| list.text(key.route) == route);
        let payments = list.keys.iter().filter(|key| key.paid != Paid::No && is_chosen(key));
        let (without_order, mut payments): (Vec<&Key>, Vec<&Key>) =
            payments.partition(|key| order(key).is_empty());
        if payments.is_empty() {
            return Err(format!(
                "no key may have paid and has the reference {reference}, so there is nothing to \
                 compare. The route needs `references` and `store_key: always`, and must not be in \
                 shadow mode. If the reference has another name, give it with --reference"
            ));
        }
        payments.sort_by_cached_key(|key| (key.route, order(key)));
        let mut found = Found::default();
        for keys in
            payments.chunk_by(|one, next| (one.route, order(one)) == (next.route, order(next)))
        {
            found.add(keys, &list);
        }
        found.keys.sort_by_key(|(finding, key)| {
            (*finding, list.text(key.route), list.text(order(key)), key.since)
        });
        let rows: Vec<_> =
            found.keys.iter().map(|(finding, key)| self.row(finding, key, &list)).collect();
        files::write(self.file, &COLUMNS.iter().collect(), &rows)?;

        let mut warnings = Vec::from_iter((found.shared > 0).then(|| {
            format!(
                "for {}, several callers have this order. The list ends with their other rows, \
                 marked `{SEVERAL_CALLERS}`, because a changed credential or a second browser \
                 looks the same.",
                several(found.shared, "order number"),
            )
        }));
        let mut routes = BTreeMap::<_, usize>::new();
        for key in &without_order {
            *routes.entry(list.text(key.route)).or_default() += 1;
        }
        warnings.extend(routes.into_iter().map(|(route, count)| {
            let (route, keys) = (printable(route), several(count, "key"));
            format!("the list is incomplete. On the route {route}, {keys} may have paid without the reference {reference}.")
        }));
        let text = format!(
            "Of {}, {} may have been paid twice.\nThe list is {}. No key was changed.\n",
            several(found.orders, "order"),
            number(found.paid_twice),
            self.file.display(),
        );
        Ok(Listed { text, warnings, is_complete: without_order.is_empty() })
    }

    fn row(&self, finding: &str, key: &Key, list: &List) -> StringRecord {
        let value = |reference| as_text(list.text(list.value(key, reference)));
        StringRecord::from(vec![
            word(list.text(key.route)),
            value(self.reference),
            rfc3339(key.since),
            key.status.map_or_else(|| key.state.as_str().to_owned(), |status| status.to_string()),
            key.id(),
            as_text(list.text(key.request)),
            value(CALLER),
            finding.to_owned(),
        ])
    }
}

// === impl Found ===

impl<'a> Found<'a> {
    /// The keys have one route and one order number, and each may have paid.
    fn add(&mut self, keys: &[&'a Key], list: &'a List) {
        let caller = |key: &Key| list.text(list.value(key, CALLER));
        let form = |key: &Key| CallerName::read(caller(key)).form();
        let is_crowd =
            keys.len() > MAX_MIXED_KEYS && keys.iter().any(|key| form(key) != form(keys[0]));
        let groups =
            if is_crowd { vec![(None, keys.to_vec())] } else { by_caller(keys, caller, |_| true) };
        let places = groups.into_iter().map(|(_, own)| own.iter().map(|key| key.place).collect());
        let mut groups: Vec<Vec<u32>> = places.collect();
        // Two names of one caller have the same keys.
        for group in &mut groups {
            group.sort_unstable();
        }
        groups.sort_unstable();
        groups.dedup();
        self.orders += groups.len();
        let is_shared = groups.len() > 1;
        self.shared += usize::from(is_shared);
        groups.retain(|group| group.len() > 1);
        self.paid_twice += groups.len();
        let mut twice = groups.concat();
        twice.sort_unstable();
        for key in keys {
            if twice.binary_search(&key.place).is_ok() {
                self.keys.push((PAID_TWICE, key));
            } else if is_shared {
                self.keys.push((SEVERAL_CALLERS, key));
            }
        }
    }
}
