//! Decides whether a paid row proves a later step, like a capture or a refund, or only an earlier one.

use foldhash::HashSet;

use super::is_often;
use crate::reconcile::{
    MIN_CONTROLS,
    evidence::Evidence,
    export::Sources,
    list::Key,
    names::Name,
    periods::SKEW,
    plan::{Plan, Route},
    tally::Tally,
};

#[derive(Debug)]
pub(in crate::reconcile) struct EarlierSteps<'a> {
    evidence: &'a Evidence<'a>,
    /// The routes for which the file reads this export in the same way.
    routes_alike: HashSet<Name>,
    /// The routes whose exports have other rows than this one.
    routes_apart: HashSet<Name>,
    /// The kinds of earlier steps after which an order is often paid in the export, without a key on this route.
    paying_kinds: HashSet<Name>,
    /// The kinds after which several orders have stopped, of which none is paid in the export.
    unpaid_kinds: HashSet<Name>,
}

// === impl EarlierSteps ===

impl<'a> EarlierSteps<'a> {
    pub(in crate::reconcile) fn new(
        evidence: &'a Evidence<'a>,
        plan: &Plan,
        sources: &Sources,
    ) -> Self {
        let (incident, export) = (evidence.incident, evidence.export);
        let (orders, name) =
            (incident.orders, |route: &str| incident.orders.list.names.find(route));
        let others = incident.open.iter().flat_map(|key| orders.others(key));
        let mut routes: HashSet<_> = others.map(|other| other.route).collect();
        routes.remove(&incident.open[0].route);
        let is_inside = |key: &Key| {
            let mut files = evidence.matched.iter();
            files.any(|times| (times[0]..=times[times.len() - 1]).contains(&key.since))
        };
        let has_stopped = |key: &&Key| {
            routes.contains(&key.route)
                && key.has_succeeded()
                && is_inside(key)
                && orders.has_order(key)
                && orders.others(key).all(|other| other.route != incident.open[0].route)
        };
        let stopped: Vec<_> = orders.list.keys.iter().filter(has_stopped).collect();
        let mut unpaid: HashSet<_> = stopped.iter().map(|key| key.order).collect();
        for row in export.rows().filter(|row| row.is_paid()) {
            unpaid.remove(&row.order);
        }
        let kinds = |counts: &dyn Fn(&Key) -> bool| -> Tally<_> {
            stopped.iter().filter(|key| counts(key)).map(|key| key.kind).collect()
        };
        let (all, paid) = (kinds(&|_| true), kinds(&|key| !unpaid.contains(&key.order)));
        // A further key can have cancelled the order, which then is unpaid for that reason.
        let alone = kinds(&|key| orders.is_sole_owner(key));
        let is_apart = |route: &&Route| {
            let mut theirs = route.exports.iter().map(|layout| sources.get(&layout.name));
            routes.contains(&name(&route.name))
                && theirs.all(|other| other.is_some_and(|other| !other.shares_rows(export.source)))
        };
        Self {
            evidence,
            routes_alike: plan.routes_like(export.layout).map(name).collect(),
            routes_apart: plan.routes.iter().filter(is_apart).map(|it| name(&it.name)).collect(),
            unpaid_kinds: alone.select(|kind, count| count >= MIN_CONTROLS && paid.of(kind) == 0),
            paying_kinds: paid.select(|kind, count| is_often(count, all.of(kind))),
        }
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
