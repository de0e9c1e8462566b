//! Finds out what protection would do to the requests of a route, without protecting them.
//!
//! A request is forwarded like one of an unprotected route. Everything here happens beside it or after it:
//! nothing waits for the ledger, and no failure of the ledger reaches a client.

mod copy;
mod response;

use std::{net::IpAddr, sync::Arc};

use http::{HeaderMap, HeaderName, Request, Response, StatusCode, request::Parts};
use http_body::Body;
use oncegate_core::{
    domain::{
        ClaimValues, Connection, IdempotencyKey, KeyId, NextHop, Origin, Part, Scope, Subject,
    },
    telemetry::Chain,
};
use oncegate_ledger::WatchedRequest;
use oncegate_tower::{
    arbiter::Disposition,
    call::{NotSentByBalancer, UpstreamError},
    idempotency::{
        Meaning, Protection, Shared, caller_of, check_signature, claims_of, fingerprint, in_header,
        in_request, subject,
    },
    message::{Overflow, RequestId, Tap},
    watch::Tally,
};
use tracing::field::display;

use self::{copy::BodyCopy, response::PendingResponse};
use super::proxy::RequestBody;

/// A route with `mode: watch`.
#[derive(Debug)]
pub(super) struct Watched {
    tally: Tally,
    shared: Shared,
    settings: Protection,
    /// Has a slash, which no configured namespace can have. So no protected route has these keys.
    namespace: String,
}

/// Compares a forwarded request with earlier ones when dropped, unless its answer shows that it did not
/// run.
pub(super) struct Comparison(Option<Run>);

/// A request that may have run.
struct Run {
    watched: Arc<Watched>,
    /// The key in its header.
    key: Option<IdempotencyKey>,
    /// `None` if it names no caller.
    scope: Option<Scope>,
    /// For the verifier, which then names the caller. No client waits for it.
    unverified: Option<Box<Parts>>,
    /// Whether it counts only if it turns out to have a key.
    may_pass: bool,
    /// Whether protection would let the next request with its key run.
    is_released: bool,
    /// Without its body.
    subject: Subject,
    body: BodyCopy,
    request_id: RequestId,
    client: Option<IpAddr>,
}

// === impl Watched ===

impl Watched {
    pub(super) fn new(tally: Tally, shared: Shared, settings: Protection) -> Self {
        let namespace = format!("watch/{}", settings.namespace);
        Self { tally, shared, settings, namespace }
    }

    pub(super) fn key_header(&self) -> &HeaderName {
        &self.settings.header
    }

    /// Looks at a request before it is forwarded. `None` if protection would not run it.
    pub(super) fn look(
        self: &Arc<Self>,
        request: &mut Request<RequestBody>,
        request_id: &RequestId,
        client: Option<IpAddr>,
    ) -> Option<Comparison> {
        let Self { tally, shared, settings, .. } = &**self;
        let (route, headers) = (&*settings.route, request.headers());
        if !settings.methods.contains(request.method()) || !settings.expects_key(headers) {
            return None;
        }
        let may_pass = settings.may_pass(headers);
        if !may_pass {
            tally.count(route, |counts| counts.requests += 1);
        }
        let Ok(key) = in_header(headers, settings) else {
            tally.count(route, |counts| counts.without_key += 1);
            return None;
        };
        let caller = caller_of(headers, request.extensions());
        let scope = settings.scope.identify(caller, &ClaimValues::default()).ok();
        let unverified = settings.verifier.is_some().then(|| Box::new(head_of(request)));
        if scope.is_none() && unverified.is_none() && !may_pass {
            tally.count(route, |counts| counts.without_scope += 1);
            return None;
        }
        // Protected requests need the memory more.
        if shared.buffered.is_scarce() {
            return None;
        }
        let subject =
            subject(request.method(), request.uri(), headers.clone(), bytes::Bytes::new(), shared);
        let body = BodyCopy::of(request.body_mut(), settings.max_request_body, &shared.buffered);
        let (watched, request_id) = (Arc::clone(self), request_id.clone());
        Some(Comparison(Some(Run {
            watched,
            key,
            scope,
            unverified,
            may_pass,
            is_released: false,
            subject,
            body,
            request_id,
            client,
        })))
    }
}

/// Copies what a verifier reads.
fn head_of<B>(request: &Request<B>) -> Parts {
    let (mut head, ()) = Request::new(()).into_parts();
    head.method.clone_from(request.method());
    head.uri.clone_from(request.uri());
    head.headers.clone_from(request.headers());
    if let Some(connection) = request.extensions().get::<Connection>() {
        head.extensions.insert(connection.clone());
    }
    head
}

// === impl Comparison ===

impl Comparison {
    /// Forgets the request if protection would let the next one with its key run.
    ///
    /// If that depends on the body of the response, it returns a tap that must see this body.
    pub(super) fn answered<B: Body>(
        mut self,
        answer: &Result<Response<B>, UpstreamError>,
    ) -> Option<Box<dyn Tap>> {
        let run = self.0.as_ref()?;
        let is_redirect = |answer: &Response<B>| {
            NextHop::location(&run.subject.method, answer.status(), answer.headers()).is_some()
        };
        let ran = match answer {
            // The request that follows the redirect stands for the operation.
            Ok(answer) if is_redirect(answer) => false,
            Ok(answer) if answer.extensions().get::<NotSentByBalancer>().is_some() => false,
            Ok(answer) => {
                let Watched { settings, shared, .. } = &*run.watched;
                let (status, headers) = (answer.status(), answer.headers());
                let max = settings.response_head(status, headers, 1).bytes_to_read();
                if max == 0 || settings.response_rules.is_empty() {
                    self.forget_if_released(status, headers, Err(Overflow::TooLarge));
                    return None;
                }
                let body = BodyCopy::empty(answer.body(), max, &shared.buffered);
                let headers = headers.clone();
                return Some(Box::new(PendingResponse { comparison: self, status, headers, body }));
            }
            Err(error) => error.may_have_run(),
        };
        if !ran {
            self.release();
        }
        None
    }

    /// Keeps the request only if it is still to be counted.
    fn release(&mut self) {
        self.0 = self
            .0
            .take()
            .filter(|run| run.may_pass || run.unverified.is_some())
            .map(|run| Run { is_released: true, ..run });
    }

    fn forget_if_released(
        &mut self,
        status: StatusCode,
        headers: &HeaderMap,
        body: Result<&[u8], Overflow>,
    ) {
        let is_released = self.0.as_ref().is_some_and(|run| {
            let head = run.watched.settings.response_head(status, headers, 1);
            head.meaning(body) == Meaning::Answered(Disposition::Release)
        });
        if is_released {
            self.release();
        }
    }
}

impl Drop for Comparison {
    fn drop(&mut self) {
        if let (Some(run), Ok(runtime)) = (self.0.take(), tokio::runtime::Handle::try_current()) {
            runtime.spawn(run.compare());
        }
    }
}

// === impl Run ===

impl Run {
    /// Compares the request with an earlier one that had its key.
    async fn compare(self) {
        let Self {
            watched,
            key,
            mut scope,
            unverified,
            may_pass,
            is_released,
            subject,
            body,
            request_id,
            client,
        } = self;
        let Watched { tally, shared, settings, namespace } = &*watched;
        let (Some(body), Some(_lookup)) = (body.take(), tally.lookup()) else { return };
        let threads = (None, &shared.hashing);
        if check_signature(&subject.headers, &body, settings, threads).await.is_err() {
            return tally.count(&settings.route, |counts| counts.without_scope += 1);
        }
        let received = ((&*subject.path, subject.query.as_deref()), &subject.headers, &body);
        let Some(key) = in_request(key, received, settings, threads).await.transpose() else {
            return;
        };
        if may_pass {
            tally.count(&settings.route, |counts| counts.requests += 1);
        }
        let Ok(key) = key else {
            return tally.count(&settings.route, |counts| counts.without_key += 1);
        };
        if let Some(head) = unverified {
            let claims = claims_of(&head, settings).await.ok();
            let caller = caller_of(&head.headers, &head.extensions);
            scope = claims.and_then(|claims| settings.scope.identify(caller, &claims).ok());
        }
        let Some(scope) = scope else {
            return tally.count(&settings.route, |counts| counts.without_scope += 1);
        };
        if is_released {
            return;
        }
        let id = KeyId::new(shared.secret.as_deref(), namespace, &scope, &key);
        let subject = Arc::new(Subject { body, ..subject });
        let mut fingerprint = fingerprint(&subject, &settings.recipe, None, &shared.hashing).await;
        fingerprint.outline = Some(subject.outline(&fingerprint.recipe));
        let route = &*settings.route;
        let origin = Origin {
            route: Arc::clone(&settings.route),
            gateway: Arc::clone(&shared.gateway),
            request_id: request_id.as_str().into(),
            trace: None,
        };
        let retention = settings.policy.retention.completed;
        let request =
            WatchedRequest { key: id, fingerprint: fingerprint.clone(), origin, retention };
        let (request_id, key_id) = (request_id.as_str(), display(id));
        let client = client.map(display);
        match tally.remember(request).await {
            Ok(None) => tally.ran(route, tally.digest((namespace, &key, &fingerprint), scope, id)),
            Ok(Some(first)) if fingerprint.is_retry_of(&first, &subject) => {
                tally.count(route, |counts| counts.duplicates += 1);
                tracing::info!(
                    route,
                    request_id,
                    key_id,
                    client,
                    "a duplicate ran that protection would have stopped"
                );
            }
            Ok(Some(first)) => {
                tally.count(route, |counts| counts.mismatches += 1);
                let differs = first.difference(&subject).map(Part::as_str);
                tracing::info!(
                    route,
                    request_id,
                    key_id,
                    client,
                    differs,
                    "a request ran with the key of a different one; protection would have refused it"
                );
            }
            Err(error) => {
                tracing::debug!(route, request_id, error = %Chain(&error), "could not compare a request");
            }
        }
    }
}
