//! Formats keys for people.

use std::fmt::Display;

use super::columns::{Columns, NOTHING};
use crate::admin::{
    types::{Key, MatchedValues, Releasable},
    verdict::{releasable, words::printable},
};

pub(super) type Column = (&'static str, fn(&Key) -> String);

/// Rows of a preview.
pub(super) const SHOWN: usize = 20;

/// Columns without any value are left out.
pub(super) const COLUMNS: [Column; 14] = [
    ("STATE", |key| key.state.as_str().to_owned()),
    ("ROUTE", |key| printable(&key.route)),
    ("ATTEMPT", |key| key.attempt.to_string()),
    ("AGE", |key| age(key.age_seconds)),
    ("CAUSE", |key| word(key.cause.as_deref())),
    ("FAILED", failure),
    ("IN SHADOW MODE", |key| word(returned(key))),
    ("GATEWAY", |key| printable(&key.gateway)),
    ("REQUEST", request),
    ("KEY", |key| word(key.request.key.as_deref())),
    ("REFERENCES", references),
    ("AWAITS", |key| word(key.awaits_retry_until.as_ref().map(|_| "retry"))),
    ("PROBE", |key| word(key.probe_code())),
    ("ID", |key| printable(&key.id)),
];

/// For the matches of a search.
const MATCH_COLUMNS: [Column; 10] = [
    ("SINCE", |key| printable(&key.since)),
    ("STATE", |key| key.state.as_str().to_owned()),
    ("RESULT", result),
    ("CAUSE", |key| word(key.cause.as_deref())),
    ("ROUTE", |key| printable(&key.route)),
    ("REQUEST", request),
    ("KEY", |key| word(key.request.key.as_deref())),
    ("REFERENCES", references),
    ("MATCHED", |key| matched(key.matched.as_ref())),
    ("ID", |key| printable(&key.id)),
];

pub(super) const NO_KEYS: &str = "no keys";

/// Formats the first keys of a list.
pub(super) fn preview(keys: &[Key]) -> String {
    let first = keys.iter().take(SHOWN);
    let lines = if keys.is_empty() { vec![NO_KEYS.to_owned()] } else { rows(first, &COLUMNS) };
    lines.join("\n") + "\n"
}

/// Formats the matches of a search. Empty without any.
pub(super) fn matches(keys: &[&Key]) -> String {
    if keys.is_empty() {
        return String::new();
    }
    rows(keys.iter().copied(), &MATCH_COLUMNS).join("\n") + "\n"
}

fn rows<'a>(keys: impl Iterator<Item = &'a Key>, wanted: &[Column]) -> Vec<String> {
    let rows: Vec<_> = keys.map(|key| cells(key, wanted)).collect();
    let mut columns = columns(wanted);
    for row in &rows {
        columns.measure(row);
    }
    let lines = rows.iter().map(|row| columns.line(row.iter().map(String::as_str)));
    std::iter::once(columns.header()).chain(lines).collect()
}

pub(super) fn columns(wanted: &[Column]) -> Columns {
    Columns::new(wanted.iter().map(|(title, _)| *title))
}

pub(super) fn cells(key: &Key, wanted: &[Column]) -> Vec<String> {
    wanted.iter().map(|(_, cell)| cell(key)).collect()
}

fn request(key: &Key) -> String {
    let Some(path) = &key.request.path else { return NOTHING.to_owned() };
    format!("{} {}", word(key.request.method.as_deref()), printable(path))
}

/// The stored status. A redirect doesn't show whether anything was paid.
fn result(key: &Key) -> String {
    match key.status() {
        Some(status @ 300..400) => format!("{status} redirect"),
        status => number(status),
    }
}

/// What the API returned to a request of shadow mode. `None` for any other key.
fn returned(key: &Key) -> Option<&str> {
    key.watched.as_ref().map(|it| it.returned.as_deref().unwrap_or("no whole response in time"))
}

/// The status of a stored failure.
fn failure(key: &Key) -> String {
    let is_failure = |status: &u16| *status >= 500 || releasable(key) == Some(Releasable::Refusal);
    number(key.status().filter(is_failure))
}

fn references(key: &Key) -> String {
    let all: Vec<_> =
        key.references.iter().map(|(name, value)| format!("{name}={value}")).collect();
    if all.is_empty() { NOTHING.to_owned() } else { printable(&all.join(" ")) }
}

/// Names the values of a key that equal the text of a search.
pub(super) fn matched(matched: Option<&MatchedValues>) -> String {
    let key = matched.filter(|it| it.key).map(|_| "key");
    let references = matched.into_iter().flat_map(|it| &it.references).map(String::as_str);
    let all: Vec<_> = key.into_iter().chain(references).collect();
    if all.is_empty() { NOTHING.to_owned() } else { printable(&all.join(",")) }
}

/// A time span in its largest unit.
fn age(seconds: u64) -> String {
    match seconds {
        0..120 => format!("{seconds}s"),
        120..7200 => format!("{}m", seconds / 60),
        7200..172_800 => format!("{}h", seconds / 3600),
        _ => format!("{}d", seconds / 86400),
    }
}

/// Writes each row on a line, with columns of equal width.
pub(super) fn aligned(rows: &[impl AsRef<[String]>]) -> Vec<String> {
    let mut widths = Vec::new();
    for row in rows {
        widths.resize(widths.len().max(row.as_ref().len()), 0);
        for (width, cell) in widths.iter_mut().zip(row.as_ref()) {
            *width = cell.chars().count().max(*width);
        }
    }
    let line = |row: &[String]| {
        let cells = row.iter().zip(&widths).map(|(cell, width)| format!("{cell:width$}"));
        cells.collect::<Vec<_>>().join("  ").trim_end().to_owned()
    };
    rows.iter().map(|row| line(row.as_ref())).collect()
}

/// Formats one key, with one line per field.
pub(super) fn key(key: &Key) -> String {
    let mut lines = Vec::new();
    let mut line = |name: &str, value: Option<&str>| {
        lines.extend(value.map(|value| format!("{name:15}{}\n", printable(value))));
    };
    line("id", Some(&key.id));
    line("state", Some(key.state.as_str()));
    line("since", Some(&key.since));
    line("decided by", key.decided_by.as_deref());
    line("erased by", key.erased_by.as_deref());
    line("expires", key.expires_at.as_deref());
    line("cause", key.cause.as_deref());
    line("retried until", key.awaits_retry_until.as_deref());
    line("not resent", key.not_resent.as_ref().map(|it| &*it.detail));
    if let Some(probe) = &key.probe {
        let times = probe.times;
        let asked =
            if times == 1 { "asked at".to_owned() } else { format!("asked {times} times since") };
        line("probe", Some(&format!("{}; {asked} {}", probe.detail, probe.since)));
    }
    line("probe frees it", key.release_after.as_ref().map(|it| &*it.detail));
    line("held back", key.release_held_back.as_ref().map(|it| &*it.detail));
    line("route", Some(&key.route));
    line("method", key.request.method.as_deref());
    line("path", key.request.path.as_deref());
    line("key", key.request.key.as_deref());
    line("keyless", key.request.keyless.then_some("true"));
    for (name, value) in &key.references {
        line("reference", Some(&format!("{name}: {value}")));
    }
    line("attempt", Some(&key.attempt.to_string()));
    line("", key.earlier_attempt_may_have_run.then_some("an earlier attempt may have run too"));
    line("fencing token", Some(&key.fencing_token.to_string()));
    line("begun", key.begun_at.as_deref());
    line("gateway", Some(&key.gateway));
    line("request id", Some(&key.request_id));
    line("waiters", (key.waiters > 0).then(|| key.waiters.to_string()).as_deref());
    line("fingerprint", Some(&key.request.fingerprint));
    line("API returned", returned(key));
    if let Some(response) = &key.response {
        line("response", Some(&response.status.to_string()));
        line("", response.erased.then_some("an operator has erased it"));
        line("", response.encrypted.then_some("it is stored encrypted"));
        line("body", response.body_bytes.map(|bytes| format!("{bytes} bytes")).as_deref());
        line("headers", Some(&*response.headers.join(", ")).filter(|names| !names.is_empty()));
    }
    lines.concat()
}

/// A cell that can be empty.
pub(super) fn word(text: Option<&str>) -> String {
    printable(text.unwrap_or(NOTHING))
}

pub(super) fn number(number: Option<impl Display>) -> String {
    number.map_or_else(|| NOTHING.to_owned(), |number| number.to_string())
}
