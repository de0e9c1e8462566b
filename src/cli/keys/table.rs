//! Formats the API's JSON for people.

use serde_json::Value;

use super::{
    columns::{Columns, NOTHING},
    summary::Summary,
};

pub(super) type Column = (&'static str, fn(&Summary) -> String);

/// Rows of a preview.
pub(super) const SHOWN: usize = 20;

/// Columns without any value are left out.
pub(super) const COLUMNS: [Column; 14] = [
    ("STATE", |key| word(&key.state)),
    ("ROUTE", |key| word(&key.route)),
    ("ATTEMPT", |key| word(&key.attempt)),
    ("AGE", |key| age(&key.age_seconds)),
    ("CAUSE", |key| word(&key.cause)),
    ("FAILED", failure),
    ("IN SHADOW MODE", |key| word(&returned(&key.watched).into())),
    ("GATEWAY", |key| word(&key.gateway)),
    ("REQUEST", request),
    ("KEY", |key| word(&key.request.key)),
    ("REFERENCES", references),
    ("AWAITS", |key| word(&key.awaits_retry_until.as_str().map(|_| "retry").into())),
    ("PROBE", |key| word(&key.probe["result"])),
    ("ID", |key| word(&key.id)),
];

/// For the matches of a search.
const MATCH_COLUMNS: [Column; 10] = [
    ("SINCE", |key| word(&key.since)),
    ("STATE", |key| word(&key.state)),
    ("RESULT", result),
    ("CAUSE", |key| word(&key.cause)),
    ("ROUTE", |key| word(&key.route)),
    ("REQUEST", request),
    ("KEY", |key| word(&key.request.key)),
    ("REFERENCES", references),
    ("MATCHED", |key| matched(&key.matched)),
    ("ID", |key| word(&key.id)),
];

pub(super) const NO_KEYS: &str = "no keys";

/// Formats a list of keys.
pub(super) fn keys(page: &Value) -> String {
    let keys = page["keys"].as_array().map_or_default(Vec::as_slice);
    let lines = if keys.is_empty() { vec![NO_KEYS.to_owned()] } else { rows(keys, &COLUMNS) };
    lines.join("\n") + "\n"
}

/// Formats the matches of a search. Empty without any.
pub(super) fn matches(keys: &[Value]) -> String {
    if keys.is_empty() { String::new() } else { rows(keys, &MATCH_COLUMNS).join("\n") + "\n" }
}

fn rows(keys: &[Value], wanted: &[Column]) -> Vec<String> {
    let rows: Vec<_> = keys.iter().map(|key| cells(&Summary::of(key), wanted)).collect();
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

pub(super) fn cells(key: &Summary, wanted: &[Column]) -> Vec<String> {
    wanted.iter().map(|(_, cell)| cell(key)).collect()
}

fn request(key: &Summary) -> String {
    let request = &key.request;
    if request.path.is_null() {
        return NOTHING.to_owned();
    }
    format!("{} {}", word(&request.method), word(&request.path))
}

/// The stored status. A redirect doesn't show whether anything was paid.
fn result(key: &Summary) -> String {
    match key.response["status"].as_u64() {
        Some(status @ 300..400) => format!("{status} redirect"),
        status => word(&status.into()),
    }
}

/// What the API returned to a request of shadow mode. `None` for any other key.
fn returned(watched: &Value) -> Option<&str> {
    watched.get("returned").map(|it| it.as_str().unwrap_or("no whole response in time"))
}

/// The status of a stored failure.
fn failure(key: &Summary) -> String {
    let is_failure = |status: &u64| *status >= 500 || is_refusing(&key.response);
    word(&key.response["status"].as_u64().filter(is_failure).into())
}

/// Whether a release with `--completed` can free the key.
pub(super) fn is_releasable(key: &Value) -> bool {
    key["response"]["releasable"] == true || needs_any_4xx(key)
}

/// Whether a release of many keys takes this one only with `--any-4xx`.
pub(super) fn needs_any_4xx(key: &Value) -> bool {
    is_releasable_by_id(&key["response"])
}

fn is_releasable_by_id(response: &Value) -> bool {
    response["releasable_by_id"] == true
}

/// Whether the key can be released only because it has a 4xx.
pub(super) fn is_refusal(key: &Value) -> bool {
    is_refusing(&key["response"])
}

fn is_refusing(response: &Value) -> bool {
    let is_of_a_deploy = matches!(response["status"].as_u64(), Some(404 | 405));
    is_releasable_by_id(response)
        || is_of_a_deploy && response["releasable"] == true && response["order"] != true
}

/// Whether the key is an order with a stored 2xx or 3xx.
pub(super) fn may_be_paid(key: &Value) -> bool {
    key["response"]["order"] == true && key["response"]["status"].as_u64() < Some(400)
}

fn references(key: &Summary) -> String {
    let all = key.references.as_object().into_iter().flatten();
    let all: Vec<_> = all.map(|(name, value)| format!("{name}={}", word(value))).collect();
    if all.is_empty() { NOTHING.to_owned() } else { all.join(" ") }
}

/// Names the values of a key that equal the text of a search.
pub(super) fn matched(matched: &Value) -> String {
    let key = (matched["key"] == true).then(|| "key".to_owned());
    let references = matched["references"].as_array().into_iter().flatten().map(word);
    let all: Vec<_> = key.into_iter().chain(references).collect();
    if all.is_empty() { NOTHING.to_owned() } else { all.join(",") }
}

/// A time span in its largest unit.
fn age(seconds: &Value) -> String {
    let Some(seconds) = seconds.as_u64() else { return NOTHING.to_owned() };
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
pub(super) fn key(key: &Value) -> String {
    let mut lines = Vec::new();
    let mut line = |name: &str, value: &Value| {
        if !value.is_null() {
            lines.push(format!("{name:15}{}\n", word(value)));
        }
    };
    line("id", &key["id"]);
    line("state", &key["state"]);
    line("since", &key["since"]);
    line("decided by", &key["decided_by"]);
    line("erased by", &key["erased_by"]);
    line("expires", &key["expires_at"]);
    line("cause", &key["cause"]);
    line("retried until", &key["awaits_retry_until"]);
    line("not resent", &key["not_resent"]["detail"]);
    if let Some(detail) = key["probe"]["detail"].as_str() {
        let (times, since) = (word(&key["probe"]["times"]), word(&key["probe"]["since"]));
        let asked =
            if times == "1" { "asked at".to_owned() } else { format!("asked {times} times since") };
        line("probe", &format!("{detail}; {asked} {since}").into());
    }
    line("probe frees it", &key["release_after"]["detail"]);
    line("route", &key["route"]);
    line("method", &key["request"]["method"]);
    line("path", &key["request"]["path"]);
    line("key", &key["request"]["key"]);
    line("keyless", &key["request"]["keyless"]);
    for (name, value) in key["references"].as_object().into_iter().flatten() {
        line("reference", &format!("{name}: {}", word(value)).into());
    }
    line("attempt", &key["attempt"]);
    if key["earlier_attempt_may_have_run"] == true {
        line("", &"an earlier attempt may have run too".into());
    }
    line("fencing token", &key["fencing_token"]);
    line("begun", &key["begun_at"]);
    line("gateway", &key["gateway"]);
    line("request id", &key["request_id"]);
    if key["waiters"].as_u64().is_some_and(|waiters| waiters > 0) {
        line("waiters", &key["waiters"]);
    }
    line("fingerprint", &key["request"]["fingerprint"]);
    line("API returned", &returned(&key["watched"]).into());
    let response = &key["response"];
    line("response", &response["status"]);
    if response["erased"] == true {
        line("", &"an operator has erased it".into());
    } else if response["replayable"] == false {
        line(
            "",
            &"its body was too large to keep, or a limit on stored responses was reached".into(),
        );
    }
    if response["encrypted"] == true {
        line("", &"it is stored encrypted".into());
    }
    if let Some(bytes) = response["body_bytes"].as_u64() {
        line("body", &format!("{bytes} bytes").into());
    }
    let names = response["headers"].as_array().into_iter().flatten().map(word);
    let names = names.collect::<Vec<_>>().join(", ");
    if !names.is_empty() {
        line("headers", &names.into());
    }
    lines.concat()
}

/// Formats a value without quotes, and replaces control characters.
pub(super) fn word(value: &Value) -> String {
    let text = match value {
        Value::Null => NOTHING.to_owned(),
        Value::String(text) => text.clone(),
        Value::Bool(_) | Value::Number(_) | Value::Array(_) | Value::Object(_) => value.to_string(),
    };
    if !text.contains(is_control) {
        return text;
    }
    text.chars().map(|c| if is_control(c) { char::REPLACEMENT_CHARACTER } else { c }).collect()
}

/// Includes the characters that break a line or change the direction of text.
fn is_control(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}
