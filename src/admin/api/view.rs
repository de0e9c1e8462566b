//! Shows a key: facts about its request and answer, never their bytes.

use std::time::Duration;

use oncegate_core::{
    domain::{BodyMode, Clock, Forwarded, NoteKind, Probed, Timestamp, is_releasable_failure},
    telemetry::{Act, Noted, noted},
};
use oncegate_ledger::{self as ledger, Answer, Entry, KeyState};

use crate::admin::{
    Directory,
    types::{
        self, HeldRelease, Key, KeyRequest, KeyResponse, NotResent, OwnKeys, Page, Probe,
        ReleaseCondition, State, Watched,
    },
    verdict,
};

/// Enough for the text of most keys.
const KEY_BYTES: usize = 1280;

/// The key with its verdict.
pub(super) fn explained(entry: &Entry, directory: &dyn Directory) -> Key {
    with_verdict(key(entry, directory), directory)
}

pub(super) fn with_verdict(key: Key, directory: &dyn Directory) -> Key {
    let route = directory.route(&key.route);
    let verdict = verdict::of_key(&key, route.as_ref(), &directory.was_unprotected());
    Key { verdict: Some(Box::new(verdict)), ..key }
}

pub(super) fn own_keys(count: usize, entries: &[Entry], directory: &dyn Directory) -> OwnKeys {
    OwnKeys { count, keys: entries.iter().map(|entry| explained(entry, directory)).collect() }
}

/// Some keys of a page, with commas between them.
pub(super) fn elements(entries: &[Entry], explain: bool, directory: &dyn Directory) -> String {
    let show = if explain { explained } else { key };
    let mut json = Vec::with_capacity(entries.len() * KEY_BYTES);
    for entry in entries {
        if !json.is_empty() {
            json.push(b',');
        }
        serde_json::to_writer(&mut json, &show(entry, directory))
            .expect("names are strings, and no value can fail");
    }
    String::from_utf8(json).expect("JSON is UTF-8")
}

/// Joins the `parts` of a page, which are the [`elements`] of all its keys.
pub(super) fn page(page: ledger::Page, parts: &[String]) -> String {
    let unreadable = page.unreadable.iter().map(ToString::to_string).collect();
    let empty = types::write(&Page::<Key> { keys: Vec::new(), unreadable, next: page.next });
    let (start, end) = empty.split_at(r#"{"keys":["#.len());
    // The parts are large, so they are copied only once.
    let mut pieces = vec![start];
    for (index, part) in parts.iter().enumerate() {
        if index > 0 {
            pieces.push(",");
        }
        pieces.push(part.as_str());
    }
    pieces.push(end);
    pieces.concat()
}

/// The key without its verdict.
pub(super) fn key(entry: &Entry, directory: &dyn Directory) -> Key {
    let age = Clock::system().wall().since(entry.since);
    let (resent, event) = (directory.resent_until(entry), directory.is_event(entry));
    let watched = entry.watched_response().map(|text| Watched { returned: returned(text) });
    let response = entry.answer.as_ref().filter(|_| watched.is_none());
    Key {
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
        cause: entry.cause.map(|cause| cause.code().into_owned()),
        awaits_retry_until: resent.and_then(Result::ok).map(Timestamp::to_rfc3339),
        not_resent: resent
            .and_then(Result::err)
            .map(|why| NotResent { reason: why.code().to_owned(), detail: why.to_string() }),
        sent_with_receipt: entry.state == KeyState::Unknown
            && entry.annex().resend.as_ref().is_some_and(|it| it.forwarded == Forwarded::Receipt),
        event,
        order: entry.state == KeyState::Unknown && directory.is_order(entry),
        probe: directory.probe_note(entry).map(probe),
        release_after: directory
            .release_condition(entry)
            .map(|(missing, detail)| ReleaseCondition { missing: missing.to_owned(), detail }),
        release_held_back: held_release(entry, directory),
        decided_by: decided_by(entry),
        erased_by: erased_by(entry),
        waiters: directory.waiters(&entry.key),
        request: request(entry, directory),
        references: directory.references(entry).into_iter().collect(),
        response: response
            .map(|it| self::response(it, entry.attempt, event, directory.is_order(entry))),
        watched,
        matched: None,
        verdict: None,
    }
}

/// Why the release of this key needs a confirmation.
pub(super) fn held_release(entry: &Entry, directory: &dyn Directory) -> Option<HeldRelease> {
    let can_ask = || directory.can_ask(entry);
    (entry.state == KeyState::Unknown)
        .then(|| verdict::hold(directory.probe_note(entry), entry.annex(), can_ask))?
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

fn probe(note: Probed) -> Probe {
    Probe {
        result: note.result,
        detail: note.reply().to_string(),
        times: note.times,
        since: note.since.to_rfc3339(),
        last: note.last.to_rfc3339(),
    }
}

const fn state(state: KeyState) -> State {
    match state {
        KeyState::InProgress => State::InProgress,
        KeyState::Unknown => State::Unknown,
        KeyState::Completed => State::Completed,
    }
}

fn request(entry: &Entry, directory: &dyn Directory) -> KeyRequest {
    let Entry { key: id, fingerprint, request, .. } = entry;
    let body = match fingerprint.recipe.mode {
        BodyMode::Raw => "raw",
        BodyMode::Json => "json",
        BodyMode::Form => "form",
        BodyMode::Multipart => "multipart",
        BodyMode::None => "none",
    };
    let (method, path) = entry.target().unzip();
    KeyRequest {
        compared_body: body.to_owned(),
        compared_headers: names(&fingerprint.recipe.headers),
        fingerprint: hex::encode(fingerprint.digest),
        key: request.as_ref().and_then(|request| directory.client_key(id, &request.key)),
        keyless: id.is_keyless(),
        method: method.map(str::to_owned),
        path: path.map(str::to_owned),
    }
}

fn response(answer: &Answer, attempt: u32, is_event: bool, is_order: bool) -> KeyResponse {
    let is_failure = is_releasable_failure(answer.status, attempt);
    let is_releasable =
        is_event || is_order || is_failure && matches!(answer.status.as_u16(), 404 | 405 | 500..);
    KeyResponse {
        body_bytes: answer.body,
        encrypted: answer.notes.contains(&NoteKind::Sealed),
        erased: answer.notes.contains(&NoteKind::Erased),
        headers: names(&answer.headers),
        next_hop: answer.notes.contains(&NoteKind::NextHop),
        order: is_order,
        releasable: is_releasable,
        releasable_by_id: is_failure && !is_releasable,
        replayable: answer.body.is_some(),
        status: answer.status.as_u16(),
    }
}

fn names(headers: &[http::HeaderName]) -> Vec<String> {
    headers.iter().map(|name| name.as_str().to_owned()).collect()
}
