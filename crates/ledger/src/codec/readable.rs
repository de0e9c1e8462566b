//! Adds a line of JSON before the compact value, for people who read a node with other tools.

use std::borrow::Cow;

use base64::{Engine, prelude::BASE64_STANDARD};
use memchr::{memchr, memmem};
use oncegate_core::domain::{Intent, Outline, Record, Timestamp};
use serde::Serialize;

use super::{DecodeError, stored_gateway};

/// Marks the end of the summary, because JSON has no raw line feed within a line.
const END: u8 = b'\n';

/// Begins a line with the name that a key keeps. Its text has no quotes and no escapes.
const NAME: &[u8] = b"{\"name\":\"";

/// The member of a record whose stamp is confirmed. No text can contain it, because its quotes are escaped.
const CONFIRMED: &[u8] = b"\"confirmed\":true";

/// Surrounds the outline, which is the last member of the summary.
const OUTLINE: (&[u8], &[u8]) = (b"\"outline\":\"", b"\"}");

/// Characters of an outline. Its length is a multiple of 3, so it needs no padding.
const OUTLINE_LENGTH: usize = Outline::LENGTH / 3 * 4;

#[derive(Serialize)]
pub(super) struct Summary<'a> {
    state: &'static str,
    attempt: u32,
    attempt_id: String,
    gateway: Cow<'a, str>,
    route: &'a str,
    request_id: &'a str,
    time: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    cause: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    status: Option<u16>,
}

pub(super) fn of_intent(intent: &Intent, ended_at: Option<Timestamp>) -> Summary<'_> {
    Summary {
        state: if ended_at.is_some() { "unknown" } else { "intent" },
        attempt: intent.attempt,
        attempt_id: intent.attempt_id.to_string(),
        gateway: stored_gateway(&intent.origin),
        route: &intent.origin.route,
        request_id: &intent.origin.request_id,
        time: ended_at.unwrap_or(intent.begun_at).to_string(),
        cause: intent.cause.map(|cause| cause.to_string()),
        status: None,
    }
}

pub(super) fn of_record(record: &Record) -> Summary<'_> {
    Summary {
        state: "completed",
        attempt: record.attempt,
        attempt_id: record.attempt_id.to_string(),
        gateway: stored_gateway(&record.origin),
        route: &record.origin.route,
        request_id: &record.origin.request_id,
        time: record.completed_at.to_string(),
        cause: None,
        status: Some(record.response.status.as_u16()),
    }
}

pub(super) fn add(
    name: Option<&[u8]>,
    summary: Option<&Summary<'_>>,
    is_confirmed: bool,
    outline: Option<Outline>,
    bytes: &mut Vec<u8>,
) {
    let start = bytes.len();
    if let Some(name) = name {
        bytes.extend_from_slice(NAME);
        bytes.extend_from_slice(name);
        bytes.push(b'"');
    }
    if let Some(summary) = summary {
        let brace = bytes.len();
        serde_json::to_writer(&mut *bytes, summary)
            .expect("a vector takes all, and the keys are text");
        bytes[brace] = b',';
        // The closing brace.
        bytes.pop();
    }
    if is_confirmed {
        bytes.push(b',');
        bytes.extend_from_slice(CONFIRMED);
    }
    if let Some(outline) = outline {
        bytes.push(b',');
        bytes.extend_from_slice(OUTLINE.0);
        let mut text = [0; OUTLINE_LENGTH];
        BASE64_STANDARD.encode_slice(outline.as_bytes(), &mut text).expect("it has this length");
        bytes.extend_from_slice(&text);
        bytes.extend_from_slice(OUTLINE.1);
    } else {
        bytes.push(b'}');
    }
    // This replaces the comma before the first member.
    bytes[start] = b'{';
    bytes.push(END);
}

/// The line, and the value behind it.
pub(super) fn strip(value: &[u8]) -> Result<(&[u8], &[u8]), DecodeError> {
    memchr(END, value)
        .and_then(|end| Some((&value[..end], value.get(end + 1..)?)))
        .ok_or(DecodeError::Corrupt("its summary has no end"))
}

/// Finds the text of the name without reading it.
pub(super) fn name(line: &[u8]) -> Option<&[u8]> {
    let rest = line.strip_prefix(NAME)?;
    Some(&rest[..memchr(b'"', rest)?])
}

pub(super) fn is_confirmed(line: &[u8]) -> bool {
    memmem::find(line, CONFIRMED).is_some()
}

/// Reads the end of the line without parsing the rest, because every read of a key does this.
pub(super) fn outline(line: &[u8]) -> Option<Outline> {
    let (head, text) = line.strip_suffix(OUTLINE.1)?.split_last_chunk::<OUTLINE_LENGTH>()?;
    let mut bytes = [0; Outline::LENGTH];
    let is_whole = head.ends_with(OUTLINE.0)
        && BASE64_STANDARD.decode_slice_unchecked(text, &mut bytes) == Ok(Outline::LENGTH);
    is_whole.then_some(Outline::from_bytes(bytes))
}
