//! Writes each line of shadow mode's log that is about one request.

use std::net::IpAddr;

use http::{Method, Request};
use oncegate_core::{
    domain::{KeyId, Scope},
    telemetry::{logged_method, logged_path},
};
use oncegate_tower::message::RequestId;

use super::Watched;

/// What the log says about a request.
pub(in crate::gateway) struct Logged<'a> {
    pub(super) method: &'a Method,
    /// As the client sent it, without the query.
    pub(super) path: &'a str,
    pub(super) request_id: &'a RequestId,
    pub(super) client: Option<IpAddr>,
    /// `None` if the request names no caller, or if its verifier has not been asked.
    pub(super) caller: Option<Scope>,
}

/// What shadow mode has found out about a request.
#[derive(Clone, Copy)]
pub(super) enum Finding<'a> {
    /// Protection would have refused it for its size or its path.
    Refused { reason: &'a str },
    /// It has no valid key or caller.
    Lack { kind: &'a str },
    /// It has the key of a different request.
    Mismatch { key: KeyId, differs: Option<&'a str> },
    /// Protection would have refused this retry because of the `first` response.
    RefusedRetry { key: KeyId, first: &'a str },
    /// An equal request with its key has run before.
    Duplicate { key: KeyId },
    /// An equal request has just run, but not with its key.
    Equal { kind: &'a str },
}

/// The fields of a line that depend on its finding.
#[derive(Default)]
struct Details<'a> {
    key: Option<KeyId>,
    kind: Option<&'a str>,
    reason: Option<String>,
    differs: Option<&'a str>,
}

// === impl Logged ===

impl<'a> Logged<'a> {
    pub(in crate::gateway) fn of<B>(
        watched: &Watched,
        request: &'a Request<B>,
        request_id: &'a RequestId,
        client: Option<IpAddr>,
    ) -> Self {
        let (method, path) = (request.method(), request.uri().path());
        Self { method, path, request_id, client, caller: watched.caller_of(request).scope() }
    }

    pub(super) fn log(&self, watched: &Watched, finding: Finding<'_>) {
        let (message, Details { key, kind, reason, differs }) = finding.describe();
        // A path can contain personal data, so it is only logged where somebody must find a client.
        let is_refused = finding.is_refusal();
        let method = is_refused.then(|| logged_method(self.method.as_str()));
        let path = is_refused.then(|| logged_path(self.path));
        // Only the digest, because the text of a claim is a reference.
        let caller = self.caller.and_then(|scope| watched.caller_names.digest(&scope));
        tracing::info!(
            route = &*watched.settings.route,
            method = method.as_deref(),
            path = path.as_deref(),
            request_id = self.request_id.as_str(),
            key_id = key.map(|id| display(id.logged())),
            client = self.client.map(display),
            caller = caller.as_deref(),
            kind,
            reason = reason.as_deref(),
            differs,
            "{message}"
        );
    }
}

// === impl Finding ===

impl<'a> Finding<'a> {
    fn is_refusal(self) -> bool {
        !matches!(self, Self::Duplicate { .. } | Self::Equal { .. })
    }

    /// Operators find each refusal by the words "would have refused".
    fn describe(self) -> (&'static str, Details<'a>) {
        let none = Details::default();
        match self {
            Self::Refused { reason } => (
                "protection would have refused a request",
                Details { reason: Some(reason.to_owned()), ..none },
            ),
            Self::Lack { kind } => (
                "a request ran without a valid key or caller; protection would have refused it",
                Details { kind: Some(kind), ..none },
            ),
            Self::Mismatch { key, differs } => (
                "a request ran with the key of a different one; protection would have refused it",
                Details { key: Some(key), differs, ..none },
            ),
            Self::RefusedRetry { key, first } => (
                "a retry ran after an error or a lost response; protection would have refused it",
                Details { key: Some(key), reason: Some(format!("retry after {first}")), ..none },
            ),
            Self::Duplicate { key } => (
                "a duplicate ran that protection would have stopped",
                Details { key: Some(key), ..none },
            ),
            Self::Equal { kind } => (
                "an equal request of this caller ran in the minute before",
                Details { kind: Some(kind), ..none },
            ),
        }
    }
}
