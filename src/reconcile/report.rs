//! Tells the user what a run has found, and what it can't see.

use std::path::Path;

use super::{
    judge::Summary,
    plan::Route,
    results::{CHARGED, CHECK, PROVIDER_ONLY, RELEASE, RELEASE_5XX, RESOLVE, Results},
    text::{counted, number, several},
};
use crate::admin::verdict::words::printable;

const MAX_REASONS_SHOWN: usize = 20;

pub(super) const DO_NOT_FILTER: &str =
    "Don't filter the export or delete rows: a hidden payment would run twice.";

const BLIND_SPOTS: &str = "\
A missing row proves nothing. Before you release keys, rule out what no control can show:
  - an export without pending payments
  - an export that is filtered to \"paid\"
  - a second provider that has no export here
  - a missing page or a row limit; --rows finds that only if you counted at the source
  - a shop that records a payment only after the provider has charged it; add the provider's export
  - a shop that reuses the row of an earlier attempt, if that row is older than the export";

const REFUNDS: &str = "\
A refund is seen only if its row has the payment's reference or id. If a column that was not read shows
refunds, add the word `refund` to its name, and run this again.";

pub(super) fn of_route(route: &Route, summary: &Summary) -> Vec<String> {
    let (name, unknown, stored) =
        (&route.name, several(summary.unknown, "unknown key"), number(summary.stored_5xx));
    let mut lines = vec![format!("Route {name} has {unknown} and {stored} stored 5xx.")];
    if summary.error.is_some() {
        lines.push(format!("  It has an error, so all its keys are in {CHECK}."));
        return lines;
    }
    for (export, notes) in summary.notes.iter().filter(|(_, notes)| !notes.is_empty()) {
        lines.push(format!("  Export {export}:"));
        lines.extend(notes.iter().flat_map(|note| note.lines()).map(|line| format!("    {line}")));
    }
    if !summary.doubts.is_empty() {
        lines
            .push("  This route releases nothing, because an export may be incomplete:".to_owned());
        lines.extend(
            summary.doubts.iter().map(|(export, doubt)| format!("    - {export}: {doubt}")),
        );
        lines.push(format!("  {DO_NOT_FILTER}"));
        lines.push(
            "  A refund can be missing, too, so prefer complete exports to these results."
                .to_owned(),
        );
    } else if let Some(why) = route.why_no_releases().filter(|_| !summary.notes.is_empty()) {
        lines.push(format!("  This route releases nothing, because {why}."));
    }
    lines
}

/// `routes` are those that the file lacks, with their numbers of open keys.
pub(super) fn of_other_routes(routes: &[(String, usize)]) -> Vec<String> {
    let line = |(route, count): &(String, usize)| {
        let keys =
            counted(*count, "unknown key or stored 5xx is", "unknown keys or stored 5xx are");
        format!("warning: the file lacks the route {}, whose {keys} in no result", printable(route))
    };
    routes.iter().map(line).collect()
}

pub(super) fn of_files(results: &Results<'_>, folder: &Path, has_releases: bool) -> Vec<String> {
    let line = |count: usize, name: &str, meaning: &str| {
        format!("{:>9} {}: {meaning}", number(count), folder.join(name).display())
    };
    let mut lines = vec![line(results.resolve.len(), RESOLVE, "paid in the shop")];
    if has_releases {
        lines.push(line(results.release.len(), RELEASE, "in no export"));
        lines.push(line(results.release_5xx.len(), RELEASE_5XX, "stored 5xx in no export"));
    }
    lines.push(line(results.provider_only.len(), PROVIDER_ONLY, "paid, but not in the shop"));
    lines.push(line(results.check.len(), CHECK, "for a person"));
    let reasons = results.reasons().into_iter().take(MAX_REASONS_SHOWN);
    lines.extend(reasons.map(|(why, count)| format!("{:>15} {why}", number(count))));
    let (certain, others) =
        (number(results.certain), number(results.charged.len() - results.certain));
    lines.push(line(
        results.charged.len(),
        CHARGED,
        &format!("{certain} charged, and {others} may have"),
    ));
    lines
}

pub(super) fn of_blind_spots(results: &Results<'_>) -> Vec<String> {
    let mut lines = Vec::new();
    if results.unconfirmed > 0 {
        let keys = several(results.unconfirmed, "key");
        lines.push(format!(
            "warning: for {keys} in {RESOLVE}, no other export confirms the shop's payment"
        ));
    }
    if !(results.resolve.is_empty() && results.provider_only.is_empty()) {
        lines.push(REFUNDS.to_owned());
    }
    if !(results.release.is_empty() && results.release_5xx.is_empty()) {
        lines.push(BLIND_SPOTS.to_owned());
    }
    lines
}
