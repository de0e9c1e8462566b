//! Shows a key: facts about its request and answer, never their bytes.

use std::{borrow::Cow, collections::BTreeMap, ops::Not, time::Duration};

use oncegate_core::{
    domain::{
        BodyMode, Cause, Clock, Forwarded, KeyId, NoteKind, Probed, Timestamp,
        is_releasable_failure,
    },
    telemetry::{Act, Noted, noted},
};
use oncegate_ledger::{Answer, Entry, KeyState, Page};
use serde::Serialize;
use serde_json::{Value, json};

use crate::admin::Directory;

/// Enough for the text of most keys.
const KEY_BYTES: usize = 1280;

const INFALLIBLE: &str = "names are strings, and no value can fail";

/// The members, in the order in which a person reads them.
#[derive(Serialize)]
struct View<'a> {
    id: String,
    state: &'static str,
    route: String,
    attempt: u32,
    fencing_token: u64,
    /// Whether an attempt before this one may have reached the upstream.
    earlier_attempt_may_have_run: bool,
    gateway: String,
    request_id: String,
    trace_id: Option<String>,
    begun_at: Option<String>,
    since: String,
    age_seconds: u64,
    /// For how long the upstream may still be working on an unknown attempt.
    may_still_run_seconds: u64,
    expires_at: Option<String>,
    cause: Option<Cow<'static, str>>,
    /// Set while the next retry is sent, so that no person is needed.
    awaits_retry_until: Option<String>,
    /// Why a route that resends unknown keys doesn't resend this one.
    not_resent: Option<Value>,
    /// Whether the attempts of an unknown key have carried a receipt, which the key can outlive.
    #[serde(skip_serializing_if = "Not::not")]
    sent_with_receipt: bool,
    probe: Option<Value>,
    /// What `release_after` still needs.
    release_after: Option<Value>,
    /// The operator who stored the answer, or took the lock from its holder.
    decided_by: Option<String>,
    erased_by: Option<String>,
    waiters: usize,
    request: RequestView<'a>,
    references: BTreeMap<String, String>,
    response: Option<ResponseView<'a>>,
    /// Only for a request of shadow mode, which has no stored response.
    #[serde(skip_serializing_if = "Option::is_none")]
    watched: Option<WatchedView>,
}

#[derive(Serialize)]
struct WatchedView {
    /// The status, and for a redirect its masked path. `None` if no whole response came in time.
    returned: Option<String>,
}

#[derive(Serialize)]
struct RequestView<'a> {
    compared_body: &'static str,
    compared_headers: Vec<&'a str>,
    fingerprint: String,
    key: Option<String>,
    #[serde(skip_serializing_if = "Not::not")]
    keyless: bool,
    method: Option<&'a str>,
    path: Option<&'a str>,
}

#[derive(Serialize)]
#[expect(clippy::struct_excessive_bools, reason = "they are members of the API")]
struct ResponseView<'a> {
    body_bytes: Option<usize>,
    encrypted: bool,
    erased: bool,
    headers: Vec<&'a str>,
    #[serde(skip_serializing_if = "Not::not")]
    order: bool,
    releasable: bool,
    #[serde(skip_serializing_if = "Not::not")]
    releasable_by_id: bool,
    replayable: bool,
    status: u16,
}

#[derive(Serialize)]
struct InFlightView<'a> {
    count: usize,
    keys: Vec<View<'a>>,
}

pub(super) fn entry(entry: &Entry, directory: &dyn Directory) -> String {
    text(&view(entry, directory))
}

pub(super) fn value(entry: &Entry, directory: &dyn Directory) -> Value {
    json!(view(entry, directory))
}

/// Some of the `count` keys that this gateway executes, or began last.
pub(super) fn in_flight(count: usize, entries: &[Entry], directory: &dyn Directory) -> String {
    let keys = entries.iter().map(|entry| view(entry, directory)).collect();
    text(&InFlightView { count, keys })
}

/// Some keys of a page, with commas between them.
pub(super) fn elements(entries: &[Entry], directory: &dyn Directory) -> String {
    let mut json = Vec::with_capacity(entries.len() * KEY_BYTES);
    for entry in entries {
        if !json.is_empty() {
            json.push(b',');
        }
        serde_json::to_writer(&mut json, &view(entry, directory)).expect(INFALLIBLE);
    }
    String::from_utf8(json).expect("JSON is UTF-8")
}

/// Joins the `parts` of a page, which are the [`elements`] of all its keys.
///
/// `next` comes last, because `keys list` looks for it there to ask for the next page early.
pub(super) fn page(page: &Page, parts: &[String]) -> String {
    let unreadable: Vec<_> = page.unreadable.iter().map(ToString::to_string).collect();
    let end = format!(r#"],"unreadable":{},"next":{}}}"#, text(&unreadable), text(&page.next));
    // The parts are large, so they are copied only once.
    let mut pieces = vec![r#"{"keys":["#];
    for (index, part) in parts.iter().enumerate() {
        if index > 0 {
            pieces.push(",");
        }
        pieces.push(part.as_str());
    }
    pieces.push(end.as_str());
    pieces.concat()
}

pub(super) fn absent(key: &KeyId) -> String {
    json!({ "id": key.to_string(), "state": "absent" }).to_string()
}

fn text(view: &impl Serialize) -> String {
    serde_json::to_string(view).expect(INFALLIBLE)
}

fn view<'a>(entry: &'a Entry, directory: &dyn Directory) -> View<'a> {
    let age = Clock::system().wall().since(entry.since);
    let resent = directory.resent_until(entry);
    let watched = entry.watched_response().map(|text| WatchedView { returned: returned(text) });
    View {
        id: entry.key.to_string(),
        state: state(entry.state),
        route: entry.origin.route.to_string(),
        attempt: entry.attempt,
        fencing_token: entry.token.get(),
        earlier_attempt_may_have_run: entry.may_have_run,
        gateway: entry.origin.gateway.to_string(),
        request_id: entry.origin.request_id.to_string(),
        trace_id: entry.origin.trace.map(|trace| hex::encode(trace.trace_id)),
        begun_at: entry.begun_at.map(Timestamp::to_rfc3339),
        since: entry.since.to_rfc3339(),
        age_seconds: age.as_secs(),
        may_still_run_seconds: may_still_run(entry, age, directory),
        expires_at: entry.expires_at.map(Timestamp::to_rfc3339),
        cause: entry.cause.map(Cause::code),
        awaits_retry_until: resent.and_then(Result::ok).map(Timestamp::to_rfc3339),
        not_resent: resent
            .and_then(Result::err)
            .map(|why| json!({ "reason": why.code(), "detail": why.to_string() })),
        sent_with_receipt: entry.state == KeyState::Unknown
            && entry.annex().resend.as_ref().is_some_and(|it| it.forwarded == Forwarded::Receipt),
        probe: entry.probed.map(probe),
        release_after: directory
            .release_condition(entry)
            .map(|(missing, detail)| json!({ "missing": missing, "detail": detail })),
        decided_by: decided_by(entry),
        erased_by: erased_by(entry),
        waiters: directory.waiters(&entry.key),
        request: request(entry, directory),
        references: directory.references(entry).into_iter().collect(),
        response: entry.answer.as_ref().filter(|_| watched.is_none()).map(|it| {
            response(it, entry.attempt, directory.is_event(entry), directory.is_order(entry))
        }),
        watched,
    }
}

/// `None` if the text for the response to a watched request has no status.
pub(super) fn returned(text: String) -> Option<String> {
    text.starts_with(|first: char| first.is_ascii_digit()).then_some(text)
}

/// How many seconds the upstream may still be working on an attempt, rounded up. Also if there was an
/// answer: a load balancer can answer 504 while the API goes on.
fn may_still_run(entry: &Entry, age: Duration, directory: &dyn Directory) -> u64 {
    match entry.state {
        KeyState::Unknown => {
            let left = directory.max_call(&entry.origin.route).saturating_sub(age);
            left.as_secs() + u64::from(left.subsec_nanos() > 0)
        }
        KeyState::InProgress | KeyState::Completed => 0,
    }
}

/// Reads the note in the stored answer, or else the memory of this gateway.
fn decided_by(entry: &Entry) -> Option<String> {
    entry.answer.as_ref().and_then(|answer| answer.decided_by.clone()).or_else(|| {
        let action = if entry.answer.is_some() { Act::Resolve } else { Act::Force };
        noted(&entry.key).1.into_iter().find_map(|noted| {
            let Noted::Decided(_, audit) = noted else { return None };
            let is_this = audit.action == action && audit.attempt == Some(entry.token);
            audit.operator.as_deref().filter(|_| is_this).map(str::to_owned)
        })
    })
}

/// Only the memory of the gateway that has erased the response knows.
fn erased_by(entry: &Entry) -> Option<String> {
    entry.has_note(NoteKind::Erased).then_some(())?;
    noted(&entry.key).1.into_iter().rev().find_map(|noted| {
        let Noted::Decided(_, audit) = noted else { return None };
        audit.operator.as_deref().filter(|_| audit.action == Act::Erase).map(str::to_owned)
    })
}

fn probe(Probed { result, times, since, last, .. }: Probed) -> Value {
    json!({
        "result": result.code(),
        "detail": result.to_string(),
        "times": times,
        "since": since.to_rfc3339(),
        "last": last.to_rfc3339(),
    })
}

const fn state(state: KeyState) -> &'static str {
    match state {
        KeyState::InProgress => "in_progress",
        KeyState::Unknown => "unknown",
        KeyState::Completed => "completed",
    }
}

fn request<'a>(entry: &'a Entry, directory: &dyn Directory) -> RequestView<'a> {
    let Entry { key: id, fingerprint, request, .. } = entry;
    let body = match fingerprint.recipe.mode {
        BodyMode::Raw => "raw",
        BodyMode::Json => "json",
        BodyMode::Form => "form",
        BodyMode::Multipart => "multipart",
        BodyMode::None => "none",
    };
    let headers: Vec<&str> =
        fingerprint.recipe.headers.iter().map(http::HeaderName::as_str).collect();
    let (method, path) = entry.target().unzip();
    RequestView {
        compared_body: body,
        compared_headers: headers,
        fingerprint: hex::encode(fingerprint.digest),
        key: request.as_ref().and_then(|request| directory.client_key(id, &request.key)),
        keyless: id.is_keyless(),
        method,
        path,
    }
}

fn response(answer: &Answer, attempt: u32, is_event: bool, is_order: bool) -> ResponseView<'_> {
    let headers = answer.headers.iter().map(http::HeaderName::as_str).collect();
    let is_failure = is_releasable_failure(answer.status, attempt);
    // Scripts release each key that is `releasable`, so the other 4xx have a member of their own.
    let is_releasable =
        is_event || is_order || is_failure && matches!(answer.status.as_u16(), 404 | 405 | 500..);
    ResponseView {
        body_bytes: answer.body,
        encrypted: answer.notes.contains(&NoteKind::Sealed),
        erased: answer.notes.contains(&NoteKind::Erased),
        headers,
        order: is_order,
        releasable: is_releasable,
        releasable_by_id: is_failure && !is_releasable,
        replayable: answer.body.is_some(),
        status: answer.status.as_u16(),
    }
}
