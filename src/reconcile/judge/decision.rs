//! Joins what all exports of a route say about a key.

use super::reading::{Finding, NO_REFERENCE, SHARED_ORDER, Sighting};
use crate::reconcile::{export::Cells, list::Key, orders::Orders, plan::Route};

const NEVER_RELEASE: &str =
    "paid, but its client gets a stored 5xx, so never release it; tell the caller";

#[derive(Debug)]
pub(in crate::reconcile) enum Decision<'a> {
    /// `is_confirmed` says whether another export has the payment, too, if the route has one.
    Resolve {
        body: String,
        headers: String,
        is_confirmed: bool,
    },
    Release,
    /// Only the export with this name has the payment, in this row.
    ProviderOnly(&'a str, &'a Cells),
    Check(String),
}

/// The sightings are in the order of the route's exports.
pub(super) fn decide<'a>(
    key: &Key,
    orders: &Orders<'_>,
    route: &'a Route,
    sightings: &[&'a Sighting],
) -> Decision<'a> {
    if let Some(why) = beyond_any_export(key, orders) {
        return Decision::Check(why.to_owned());
    }
    let named = || route.exports.iter().map(|layout| &*layout.name).zip(sightings);
    let (mut paid_elsewhere, mut is_contradicted) = (Vec::new(), false);
    for (name, sighting) in named().skip(1) {
        match &sighting.finding {
            Finding::Paid(cells) => paid_elsewhere.push((name, cells)),
            Finding::Absent | Finding::Unpaid(_) | Finding::Unclear(_) => {
                is_contradicted |= !sighting.payments.is_empty();
            }
        }
    }
    let check = |why: &str| Decision::Check(why.to_owned());
    match (&sightings[0].finding, &paid_elsewhere[..]) {
        (Finding::Paid(_), _) | (_, [_, ..]) if key.has_5xx() && !is_contradicted => {
            check(NEVER_RELEASE)
        }
        (_, [_, _, ..]) => check("paid at several providers"),
        (Finding::Paid(cells), _) if !is_contradicted => {
            match route.answer.fill(|column| cells.get(column)) {
                Ok((body, headers)) => {
                    let is_confirmed = sightings.len() == 1 || !paid_elsewhere.is_empty();
                    Decision::Resolve { body, headers, is_confirmed }
                }
                Err(why) => Decision::Check(why),
            }
        }
        (Finding::Absent | Finding::Unpaid(_), [(name, cells)]) if !is_contradicted => {
            Decision::ProviderOnly(name, cells)
        }
        _ if sightings.iter().all(|it| matches!(it.finding, Finding::Absent)) => {
            let obstacle = route.why_no_releases();
            obstacle.map_or(Decision::Release, |why| Decision::Check(format!("no row, but {why}")))
        }
        _ => {
            let reasons = named().map(|(name, sighting)| match &sighting.finding {
                Finding::Paid(_) => format!("{name}: paid"),
                Finding::Absent => format!("{name}: no row"),
                Finding::Unpaid(why) | Finding::Unclear(why) => format!("{name}: {why}"),
            });
            Decision::Check(reasons.collect::<Vec<_>>().join(". "))
        }
    }
}

/// Why only a person can decide about this key, whatever the exports have.
fn beyond_any_export(key: &Key, orders: &Orders<'_>) -> Option<&'static str> {
    if key.awaits_retry {
        Some("the gateway will send its next retry again")
    } else if key.reference.is_empty() {
        Some(NO_REFERENCE)
    } else {
        (!orders.only_follows_other_routes(key)).then_some(SHARED_ORDER)
    }
}
