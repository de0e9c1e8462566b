//! Keeps the few facts about each key that a comparison needs.

mod key;
mod saved;

use foldhash::HashSet;

pub(super) use self::key::Key;
pub(crate) use self::saved::read_saved;
use super::{
    names::{Name, Names},
    text::{composed, number, simplified},
};
use crate::admin::{types, verdict::words::trim};

const MAX_KEYS: usize = 10_000_000;

/// A key in a saved list is rarely shorter.
const MIN_KEY_BYTES: u64 = 1000;

/// The keys of all routes.
#[derive(Debug)]
pub(crate) struct List {
    pub(super) names: Names,
    /// After [`Self::sort`], the oldest comes first.
    pub(super) keys: Vec<Key>,
    /// The references whose values are kept.
    references: Vec<String>,
    /// For each key in the order of its arrival, its value for each of `references`.
    values: Vec<Name>,
}

// === impl List ===

impl List {
    pub(super) fn new(references: Vec<String>) -> Self {
        Self { names: Names::new(), keys: Vec::new(), references, values: Vec::new() }
    }

    /// Makes room for the keys of a saved list of this size.
    pub(crate) fn reserve(&mut self, bytes: u64) {
        let keys = usize::try_from(bytes / MIN_KEY_BYTES).map_or(MAX_KEYS, |it| it.min(MAX_KEYS));
        self.keys.reserve(keys);
        self.values.reserve(keys * self.references.len());
        // Most keys add their reference and their order, of a few dozen bytes.
        self.names.reserve(2 * keys, 40 * keys);
    }

    pub(crate) fn add(&mut self, key: &types::Key) -> Result<(), String> {
        if self.keys.len() == MAX_KEYS {
            return Err(format!("the list has over {} keys", number(MAX_KEYS)));
        }
        let place = u32::try_from(self.keys.len()).expect("it is below the limit");
        self.keys.push(Key::new(key, place, &mut self.names)?);
        for reference in &self.references {
            let value = key.references.get(reference).map_or("", |value| trim(value));
            self.values.push(self.names.add(value));
        }
        Ok(())
    }

    /// A key that changes while it is listed can appear twice. Only its later form stays.
    pub(super) fn sort(&mut self) {
        self.keys.sort_unstable_by(|one, other| {
            one.id.cmp(&other.id).then((other.since, other.place).cmp(&(one.since, one.place)))
        });
        self.keys.dedup_by_key(|key| key.id);
        self.keys.sort_unstable_by_key(|key| (key.since, key.place));
    }

    pub(super) fn text(&self, name: Name) -> &str {
        self.names.text(name)
    }

    pub(super) fn value(&self, key: &Key, reference: &str) -> Name {
        let column = self.references.iter().position(|name| name == reference);
        let column = column.expect("the list was made for this reference");
        self.values[key.place as usize * self.references.len() + column]
    }

    /// Makes this reference the order of each key, on all routes.
    pub(super) fn use_reference(&mut self, reference: &str) {
        for at in 0..self.keys.len() {
            let (key, written) = (&self.keys[at], self.value(&self.keys[at], reference));
            let value = composed(self.text(written));
            let kind = kind_of(self.text(key.route), self.text(key.request), &value);
            let order = simplified(&value);
            let respelled = (value != self.text(written)).then(|| value.into_owned());
            let key = &mut self.keys[at];
            key.reference = respelled.map_or(written, |value| self.names.add(&value));
            key.order = self.names.add(&order);
            key.kind = self.names.add(&kind);
        }
    }

    /// The orders in use that keys of this route have in another reference.
    pub(super) fn orders_of(&self, route: &str, reference: &str) -> HashSet<Name> {
        let route = self.names.find(route);
        let own = self.keys.iter().filter(|key| key.route == route);
        let values = own.map(|key| self.text(self.value(key, reference)));
        values.map(|value| self.names.find(&simplified(value))).collect()
    }
}

/// Is the same for `/orders/17/pay` and `/orders/18/pay`.
fn kind_of(route: &str, request: &str, reference: &str) -> String {
    let is_digit = |c: char| c.is_ascii_digit();
    let mut kind = String::with_capacity(route.len() + request.len() + 2);
    kind.extend([route, " "]);
    for part in request.split('/') {
        let is_version = part.strip_prefix('v').is_some_and(|rest| rest.chars().all(is_digit));
        let is_id = part == reference || part.contains(is_digit) && !is_version;
        kind.extend([if is_id { "*" } else { part }, "/"]);
    }
    kind
}
