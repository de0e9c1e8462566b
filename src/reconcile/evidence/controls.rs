//! Tests the columns of a file: successful keys must be paid in it, and declined ones must not.

use foldhash::HashSet;

use super::hints;
use crate::reconcile::{
    MIN_CONTROLS, Unusable,
    clock::{Ballot, Clock},
    export::{Export, Part},
    incident::Incident,
    list::Key,
    names::{Groups, Name},
    periods::{Millis, SKEW},
    text::number,
};

/// Returns the file's clock, and the sorted times that its controls prove it to contain.
pub(super) fn test_columns(
    incident: &Incident<'_>,
    export: &Export<'_>,
    part: &Part<'_>,
    wanted: &HashSet<Name>,
) -> Result<(Clock, Vec<Millis>), Unusable> {
    let (path, witnesses) = (part.table.file.path.display(), &incident.witnesses);
    if witnesses.len() < MIN_CONTROLS {
        return Err(Unusable::TooFewControls(format!(
            "only {} of {} controls have an order of their own, and {MIN_CONTROLS} are needed; \
             give each step its own route or path{}",
            witnesses.len(),
            number(incident.controls.len()),
            hints::shared_orders(incident),
        )));
    }
    let rows = part.rows.iter().filter(|row| wanted.contains(&row.order));
    let rows = Groups::new(rows.collect(), |row| row.reference);
    let is_present = |key: &Key| !rows.get(key.reference).is_empty();
    let paid = |key: &Key| {
        let paid = rows.get(key.reference).iter().filter(|row| row.is_paid());
        paid.map(|row| export.time_of(row))
    };
    // A row can have the time of any step of its order.
    let steps = |key: &Key| incident.orders.keys_of(key.order);
    let ballot = |key: &&Key| Ballot::new(steps(key), paid(key));
    let clock = Clock::elect(witnesses.iter().map(ballot))?;

    let paid_at = |key: &Key| {
        let clock = clock.as_ref()?;
        let spans = paid(key).flat_map(|text| clock.read(text));
        let fitting = spans.filter(|span| span.may_be_within(incident.call(key)));
        // A slow payment can end long after the export does, so the time of its row counts.
        fitting.map(|span| key.since.min(span.end + SKEW)).max()
    };
    let matched_at = |key: &Key| steps(key).iter().filter_map(|step| paid_at(step)).max();
    let mut matched: Vec<_> = witnesses.iter().filter_map(|key| matched_at(key)).collect();
    matched.sort_unstable();
    if matched.len() < MIN_CONTROLS {
        let present = witnesses.iter().filter(|key| is_present(key)).count();
        let paid = witnesses.iter().filter(|key| paid(key).next().is_some()).count();
        let example = || {
            let matched = witnesses.iter().filter(|key| matched_at(key).is_some());
            let matched: Vec<_> = matched.map(|key| key.reference).collect();
            let mut rows = part.rows.iter().filter(|row| wanted.contains(&row.order));
            hints::example(export, rows.find(|row| !matched.contains(&row.reference)))
        };
        let (count, place, fields, hint) = if present < MIN_CONTROLS {
            (present, "in", "`reference`, `pattern`", hints::mismatch(incident, export, part))
        } else if paid < MIN_CONTROLS {
            (paid, "paid in", "`status`, `paid`", example())
        } else {
            let fields = "`time`, which needs a date and a time of day,";
            (matched.len(), "at their time in", fields, example())
        };
        return Err(Unusable::TooFewControls(format!(
            "only {count} of {} controls are {place} {path}, and {MIN_CONTROLS} are needed; check \
             {fields} and the export's range{hint}{}",
            number(witnesses.len()),
            hints::shared_orders(incident),
        )));
    }

    let declined = || incident.declined.iter().filter(|key| is_present(key));
    if 2 * declined().filter(|key| paid_at(key).is_some()).count() > declined().count() {
        return Err(format!("payments that got a 402 are paid in {path}; check `paid`").into());
    }
    Ok((clock.expect("controls match only if there is a clock"), matched))
}
