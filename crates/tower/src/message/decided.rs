//! Checks what a person or a program decides about a key.

use bytes::Bytes;
use http::{HeaderMap, HeaderName, StatusCode};
use oncegate_core::domain::{StoredBody, StoredResponse};
use oncegate_ledger::codec;

use super::headers::storable;

/// Bytes of an answer's body: what every ledger can store.
pub const MAX_ANSWER_BODY: usize = 512 * 1024;

/// Lines of a response's head, as the proxy reads it.
pub const MAX_HEADER_LINES: usize = 256;

/// Bytes of `reason` and of `actor`, which the audit log holds.
const MAX_TEXT: usize = 1000;

/// The gateway sets it, even if a route gives it another name.
const REPLAYED: HeaderName = HeaderName::from_static("idempotent-replayed");

/// Refuses texts that do not fit on a line of the audit log.
pub fn check_reason(reason: &str, actor: Option<&str>) -> Result<(), String> {
    if reason.trim().is_empty() {
        return Err("reason: give a reason, for the audit log".to_owned());
    }
    for (name, text) in [("reason", Some(reason)), ("actor", actor)] {
        if text.is_some_and(|text| text.len() > MAX_TEXT || text.chars().any(char::is_control)) {
            return Err(format!(
                "{name}: write at most {MAX_TEXT} bytes without control characters"
            ));
        }
    }
    Ok(())
}

pub fn check_size(body: &[u8]) -> Result<(), String> {
    if body.len() > MAX_ANSWER_BODY {
        return Err(format!("the response's body is over {MAX_ANSWER_BODY} bytes"));
    }
    Ok(())
}

/// A map of headers panics if it gets too many, so call this before you fill one.
pub fn check_lines(field: &str, lines: usize) -> Result<(), String> {
    if lines > MAX_HEADER_LINES {
        return Err(format!("{field}: write at most {MAX_HEADER_LINES} lines"));
    }
    Ok(())
}

/// The response that retries get. Its size must be [checked](check_size).
pub fn response(status: u16, headers: HeaderMap, body: Bytes) -> Result<StoredResponse, String> {
    let status = StatusCode::from_u16(status).ok().filter(|_| (200..600).contains(&status));
    let status = status.ok_or("status: write 200 to 599")?;
    let has_no_body = matches!(status, StatusCode::NO_CONTENT | StatusCode::NOT_MODIFIED);
    if has_no_body && !body.is_empty() {
        return Err(format!("a response with status {} has no body", status.as_u16()));
    }
    check_lines("headers", headers.len())?;
    let kept = storable(headers.clone(), &REPLAYED, &[]);
    if let Some(name) = headers.keys().find(|name| !kept.contains_key(*name)) {
        return Err(format!(
            "headers: {name} belongs to one message or caller and is never stored"
        ));
    }
    Ok(codec::as_stored(StoredResponse::new(status, headers, StoredBody::Kept(body))).compact())
}
