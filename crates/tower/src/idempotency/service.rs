//! The tower service of the layer. It hands each request that it guards to the [path](super::path).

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
use oncegate_core::{BoxError, boxed, telemetry::Outcome};
use tower::Service;

use super::{
    Mode,
    identify::{KeyKind, misspelled},
    keyed_route::KeyedRoute,
    path::{Handled, keyed},
    respond,
};
use crate::{
    arbiter::Share,
    message::{
        RequestId, ResponseBody, headers, page,
        problem::{Problem, refuse},
    },
    routing::Disputes,
};

/// Runs each keyed request once and passes all others through unchanged.
#[derive(Clone, Debug)]
pub struct Protect<S> {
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

// === impl Protect ===

impl<S> Protect<S> {
    /// The wrapped service.
    #[doc(hidden)]
    pub fn get_mut(&mut self) -> &mut S {
        &mut self.inner
    }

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

    /// Takes a request that it [guards](Self::guards) along the [path](super::path). `service` takes the
    /// place of the wrapped one, and must be ready. The caller must have [checked the spelling](Self::check_spelling)
    /// of the key, and removed a forged receipt. Prefer [`Service::call`], which does both.
    #[doc(hidden)]
    pub fn protect<T, ReqBody, ResBody>(
        &self,
        service: T,
        request: Request<ReqBody>,
        id: RequestId,
    ) -> Keyed<T::Future, ResBody>
    where
        T: Service<Request<ReqBody>, Response = Response<ResBody>> + Send + 'static,
        T::Error: Into<BoxError> + Send,
        T::Future: Send,
        ReqBody: Body<Data = Bytes> + From<Bytes> + Send + 'static,
        ResBody: Body<Data = Bytes, Error: Into<BoxError>> + Send + Unpin + 'static,
    {
        let (parts, body) = request.into_parts();
        // In a box, because each step would copy the head.
        let request = (Box::new(parts), body);
        boxed(|| keyed(service, request, id, Arc::clone(&self.route)))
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
        let problem = misspelled(request.headers(), settings).map(Problem::from);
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

impl<S, ReqBody, ResBody> Service<Request<ReqBody>> for Protect<S>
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
        if self.route.recovery.receipts().is_some() {
            headers::strip_receipt(request.headers_mut());
        }
        let kind = if let Err(problem) = self.check_spelling(&mut request) {
            let (kind, id) = (KeyKind::of_route(settings), RequestId::of(request.extensions()));
            let (response, _) = respond::refuse(problem, kind, &id, &self.route);
            Kind::Refused(Box::pin(std::future::ready(*response)))
        } else if self.guards(&request) {
            // `poll_ready` made only this very service ready, not its clones. So the future takes it, and a
            // clone takes its place.
            let clone = self.inner.clone();
            let ready = std::mem::replace(&mut self.inner, clone);
            let id = RequestId::of(request.extensions());
            Kind::Keyed(self.protect(ready, request, id))
        } else {
            Kind::Through(Box::pin(self.inner.call(request)), None)
        };
        ResponseFuture { kind }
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
                Handled::Answered((mut response, outcome)) => {
                    response.extensions_mut().insert(outcome);
                    Poll::Ready(Ok(*response))
                }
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
