//! Decides whether a paid row proves a later step, like a capture or a refund, or only an earlier one.

use foldhash::HashSet;

use super::is_often;
use crate::reconcile::{evidence::Evidence, list::Key, names::Name, tally::Tally};

#[derive(Debug)]
pub(in crate::reconcile) struct EarlierSteps<'a> {
    evidence: &'a Evidence<'a>,
    /// The routes whose own payments count as paid in this export.
    paying_routes: HashSet<Name>,
}

// === impl EarlierSteps ===

impl<'a> EarlierSteps<'a> {
    /// The file reads the export in the same way for the routes in `alike`. Other routes show it by their
    /// orders, which are paid in the export although they never came to this route.
    pub(in crate::reconcile) fn new(
        evidence: &'a Evidence<'a>,
        alike: impl Iterator<Item = Name>,
    ) -> Self {
        let (orders, route) = (evidence.incident.orders, evidence.incident.open[0].route);
        let is_inside = |key: &Key| {
            evidence
                .matched
                .iter()
                .any(|times| (times[0]..=times[times.len() - 1]).contains(&key.since))
        };
        let has_stopped_earlier = |key: &&Key| {
            key.route != route
                && key.has_succeeded()
                && is_inside(key)
                && orders.has_order(key)
                && orders.others(key).all(|other| other.route != route)
        };
        let stopped: Vec<_> = orders.list.keys.iter().filter(has_stopped_earlier).collect();
        let mut unpaid: HashSet<_> = stopped.iter().map(|key| key.order).collect();
        for row in evidence.export.rows().filter(|row| row.is_paid()) {
            unpaid.remove(&row.order);
        }
        let all: Tally<_> = stopped.iter().map(|key| key.route).collect();
        let paid: Tally<_> = stopped
            .iter()
            .filter(|key| !unpaid.contains(&key.order))
            .map(|key| key.route)
            .collect();
        let mut paying_routes = paid.select(|route, count| is_often(count, all.of(route)));
        paying_routes.extend(alike);
        Self { evidence, paying_routes }
    }

    /// Whether another key of its order can be the reason for a paid row.
    pub(in crate::reconcile) fn can_explain_a_row(&self, key: &Key) -> bool {
        self.evidence
            .incident
            .orders
            .others(key)
            .any(|other| self.paying_routes.contains(&other.route))
    }
}
