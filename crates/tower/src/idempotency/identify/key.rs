//! Finds the key of a request: in its header, its path, its query or its body.

use bytes::Bytes;
use http::HeaderMap;
use oncegate_core::{
    domain::{
        AcceptedKeys, Code, IdempotencyKey, KeyCarrier, KeyId, KeySources, MemberError, Scope,
        SourceError, spelling::is_same_variable,
    },
    telemetry::key_only_in_path,
};
use sha2::{Digest, Sha256};

use super::{
    kind::KeyKind,
    lack::{Lack, Reason},
};
use crate::{
    idempotency::{FairSemaphore, Protection, fingerprint::MAX_JSON_AT_ONCE},
    message::problem::{KnownOutcome, Problem},
};

/// The parts of a request that can have its key.
#[derive(Clone, Copy)]
pub struct Received<'a> {
    pub path: &'a str,
    pub query: Option<&'a str>,
    pub headers: &'a HeaderMap,
    pub body: &'a Bytes,
}

/// The key of a request, and what the API gets of it.
#[derive(Clone, Debug)]
pub struct Key {
    /// [Absent](IdempotencyKey::absent) if the content identifies the request.
    pub text: IdempotencyKey,
    pub kind: KeyKind,
    /// Whether the API finds this text at `key.from`, which is never changed.
    pub(in crate::idempotency) is_in_sources: bool,
}

/// What the API gets in the header of the key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::idempotency) enum KeyHeader {
    Passed,
    Stripped,
    /// A UUID, which stays the same until the key is released.
    Replaced,
}

// === impl Key ===

impl Key {
    pub(super) fn from_header(text: Option<IdempotencyKey>, settings: &Protection) -> Option<Self> {
        let (text, usual) = (text?, KeyKind::of_route(settings));
        // A request that names no order keeps the protection of its own key.
        let kind = if usual == KeyKind::Order { KeyKind::Client } else { usual };
        Some(Self { text, kind, is_in_sources: false })
    }
}

// === impl KeyHeader ===

impl KeyHeader {
    pub(in crate::idempotency) fn of(settings: &Protection) -> Self {
        match (settings.forward_key, settings.order.replaces_key) {
            (false, _) => Self::Stripped,
            (true, false) => Self::Passed,
            (true, true) => Self::Replaced,
        }
    }

    /// Removes the client's key from a request, unless the API may see its header.
    pub(in crate::idempotency) fn strip(headers: &mut HeaderMap, settings: &Protection) {
        if Self::of(settings) == Self::Stripped {
            for name in settings.key_headers() {
                headers.remove(name);
            }
        }
    }
}

/// Reads the header. Returns `None` if the key can still be elsewhere.
pub fn in_header(
    headers: &HeaderMap,
    settings: &Protection,
) -> Result<Option<IdempotencyKey>, Lack> {
    // The signature comes first, and it needs the body.
    let is_read_later = settings.webhook().is_some() || settings.order.ignores_client_key;
    if is_read_later { Ok(None) } else { read_header(headers, settings) }
}

fn read_header(headers: &HeaderMap, settings: &Protection) -> Result<Option<IdempotencyKey>, Lack> {
    let mut key = None;
    for name in settings.key_headers() {
        let read = IdempotencyKey::read(headers, name, settings.key).map_err(|error| {
            invalid(format!("The header {name} is not a valid idempotency key: {error}."))
        })?;
        if key.is_some() && read.is_some() && key != read {
            let own = &settings.header;
            return Err(invalid(format!("The headers {own} and {name} are different keys.")));
        }
        key = key.or(read);
    }
    if key.is_none() && settings.key_from.is_none() && settings.needs_key() {
        return Err(missing(headers, settings));
    }
    Ok(key)
}

/// The refusal of a request whose optional key is in another spelling of its header, like
/// `Idempotency_Key`. Its client relies on a key that would be ignored.
pub fn misspelled(headers: &HeaderMap, settings: &Protection) -> Option<Lack> {
    let own = &settings.header;
    if settings.needs_key() || settings.ignores_key_header() || headers.contains_key(own) {
        return None;
    }
    let name = headers.keys().find(|name| is_same_variable(name.as_str(), own.as_str()))?;
    Some(invalid(format!("The header {name} must be spelled {own}.")))
}

/// Looks for the key in the path, the query and the body, too. `header_key` is the key in the header.
/// Returns `None` if the request has no key and needs none.
pub(super) async fn in_request(
    header_key: Option<IdempotencyKey>,
    request: Received<'_>,
    settings: &Protection,
    caller: Option<Scope>,
    threads: &FairSemaphore,
) -> Result<Option<Key>, Lack> {
    let key = match &settings.key_from {
        Some(sources) => {
            let found = find(sources, request, settings, caller, threads).await;
            choose(sources, found, header_key, request.headers, settings)?
        }
        None if header_key.is_some() => Key::from_header(header_key, settings),
        None => Key::from_header(read_header(request.headers, settings)?, settings),
    };
    match key {
        Some(key) if settings.is_unverified() => {
            // Boxed, so that the futures of all other routes stay small.
            let text = Box::pin(with_digest(key.text, request.body, caller, threads)).await?;
            Ok(Some(Key { text, is_in_sources: false, ..key }))
        }
        None if settings.keyless.is_some() => {
            let text = IdempotencyKey::absent();
            Ok(Some(Key { text, kind: KeyKind::Content, is_in_sources: false }))
        }
        key => Ok(key),
    }
}

/// Anybody can send the id of an event. With the digest of its body, a forged event has another key.
/// Key ids depend on this form, so it never changes.
async fn with_digest(
    id: IdempotencyKey,
    body: &Bytes,
    caller: Option<Scope>,
    threads: &FairSemaphore,
) -> Result<IdempotencyKey, Lack> {
    let hex = |body: &[u8]| KeyId::from_bytes(Sha256::digest(body).into());
    let digest = if body.len() > MAX_JSON_AT_ONCE {
        let body = body.clone();
        threads.run(caller, move || hex(&body)).await
    } else {
        None
    };
    let key = format!("{}/{}", id.as_str(), digest.unwrap_or_else(|| hex(body)));
    let key = IdempotencyKey::from_content(&key, AcceptedKeys::ANY);
    key.map_err(|error| invalid(format!("With the digest of the body, {error}.")))
}

/// Chooses between the key that was `found` at `sources` and the one in the header.
fn choose(
    sources: &KeySources,
    found: Result<Option<IdempotencyKey>, SourceError>,
    header_key: Option<IdempotencyKey>,
    headers: &HeaderMap,
    settings: &Protection,
) -> Result<Option<Key>, Lack> {
    let found = match found {
        Ok(found) => found,
        // A sender's ping can have any shape.
        Err(
            SourceError::Incomplete
            | SourceError::OnlyPath
            | SourceError::Wrapped
            | SourceError::NotForm
            | SourceError::Member(MemberError::NotJson),
        ) if settings.webhook().is_some() && !settings.required => None,
        // With `client_key: ignore`, the path names a part of an order, which must stay protected.
        Err(SourceError::OnlyPath)
            if !settings.needs_key() && !settings.order.ignores_client_key =>
        {
            key_only_in_path(&settings.route);
            None
        }
        Err(error) => {
            let detail = format!("The idempotency key at {sources} can't be read: {error}.");
            return Err(if matches!(error, SourceError::Incomplete | SourceError::OnlyPath) {
                let problem = Problem::new(Code::KeyMissing, KnownOutcome::NotSent, detail);
                Lack::new(Reason::KeyMissing, problem)
            } else {
                invalid(detail)
            });
        }
    };
    match (header_key, found) {
        (Some(header), Some(found)) if header != found => Err(invalid(format!(
            "The header {} and {sources} are different idempotency keys.",
            settings.header
        ))),
        (None, None) if settings.keyless.is_some() && !headers.contains_key(&settings.header) => {
            Ok(None)
        }
        (None, None) if settings.required => Err(missing(headers, settings)),
        (None, None) if settings.order.ignores_client_key => {
            Ok(Key::from_header(read_header(headers, settings)?, settings))
        }
        (_, Some(text)) => {
            Ok(Some(Key { text, kind: KeyKind::of_route(settings), is_in_sources: true }))
        }
        (header, None) => Ok(Key::from_header(header, settings)),
    }
}

/// Reads large bodies on other threads, like [`fingerprint`](crate::idempotency::fingerprint).
async fn find(
    sources: &KeySources,
    Received { path, query, headers, body }: Received<'_>,
    settings: &Protection,
    caller: Option<Scope>,
    threads: &FairSemaphore,
) -> Result<Option<IdempotencyKey>, SourceError> {
    let (key, required) = (settings.key, settings.needs_key());
    let (path, query) = (settings.order.path_values(path), query.unwrap_or_default());
    if body.len() > MAX_JSON_AT_ONCE {
        let (sources, path, query) = (sources.clone(), path.clone(), query.to_owned());
        let (headers, body) = (headers.clone(), body.clone());
        let read = move || {
            sources.read(
                KeyCarrier { path: &path, query: &query, headers: &headers, body: &body },
                key,
                required,
            )
        };
        if let Some(found) = threads.run(caller, read).await {
            return found;
        }
    }
    sources.read(KeyCarrier { path: &path, query, headers, body }, key, required)
}

fn invalid(detail: String) -> Lack {
    Lack::new(Reason::KeyInvalid, Problem::new(Code::KeyInvalid, KnownOutcome::NotSent, detail))
}

fn missing(headers: &HeaderMap, settings: &Protection) -> Lack {
    let header = &settings.header;
    let detail = match &settings.key_from {
        Some(from) if settings.ignores_key_header() || settings.order.ignores_client_key => {
            format!("This route needs a key at {from}.")
        }
        Some(from) => format!("This route needs the header {header}, or a key at {from}."),
        None => format!("This route needs the header {header}."),
    };
    let problem = Problem::new(Code::KeyMissing, KnownOutcome::NotSent, detail);
    Lack::new(Reason::KeyMissing, problem.check_key(headers, &[]))
}
