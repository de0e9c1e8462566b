//! Decides whether a paid row proves a later step, like a capture or a refund, or only an earlier one.

use foldhash::HashSet;

use super::is_often;
use crate::reconcile::{
    evidence::Evidence,
    list::Key,
    names::Name,
    periods::{Millis, SKEW, Span},
    plan::Plan,
    tally::Tally,
};

#[derive(Debug)]
pub(in crate::reconcile) struct EarlierSteps<'a> {
    evidence: &'a Evidence<'a>,
    /// The routes for which the file reads this export in the same way.
    routes_alike: HashSet<Name>,
    /// The routes for which the file has only other exports.
    routes_apart: HashSet<Name>,
    /// The kinds of earlier steps after which an order is often paid in the export, without a key on this route.
    paying_kinds: HashSet<Name>,
    /// The kinds after which an order has remained unpaid in the export.
    unpaid_kinds: HashSet<Name>,
}

// === impl EarlierSteps ===

impl<'a> EarlierSteps<'a> {
    pub(in crate::reconcile) fn new(evidence: &'a Evidence<'a>, plan: &Plan) -> Self {
        let (orders, route) = (evidence.incident.orders, evidence.incident.open[0].route);
        let is_inside = |key: &Key| {
            let mut files = evidence.matched.iter();
            files.any(|times| (times[0]..=times[times.len() - 1]).contains(&key.since))
        };
        let on_this_route = |key: &'a Key| orders.others(key).filter(|other| other.route == route);
        let has_stopped = |key: &&'a Key| {
            key.route != route
                && key.has_succeeded()
                && is_inside(key)
                && orders.has_order(key)
                && !on_this_route(key).any(Key::has_succeeded)
        };
        let stopped: Vec<_> = orders.list.keys.iter().filter(has_stopped).collect();
        let mut unpaid: HashSet<_> = stopped.iter().map(|key| key.order).collect();
        for row in evidence.export.rows().filter(|row| row.is_paid()) {
            unpaid.remove(&row.order);
        }
        let is_unpaid = |key: &&&Key| unpaid.contains(&key.order);
        let untried = || stopped.iter().filter(|key| on_this_route(key).next().is_none());
        let all: Tally<_> = untried().map(|key| key.kind).collect();
        let paid: Tally<_> = untried().filter(|key| !is_unpaid(key)).map(|key| key.kind).collect();
        let (layout, name) = (evidence.export.layout, |route| orders.list.names.find(route));
        Self {
            evidence,
            routes_alike: plan.routes_like(layout).map(name).collect(),
            routes_apart: plan.routes_without(layout).map(name).collect(),
            paying_kinds: paid.select(|kind, count| is_often(count, all.of(kind))),
            unpaid_kinds: stopped.iter().filter(is_unpaid).map(|key| key.kind).collect(),
        }
    }

    /// When the row of this key can begin. A capture often only changes the status in the row of its
    /// authorization. That status counts if the export shows that an authorization alone doesn't have it.
    pub(in crate::reconcile) fn time_of_row(&self, key: &Key) -> Span {
        let (incident, layout) = (self.evidence.incident, self.evidence.export.layout);
        let attempt = incident.attempt(key);
        let mut others = incident.orders.others(key);
        // One order can have several refunds, and its row doesn't show whose it is.
        if layout.is_of_refunds || others.any(|other| !self.unpaid_kinds.contains(&other.kind)) {
            return attempt;
        }
        let starts = incident.orders.others(key).map(|other| incident.call(other).start);
        Span::new(starts.fold(attempt.start, Millis::min), attempt.end)
    }

    /// Whether another key of its order can be the reason for a paid row. Only evidence rules that out.
    pub(in crate::reconcile) fn can_explain_a_row(&self, key: &Key) -> bool {
        let times = self.evidence.of(key).iter().filter_map(|event| event.time);
        let began = times.map(|time| time.start).min();
        self.evidence.incident.orders.others(key).any(|other| {
            let is_ruled_out = began.is_some_and(|began| began > other.since + SKEW)
                || self.routes_apart.contains(&other.route)
                || self.unpaid_kinds.contains(&other.kind);
            !is_ruled_out
                || self.routes_alike.contains(&other.route)
                || self.paying_kinds.contains(&other.kind)
        })
    }
}
