//! Says how an export was read, so that a person can notice a wrong column or a hidden refund.

use std::collections::BTreeSet;

use crate::reconcile::{
    MARGIN,
    completeness::Completeness,
    evidence::Evidence,
    export::Meaning,
    list::Key,
    periods::{MINUTE, SECOND},
    tally::Tally,
    text::{counted, number, quoted, several},
};

const MAX_STATUSES_SHOWN: usize = 20;

/// The export has the keys in `paid` as paid.
pub(super) fn about(
    evidence: &Evidence<'_>,
    completeness: &Completeness<'_>,
    paid: &[&Key],
) -> Vec<String> {
    let controls = evidence.incident.controls.len();
    let mut notes = vec![format!(
        "It has {} of {} controls. Its times are in {}.",
        number(controls - evidence.missing_controls.len()),
        number(controls),
        evidence.zones.join(" and "),
    )];
    notes.extend(statuses(evidence));
    notes.extend(refunds(evidence, paid));
    let is_coarse = |key: &&&Key| {
        evidence.of(key).iter().filter_map(|it| it.time).any(|time| time.end - time.start > SECOND)
    };
    let coarse = paid.iter().filter(is_coarse).count();
    if coarse > 0 {
        notes.push(format!(
            "warning: the time has no seconds for {}, so an earlier payment of the same order in \
             that minute can pass for the right one; export the seconds",
            several(coarse, "paid key"),
        ));
    }
    notes.extend(outside(evidence, completeness));
    notes
}

fn statuses(evidence: &Evidence<'_>) -> Vec<String> {
    let export = evidence.export;
    let all: Tally<_> = export.rows().map(|row| (row.meaning, row.status)).collect();
    let all = all.into_ranking();
    let shown = all.iter().take(MAX_STATUSES_SHOWN).map(|((meaning, status), count)| {
        let meaning = match meaning {
            Meaning::Paid => "paid",
            Meaning::Failed => "failed",
            Meaning::Other => "neither paid nor failed",
        };
        format!("{} {} ({meaning})", number(*count), quoted(export.text(*status)))
    });
    let more = if all.len() > MAX_STATUSES_SHOWN { ", and more" } else { "" };
    let mut notes = vec![format!("Statuses: {}{more}.", shown.collect::<Vec<_>>().join(", "))];
    if all.iter().all(|((meaning, _), _)| *meaning == Meaning::Paid) {
        notes.push(
            "warning: every row counts as paid; check `paid`, and that the export has no filter"
                .into(),
        );
    }
    notes
}

fn refunds(evidence: &Evidence<'_>, paid: &[&Key]) -> Vec<String> {
    let export = evidence.export;
    let mut notes = Vec::new();
    for part in &export.parts {
        let columns: Vec<_> = part.refund_columns.iter().map(|title| quoted(title)).collect();
        let columns = if columns.is_empty() { "none".to_owned() } else { columns.join(", ") };
        notes.push(format!(
            "Columns read for refunds in {}: {columns}.",
            part.table.file.path.display()
        ));
    }
    let nameless = export.rows().filter(|row| row.reference.is_empty() && !row.is_paid()).count();
    if nameless > 0 && !paid.is_empty() {
        let rows = several(nameless, "unpaid row");
        notes.push(format!(
            "It has {rows} without a reference. A refund there is seen only by its id."
        ));
    }
    let columns: BTreeSet<_> =
        evidence.harmless_signs.iter().filter_map(|it| it.split('\t').next()).collect();
    notes.extend(columns.into_iter().filter(|_| !export.layout.is_of_refunds).map(|column| {
        format!("warning: what most controls have in {} doesn't count as a refund", quoted(column))
    }));
    notes
}

fn outside(evidence: &Evidence<'_>, completeness: &Completeness<'_>) -> Vec<String> {
    let (incident, export) = (evidence.incident, evidence.export);
    let keys: Vec<_> =
        incident.open.iter().copied().filter(|key| !completeness.covers(key)).collect();
    let Some(needed) = completeness.needed_time(&keys) else { return Vec::new() };
    let mut notes = vec![
        format!("{} a longer export: {needed}.", counted(keys.len(), "key needs", "keys need")),
        "If a key is so old that its controls have expired, look it up by hand.".to_owned(),
    ];
    let of_controls = incident.controls.iter().map(|key| evidence.of(key));
    let unpaid = of_controls
        .filter(|events| events.iter().all(|event| !event.row.is_paid()))
        .flatten()
        .next();
    notes.extend(unpaid.map(|event| {
        let (line, status) = (export.line_of(event.row), quoted(export.text(event.row.status)));
        format!("Or check `paid`: {line} is a control, but is {status}.")
    }));
    let endless = keys.iter().filter(|key| completeness.ends_during_outage(key)).count();
    if endless > 0 {
        notes.push(format!(
            "For {} of them, the outage goes on beyond the export, because timeouts or other slow \
             failures follow each other within {} minutes. A stalled server can still run these \
             keys. Repair the API, or raise its request_timeout.",
            number(endless),
            MARGIN / MINUTE,
        ));
    }
    notes
}
