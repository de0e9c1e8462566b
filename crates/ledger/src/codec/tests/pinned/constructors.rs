//! Builds our types from plain parts. No other file of this guard knows the fields that can move.

use std::{sync::Arc, time::Duration};

use http::{HeaderMap, HeaderName, StatusCode};
use hyper::ext::ReasonPhrase;
use oncegate_core::domain::{
    Annex, AttemptId, BodyMode, ClientRequest, FencingToken, Fingerprint, Intent, Link, NextHop,
    NoteKind, Origin, Recipe, Record, Retention, StoredBody, StoredResponse, Timestamp, TracePoint,
};

/// The notes that a response can get before its attempt is completed.
#[derive(Default)]
pub(super) struct EarlyNotes {
    pub(super) next_hop: Option<NextHop>,
    /// A `Set-Cookie` line, and when the API sent it.
    pub(super) cookie: Option<(&'static str, Timestamp)>,
    pub(super) decided_by: Option<String>,
}

pub(super) fn origin(
    [route, gateway, request_id]: [String; 3],
    trace: Option<TracePoint>,
    link: Option<Link>,
) -> Origin {
    Origin {
        route: route.into(),
        gateway: gateway.into(),
        request_id: request_id.into(),
        trace,
        link: link.map(Arc::new),
    }
}

/// `pointers` are the ignored members of JSON, and `fields` the ignored names of a query or a form.
pub(super) fn recipe(
    version: u8,
    mode: &str,
    (pointers, fields): (Vec<String>, Vec<String>),
    (headers, authority): (Vec<HeaderName>, bool),
) -> Recipe {
    let body = match mode {
        "raw" => BodyMode::Raw,
        "json" => BodyMode::Json,
        "form" => BodyMode::Form,
        "multipart" => BodyMode::Multipart,
        _ => BodyMode::None,
    };
    let pointers = if body == BodyMode::Json { pointers } else { Vec::new() };
    Recipe { version, ..Recipe::new(body, headers, authority).ignoring(pointers).ignoring(fields) }
}

/// The caller fills in the numbers and times.
pub(super) fn intent(
    attempt_id: AttemptId,
    (fingerprint, origin): (Fingerprint, Origin),
    request: Option<ClientRequest>,
    annex: Annex,
) -> Intent {
    Intent {
        attempt_id,
        attempt: 1,
        token: FencingToken::new(1),
        may_have_run: false,
        fingerprint,
        retention: Retention { completed: Duration::ZERO, unknown: None },
        settles_within: None,
        origin,
        request: request.map(Arc::new),
        annex: annex.shared(),
        begun_at: Timestamp::from_millis(0),
        cause: None,
    }
}

/// Adds the notes in the same order as the gateway.
pub(super) fn response(
    (status, reason): (StatusCode, Option<ReasonPhrase>),
    headers: HeaderMap,
    body: StoredBody,
    notes: EarlyNotes,
) -> StoredResponse {
    let mut response = StoredResponse { reason, ..StoredResponse::new(status, headers, body) };
    if let Some(next_hop) = notes.next_hop {
        next_hop.write(&mut response);
    }
    if let Some((cookie, sent_at)) = notes.cookie {
        response.headers.append("set-cookie", cookie.parse().unwrap());
        response.note(NoteKind::CookiesAt, sent_at.as_millis().to_string());
    }
    if let Some(operator) = notes.decided_by {
        response.note(NoteKind::DecidedBy, operator);
    }
    response
}

/// What encryption leaves of a response. Its real envelope has a random salt.
pub(super) fn sealed(response: StoredResponse, envelope: &[u8]) -> StoredResponse {
    let mut sealed = response.bare();
    sealed.note(NoteKind::Sealed, envelope);
    StoredResponse { body: response.body, ..sealed }
}

pub(super) fn watched(mut record: Record, text: &str) -> Record {
    record.response.note(NoteKind::Watched, text);
    record
}

pub(super) fn tombstone(record: Record) -> Record {
    Record { response: record.response.into_tombstone(), ..record }
}

pub(super) fn erased(record: Record) -> Record {
    Record::erased(&{ record })
}

pub(super) fn for_alias(record: Record) -> Record {
    Record { response: record.response.for_alias(), name: None, ..record }
}
