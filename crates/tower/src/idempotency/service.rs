//! The service of the layer.

use std::{
    collections::HashMap,
    future::Future,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use bytes::Bytes;
use http::{Request, Response};
use http_body::Body;
use oncegate_core::{
    BoxError, boxed,
    domain::{IdempotencyKey, RequestPermit},
    telemetry::{KeyedAccess, Outcome},
};
use tower::Service;

use super::{
    Mode, OpensGate,
    admit::{self, Admission, Admitted, KeyedRequest},
    answer,
    control::Candidate,
    cookies,
    duplicates::{self, Running},
    execute::{Live, Reserved},
    key::{in_header, misspelled},
    keyed_route::KeyedRoute,
    redirect, send,
    unprotected::{self, Way},
};
use crate::{
    arbiter::{Granted, Judged, PreviousCall, Refusal, Share, Verdict},
    message::{
        RequestId, ResponseBody, headers, page,
        problem::{Problem, refuse},
    },
    routing::Disputes,
};

/// Runs each keyed request once and passes all others through unchanged.
#[derive(Clone, Debug)]
pub struct Idempotency<S> {
    pub(super) inner: S,
    pub(super) route: Arc<KeyedRoute>,
}

/// Resolves to the wrapped service's answer, a stored one or a problem document.
pub struct ResponseFuture<F, B> {
    kind: Kind<F, B>,
}

type Keyed<F, B> = Pin<Box<dyn Future<Output = Handled<F, B>> + Send>>;

enum Kind<F, B> {
    /// Without a key. If the layer counts the request as in flight, the response carries that share.
    Through(Pin<Box<F>>, Option<Share>),
    Keyed(Keyed<F, B>),
    /// Its errors become pages.
    ForBrowser(Box<ResponseFuture<F, B>>),
    /// Before the body was read.
    Refused(Pin<Box<dyn Future<Output = Response<ResponseBody<B>>> + Send>>),
}

enum Handled<F, B> {
    Answered(Response<ResponseBody<B>>),
    /// The request turned out to have no key.
    Passed(Pin<Box<F>>, Share),
}

// === impl Idempotency ===

impl<S> Idempotency<S> {
    pub fn methods(&self) -> &[http::Method] {
        &self.route.settings.methods
    }

    /// Whether it protects new keys: its route is neither retired nor bypassed.
    pub fn is_on(&self) -> bool {
        self.route.settings.mode == Mode::Protect
    }

    /// Whether requests with this method are forwarded whatever the ledger has.
    pub fn bypasses(&self, method: &http::Method) -> bool {
        self.route.settings.mode == Mode::Bypass && self.methods().contains(method)
    }

    /// Whether this layer handles the request. It passes all others through unchanged.
    pub fn guards<B>(&self, request: &Request<B>) -> bool {
        self.route.settings.methods.contains(request.method()) && self.expects_key(request)
    }

    /// The same for a server that ignores the case of methods.
    pub fn could_guard<B>(&self, request: &Request<B>) -> bool {
        let method = request.method().as_str();
        let mut methods = self.route.settings.methods.iter();
        methods.any(|own| own.as_str().eq_ignore_ascii_case(method)) && self.expects_key(request)
    }

    /// Whether a key of one caller is the same key for both.
    pub fn shares_keys(&self, other: &Self) -> bool {
        let (own, other) = (&self.route.settings, &other.route.settings);
        own.namespace == other.namespace
            && own.header == other.header
            && own.key_from == other.key_from
            && own.order.ignores_client_key == other.order.ignores_client_key
            && own.scope.parts() == other.scope.parts()
            && own.verifier == other.verifier
    }

    /// Makes the redirects of each layer outlive the keys of all layers with its namespace.
    pub fn share_retention(layers: &[&Self]) {
        let mut longest: HashMap<&str, Duration> = HashMap::new();
        for Self { route, .. } in layers {
            let life = longest.entry(&route.settings.namespace).or_default();
            *life = route.max_key_life().max(*life);
        }
        for Self { route, .. } in layers {
            route.namespace_life.get_or_init(|| longest[&*route.settings.namespace]);
        }
    }

    /// For a layer without a gateway: the refusal of a request that other processes protect differently.
    /// `disputes` has a route for the methods of this layer, and then one for all others.
    pub(crate) fn disputed<T, F, B: Send + 'static>(
        &self,
        request: &Request<T>,
        disputes: &Disputes,
    ) -> Option<ResponseFuture<F, B>> {
        let settings = &self.route.settings;
        let route = usize::from(!settings.methods.contains(request.method()));
        let problem = disputes.of_route(route).check(request).err()?;
        let response = refuse(&problem, settings.errors, &RequestId::of(request.extensions()));
        Some(ResponseFuture { kind: Kind::Refused(Box::pin(std::future::ready(response))) })
    }

    /// Refuses an optional key in a misspelled header. If the query or the body can have the key, too,
    /// it leaves the refusal in the request's extensions.
    pub fn check_spelling<B>(&self, request: &mut Request<B>) -> Result<(), Problem> {
        let settings = &self.route.settings;
        let problem = misspelled(request.headers(), settings);
        match problem.filter(|_| self.is_on() && settings.methods.contains(request.method())) {
            Some(problem) if self.guards(request) => drop(request.extensions_mut().insert(problem)),
            Some(problem) => return Err(problem),
            None => {}
        }
        Ok(())
    }

    fn expects_key<B>(&self, request: &Request<B>) -> bool {
        self.route.settings.expects_key(request.headers())
    }

    /// Whether the request may still pass without protection after it was read.
    pub fn may_pass<B>(&self, request: &Request<B>) -> bool {
        self.route.settings.may_pass(request.headers())
    }

    /// Whether a request can have its key outside the headers.
    pub fn reads_bodies(&self) -> bool {
        self.route.settings.key_from.is_some() || self.route.settings.keyless.is_some()
    }
}

impl<S, ReqBody, ResBody> Service<Request<ReqBody>> for Idempotency<S>
where
    S: Service<Request<ReqBody>, Response = Response<ResBody>> + Clone + Send + 'static,
    S::Error: Into<BoxError> + Send,
    S::Future: Send,
    ReqBody: Body<Data = Bytes> + From<Bytes> + Send + 'static,
    ResBody: Body<Data = Bytes> + Send + Unpin + 'static,
    ResBody::Error: Into<BoxError>,
{
    type Response = Response<ResponseBody<ResBody>>;
    type Error = S::Error;
    type Future = ResponseFuture<S::Future, ResBody>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.inner.poll_ready(cx)
    }

    fn call(&mut self, mut request: Request<ReqBody>) -> Self::Future {
        let settings = &self.route.settings;
        // A gateway has done both already, for all its routes.
        let is_alone = settings.opens_gate == OpensGate::Layer;
        if is_alone && settings.receipts.is_some() {
            headers::strip_receipt(request.headers_mut());
        }
        let spelled = if is_alone { self.check_spelling(&mut request) } else { Ok(()) };
        if spelled.is_ok() && !self.guards(&request) {
            return ResponseFuture {
                kind: Kind::Through(Box::pin(self.inner.call(request)), None),
            };
        }
        if !self.is_on() {
            let ready = self.take_ready();
            return ResponseFuture { kind: Kind::Keyed(boxed(|| ready.switched_off(request))) };
        }
        let kind = match spelled.and_then(|()| in_header(request.headers(), settings)) {
            Ok(key) => {
                let ready = self.take_ready();
                Kind::Keyed(boxed(|| ready.keyed(request, key)))
            }
            Err(problem) => {
                let id = RequestId::of(request.extensions());
                let answer = refuse(&settings.worded(problem, false), settings.errors, &id);
                Kind::Refused(Box::pin(std::future::ready(answer)))
            }
        };
        ResponseFuture { kind }
    }
}

impl<S> Idempotency<S> {
    /// `poll_ready` made only this very service ready, not its clones. So the future takes it, and a
    /// clone takes its place.
    fn take_ready(&mut self) -> Self
    where
        S: Clone,
    {
        let clone = self.clone();
        std::mem::replace(self, clone)
    }

    async fn switched_off<ReqBody, ResBody>(
        mut self,
        request: Request<ReqBody>,
    ) -> Handled<S::Future, ResBody>
    where
        S: Service<Request<ReqBody>, Response = Response<ResBody>> + Send + 'static,
        S::Error: Into<BoxError> + Send,
        S::Future: Send,
        ReqBody: Body<Data = Bytes> + From<Bytes> + Send + 'static,
        ResBody: Body<Data = Bytes> + Send + Unpin + 'static,
        ResBody::Error: Into<BoxError>,
    {
        let id = RequestId::of(request.extensions());
        let is_keyless = self.route.settings.is_keyless(request.headers());
        match unprotected::choose(request, &id, &self.route).await {
            Ok((request, Way::Protect(key))) => self.keyed(request, key).await,
            Ok((request, Way::Forward(permit))) => {
                Handled::Passed(Box::pin(self.inner.call(request)), permit)
            }
            Err(problem) => {
                let settings = &self.route.settings;
                Handled::Answered(refuse(
                    &settings.worded(problem, is_keyless),
                    settings.errors,
                    &id,
                ))
            }
        }
    }

    async fn keyed<ReqBody, ResBody>(
        self,
        request: Request<ReqBody>,
        key: Option<IdempotencyKey>,
    ) -> Handled<S::Future, ResBody>
    where
        S: Service<Request<ReqBody>, Response = Response<ResBody>> + Send + 'static,
        S::Error: Into<BoxError> + Send,
        S::Future: Send,
        ReqBody: Body<Data = Bytes> + From<Bytes> + Send + 'static,
        ResBody: Body<Data = Bytes> + Send + Unpin + 'static,
        ResBody::Error: Into<BoxError>,
    {
        let Self { mut inner, route } = self;
        let KeyedRoute { shared, settings, .. } = &*route;
        let request_id = RequestId::of(request.extensions());
        let is_keyless = settings.is_keyless(request.headers());
        let refused = |problem: &Problem| {
            let problem = settings.worded(problem.clone(), is_keyless);
            Handled::Answered(refuse(&problem, settings.errors, &request_id))
        };
        let access = request.extensions().get::<KeyedAccess>().cloned();
        let request = KeyedRequest { request, key, id: &request_id };
        let Admitted { call, ids, mut parts, room } = match admit::admit(request, &route).await {
            Ok(Admission::Keyed(admitted)) => admitted,
            Ok(Admission::Unprotected(request, permit)) => {
                return Handled::Passed(Box::pin(inner.call(request.map(ReqBody::from))), permit);
            }
            Err(problem) => return refused(&problem),
        };
        let (executing, subject) = (Arc::clone(&route), Arc::clone(&call.subject));
        let is_keyless = call.key.is_keyless();
        let digest = if is_keyless { None } else { duplicates::digest(&call, &route) };
        let echoed = answer::echoed(&subject.headers, settings);
        let reserved = Reserved { room: Arc::clone(&room), in_flight: Arc::clone(&call.permit) };
        let permit = parts.extensions.get::<RequestPermit>().cloned();
        let previous = ids.previous.clone();
        let candidate = Candidate::of(&call, &ids, settings);
        let is_marked = ids.annex.as_ref().is_some_and(|annex| annex.resend.is_some());
        if let Some(delivery) = send::delivery(settings) {
            parts.extensions.insert(delivery);
        }
        let Judged { mut verdict, returned } = shared
            .arbiter
            .judge_or_return::<Live<ResBody>, _, _>(
                call,
                &ids,
                move |granted: Granted| async move {
                    let _permit = permit;
                    // The note of a redirect needs the secret of the id that stores it.
                    let used = previous.as_ref().and_then(PreviousCall::used);
                    let subject = used.map_or(subject, |call| Arc::clone(&call.subject));
                    let running = Running::new(digest, &granted.attempt, &executing);
                    let request = (parts, &*subject);
                    let mut sent = send::send(inner, request, granted, &executing, reserved).await;
                    cookies::keep(&mut sent, &subject.headers, previous.as_ref(), &executing);
                    running.end(sent)
                },
            )
            .await;
        if let (Some(call), Some(access)) =
            (ids.previous.as_ref().and_then(PreviousCall::used), &access)
        {
            access
                .set_previous_key(call.key, call.key_naming.name(&call.idempotency_key, &call.key));
        }
        if let Some(request) = returned {
            // Boxed, so that the futures of all other requests stay small.
            verdict = match Box::pin(redirect::follow(verdict, *request, ids.clone(), &route)).await
            {
                Ok(verdict) => verdict,
                Err(problem) => return refused(&problem),
            };
        }
        if let (Verdict::Refused(Refusal::KeyReused(_, Some(part))), Some(access)) =
            (&verdict, &access)
        {
            access.set_difference(*part);
        }
        if let Some(candidate) = candidate {
            candidate.offer(&verdict, settings);
        }
        if let Verdict::Refused(refusal) = &mut verdict
            && is_marked
            && let Some(receipts) = &settings.receipts
        {
            if !receipts.holds() {
                *refusal = refusal.settled_by_retry(settings.probe.is_some());
            } else if settings.resend_limits.is_none() {
                *refusal = refusal.settled_by_retry(true);
            }
        }
        let about = (&request_id, is_keyless, ids.is_client_key());
        let mut response = answer::answer(verdict, settings, about, echoed, room);
        cookies::restrict(response.headers_mut(), ids.previous.as_ref(), &route);
        Handled::Answered(response)
    }
}

// === impl ResponseFuture ===

impl<F, B> ResponseFuture<F, B> {
    pub(crate) fn with_error_page(self) -> Self {
        Self { kind: Kind::ForBrowser(Box::new(self)) }
    }
}

impl<F, B, E> Future for ResponseFuture<F, B>
where
    F: Future<Output = Result<Response<B>, E>>,
{
    type Output = Result<Response<ResponseBody<B>>, E>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        match &mut self.kind {
            Kind::Through(future, permit) => {
                let mut response = ready!(future.as_mut().poll(cx))?.map(ResponseBody::live);
                response.extensions_mut().insert(Outcome::Passed);
                if let Some(permit) = permit.take() {
                    response.extensions_mut().insert(Arc::new(permit));
                }
                Poll::Ready(Ok(response))
            }
            Kind::Keyed(future) => match ready!(future.as_mut().poll(cx)) {
                Handled::Answered(response) => Poll::Ready(Ok(response)),
                Handled::Passed(future, permit) => {
                    self.kind = Kind::Through(future, Some(permit));
                    self.poll(cx)
                }
            },
            Kind::ForBrowser(future) => Pin::new(&mut **future).poll(cx).map_ok(page::of_error),
            Kind::Refused(future) => future.as_mut().poll(cx).map(Ok),
        }
    }
}

impl<F, B> std::fmt::Debug for ResponseFuture<F, B> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ResponseFuture")
    }
}
