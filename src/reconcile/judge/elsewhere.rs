//! Finds the orders that appear outside the keys and the exports of their own route.

use foldhash::HashSet;

use super::{
    decision::Decision,
    reading::{Finding, Sighting},
};
use crate::{
    captured::sheet::DELIMITERS,
    reconcile::{
        export::{Source, Sources},
        list::{Key, List},
        names::Name,
        plan::{Plan, Route},
    },
};

const SHARED: &str = "a key of another route has its order in another reference";
const REFUNDED: &str = "paid, but an export of refunds has its reference or its payment's id";

pub(super) struct Elsewhere<'a> {
    list: &'a List,
    route: &'a Route,
    /// The orders of the file's other routes that call them by another name.
    orders: HashSet<Name>,
    /// Each cell and word in the exports of refunds. Their columns for the refunded payment are unknown.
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
        let lines =
            of_refunds.filter_map(|layout| sources.get(&layout.name)).flat_map(Source::lines);
        let cells = lines.flat_map(|line| line.split(DELIMITERS));
        let words = cells.flat_map(|cell| cell.split_whitespace().chain([cell]));
        Self { list, route, orders: orders.collect(), refunded: words.map(bare).collect() }
    }

    /// Leaves a key to a person if its order appears elsewhere. The sightings are in the order of the route's exports.
    pub(super) fn review<'d>(
        &self,
        key: &Key,
        sightings: &[&Sighting],
        decision: Decision<'d>,
    ) -> Decision<'d> {
        let is_shared = !key.order.is_empty() && self.orders.contains(&key.order);
        match decision {
            // A person must not release it by that reason alone.
            Decision::Check(why) if is_shared => Decision::Check(format!("{SHARED}. {why}")),
            _ if is_shared => Decision::Check(SHARED.to_owned()),
            Decision::Resolve { .. } | Decision::ProviderOnly(..)
                if self.is_refunded(key, sightings) =>
            {
                Decision::Check(REFUNDED.to_owned())
            }
            Decision::Resolve { .. }
            | Decision::ProviderOnly(..)
            | Decision::Release
            | Decision::Check(_) => decision,
        }
    }

    fn is_refunded(&self, key: &Key, sightings: &[&Sighting]) -> bool {
        self.route.exports.iter().zip(sightings).any(|(layout, sighting)| {
            let Finding::Paid(cells) = &sighting.finding else { return false };
            let names = [self.list.text(key.reference), cells.get(&layout.id)];
            names.iter().any(|name| self.refunded.contains(bare(name)))
        })
    }
}

fn bare(word: &str) -> &str {
    word.trim_matches(|c: char| !c.is_alphanumeric())
}
