//! Shows why the controls don't match a file. Each hint is empty, or begins with a line break.

use foldhash::HashMap;

use crate::reconcile::{
    export::{Export, Part, Row},
    incident::Incident,
    list::Key,
    text::{number, quoted, simplified},
};

const MAX_ORDERS_SHOWN: usize = 3;

/// Shows a cell beside a key's reference, if possible of the same order.
pub(super) fn mismatch(incident: &Incident<'_>, export: &Export<'_>, part: &Part<'_>) -> String {
    let list = incident.orders.list;
    let witnesses = incident.witnesses.iter().map(|key| (list.text(key.order), key.reference));
    let references: HashMap<_, _> = witnesses.collect();
    let own_reference = |row: &Row| {
        let cell = export.cell_of(row);
        let mut words = [cell].into_iter().chain(cell.split(|c: char| !c.is_alphanumeric()));
        words.find_map(|word| references.get(&*simplified(word)).copied())
    };
    let hint = |row: &Row, whose: &str, reference| {
        let (cell, reference) = (quoted(export.cell_of(row)), quoted(list.text(reference)));
        format!("\nLine {} has {cell}, and {whose} key has {reference}.", row.place.1)
    };
    let mut rows = part.rows.iter().map(|row| (row, own_reference(row)));
    let changed =
        rows.clone().find_map(|(row, own)| Some((row, own.filter(|it| *it != row.reference)?)));
    match (changed, rows.find(|(_, own)| own.is_none())) {
        (Some((row, own)), _) => hint(row, "its", own),
        (None, Some((row, _))) => hint(row, "a", incident.witnesses[0].reference),
        (None, None) if part.rows.is_empty() => "\nIt has a header, but no rows.".to_owned(),
        (None, None) => String::new(),
    }
}

/// Shows a row that has a key's reference, but didn't count.
pub(super) fn example(export: &Export<'_>, row: Option<&Row>) -> String {
    row.map_or_default(|row| {
        let (status, time) = (quoted(export.text(row.status)), quoted(export.time_of(row)));
        format!("\nLine {} has the status {status} and the time {time}.", row.place.1)
    })
}

/// Shows the keys of some orders, if most controls share theirs.
pub(super) fn shared_orders(incident: &Incident<'_>) -> String {
    let (orders, list) = (incident.orders, incident.orders.list);
    let shared: Vec<_> =
        incident.controls.iter().filter(|key| !orders.is_sole_owner(key)).collect();
    if 2 * shared.len() <= incident.controls.len() {
        return String::new();
    }
    let mut shown: Vec<&Key> = Vec::new();
    for key in &shared {
        if shown.len() < MAX_ORDERS_SHOWN && shown.iter().all(|other| other.order != key.order) {
            shown.push(key);
        }
    }
    let step = |key: &&Key| {
        format!("{} of the route {}", quoted(list.text(key.request)), quoted(list.text(key.route)))
    };
    let lines = shown.iter().map(|key| {
        let mut steps: Vec<_> = orders.keys_of(key.order).iter().map(step).collect();
        steps.dedup();
        format!(
            "The order {} has keys for {}.",
            quoted(list.text(key.reference)),
            steps.join(" and ")
        )
    });
    format!(
        "\n{} controls share their order with other keys. If an earlier step writes the row, the \
         export must begin before that step.\n{}",
        number(shared.len()),
        lines.collect::<Vec<_>>().join("\n"),
    )
}
