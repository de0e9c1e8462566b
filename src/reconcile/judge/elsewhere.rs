//! Finds the orders that appear outside the keys and the exports of their own route.

use foldhash::HashSet;

use super::reading::{Finding, Sighting};
use crate::{
    captured::sheet::DELIMITERS,
    reconcile::{
        export::Sources,
        list::{Key, List},
        names::Name,
        plan::{Plan, Route},
    },
};

pub(super) struct Elsewhere<'a> {
    list: &'a List,
    route: &'a Route,
    /// The orders of the file's other routes that call them by another name.
    orders: HashSet<Name>,
    /// Each word in the exports of refunds. Their columns for the refunded payment are unknown.
    refunded: HashSet<&'a str>,
}

// === impl Elsewhere ===

impl<'a> Elsewhere<'a> {
    pub(super) fn new(list: &'a List, route: &'a Route, plan: &Plan, sources: &'a Sources) -> Self {
        let others = plan.routes.iter().filter(|other| other.reference != route.reference);
        let orders = others.flat_map(|other| list.orders_of(&other.name, &other.reference));
        let layouts = plan.routes.iter().flat_map(|other| &other.exports);
        let of_refunds = layouts.filter(|layout| {
            layout.is_of_refunds
                && !route.exports[0].is_of_refunds
                && !route.has_export(&layout.name)
        });
        let files =
            of_refunds.filter_map(|layout| sources.get(&layout.name)).flat_map(|it| &it.files);
        let is_gap = |c: char| c.is_whitespace() || c == '"' || DELIMITERS.contains(&c);
        let words = files.filter_map(|file| file.text.as_ref()).flat_map(|text| text.split(is_gap));
        Self { list, route, orders: orders.collect(), refunded: words.map(bare).collect() }
    }

    /// Why only a person can decide about this key. The sightings are in the order of the route's exports.
    pub(super) fn doubt(&self, key: &Key, sightings: &[&Sighting]) -> Option<&'static str> {
        if !key.order.is_empty() && self.orders.contains(&key.order) {
            return Some("a key of another route has its order in another reference");
        }
        let is_refunded = self.route.exports.iter().zip(sightings).any(|(layout, sighting)| {
            let Finding::Paid(cells) = &sighting.finding else { return false };
            let names = [self.list.text(key.reference), cells.get(&layout.id)];
            names.iter().any(|name| self.refunded.contains(bare(name)))
        });
        is_refunded
            .then_some("paid, but an export of refunds has its reference or its payment's id")
    }
}

fn bare(word: &str) -> &str {
    word.trim_matches(|c: char| !c.is_alphanumeric())
}
