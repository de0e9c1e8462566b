//! Selects the route of a request, and refuses requests that the upstream could take for others.

mod overrides;
mod router;
mod shadow;
mod slashes;
mod spellings;

use std::{net::IpAddr, sync::Arc};

use http::{HeaderName, Method, Request, Version, header};
use oncegate_core::{
    domain::{Code, spelling::is_same_variable},
    telemetry::Bypass,
};
use oncegate_tower::{
    idempotency::Attempts,
    message::{RequestId, problem::Problem},
    routing::{Target, is_valid_host, path},
};

pub(crate) use self::router::Router;
use self::{router::refusal, shadow::ShadowRouter};
use super::{
    Route,
    watch::{Logged, Misread},
};

/// The routes of a gateway. The first one that matches a request takes it.
#[derive(Debug)]
pub(super) struct Routes {
    all: Vec<Route>,
    router: Router,
    shadow: Option<ShadowRouter>,
}

// === impl Routes ===

impl Routes {
    pub(super) fn new(routes: Vec<Route>) -> Self {
        let conditions = routes.iter().map(|route| {
            (&route.matching, route.keyed.as_ref().map_or(&[][..], |keyed| keyed.methods()))
        });
        Self { router: Router::new(conditions), shadow: ShadowRouter::new(&routes), all: routes }
    }

    /// The route that takes the request.
    ///
    /// # Errors
    ///
    /// No route matches, or the upstream could read the request as one that is keyed.
    pub(super) fn select<B>(&self, request: &Request<B>) -> Result<&Route, Problem> {
        check_host(request)?;
        let route = self.select_as_written(request)?;
        let layer = route.keyed.as_ref();
        if layer.is_some_and(|layer| layer.guards(request) && !layer.may_pass(request)) {
            return Ok(route);
        }
        for method in overrides::among(self.router.keyed_methods(), request) {
            let other = overrides::applied(method, request);
            let evades_key = match self.select_as_written(&other) {
                Ok(meant) => meant.keyed.as_ref().is_some_and(|meant| {
                    meant.guards(&other)
                        && !layer.is_some_and(|own| own.guards(request) && own.shares_keys(meant))
                }),
                Err(problem) => problem.code != Code::NoRoute,
            };
            if evades_key {
                return Err(refusal(
                    "The request overrides its method with one that needs an idempotency key. Send \
                     it with that method.",
                ));
            }
        }
        Ok(route)
    }

    fn select_as_written<B>(&self, request: &Request<B>) -> Result<&Route, Problem> {
        let keyed = |index: usize| self.all[index].keyed.as_ref();
        let could_guard = |index| keyed(index).is_some_and(|keyed| keyed.could_guard(request));
        let guards_like = |own, other| {
            let both = keyed(own).zip(keyed(other));
            both.is_some_and(|(own, other)| own.guards(request) && own.shares_keys(other))
        };
        let may_have_key = |index: usize| {
            could_guard(index)
                || self.all[index].key_header().is_some_and(|it| has_header(request, it))
        };
        let index = self.router.select(request, could_guard, guards_like, may_have_key)?;
        Ok(&self.all[index])
    }

    /// The first route that matches, even if [`select`](Self::select) refuses the request.
    pub(super) fn matching<B>(&self, request: &Request<B>) -> Option<&Route> {
        self.router.first(&Target::of(request)).map(|index| &self.all[index])
    }

    /// The protected route that a request may have meant, which got `problem` in place of a route.
    pub(super) fn meant<B>(&self, request: &Request<B>, problem: &Problem) -> Option<&Route> {
        let index = if problem.code == Code::NoRoute {
            self.router.meant(request)
        } else {
            self.router.cause_of_refusal(request)
        };
        index.map(|index| &self.all[index])
    }

    /// Where a request counts as a success or a failure. One that is refused before it has a route counts
    /// for the route whose path it has, in any spelling.
    pub(super) fn attempts<B>(
        &self,
        route: Option<&Route>,
        request: &Request<B>,
    ) -> Option<Arc<Attempts>> {
        let of = |route: &Route| {
            route.attempts.as_ref().filter(|it| it.includes(request.method())).cloned()
        };
        let spelled = || of(&self.all[self.router.meant(request)?]);
        route.map_or_else(|| self.matching(request).and_then(of).or_else(spelled), of)
    }

    /// The route that would take the request if it were a POST.
    pub(super) fn matching_post<B>(&self, request: &Request<B>) -> Option<&Route> {
        let target = Target { method: &Method::POST, ..Target::of(request) };
        self.router.first(&target).map(|index| &self.all[index])
    }

    /// Counts a forwarded request if the protection of a watched route would refuse its path.
    pub(super) fn count_if_refused<B>(
        &self,
        request: &Request<B>,
        id: &RequestId,
        client: impl FnOnce() -> Option<IpAddr>,
    ) -> Option<Box<Misread>> {
        let shadow = self.shadow.as_ref()?;
        let watched = self.all[shadow.refusing(&self.all, request)?].watched.as_ref()?;
        watched.would_refuse("path", &Logged::of(watched, request, id, client()));
        let is_refused = |path: &str| shadow.refuses_path(&self.all, request, path);
        Some(Box::new(Misread::of(watched, request, is_refused)))
    }

    /// Counts and logs a request if a keyed route would protect it under another host.
    pub(super) fn report_bypass<B>(
        &self,
        route: &Route,
        request: &Request<B>,
        request_id: &RequestId,
    ) {
        let Some(bypassed) = &route.bypassed else { return };
        let target = Target::of(request);
        let keyed = bypassed.keyed.iter().find(|&&index| {
            let keyed = &self.all[index];
            // No route names the empty host, so it is routed like any host that no route names.
            let host = keyed.matching.host.as_deref().unwrap_or_default();
            keyed.keyed.as_ref().is_some_and(|keyed| keyed.guards(request))
                && self.router.first(&target.under(host)) == Some(index)
        });
        if let Some(keyed) = keyed.map(|&index| &self.all[index]) {
            bypassed.metrics.record(&Bypass {
                route: &route.names.route,
                keyed_route: &keyed.names.route,
                host: target.host,
                request_id: request_id.as_str(),
            });
        }
    }
}

/// Refuses a request that other gateways protect, in any reading of its slashes.
pub(super) fn check_disputes<B>(route: &Route, request: &Request<B>) -> Result<(), Problem> {
    let is_bypassed = || route.keyed.as_ref().is_some_and(|it| it.bypasses(request.method()));
    if route.disputes.is_empty() || is_bypassed() {
        return Ok(());
    }
    let path = path::decoded(request.uri().path());
    if path::ambiguity(&path).is_some() {
        for reading in slashes::readings(&path) {
            route.disputes.check(&with_path(request, &reading))?;
        }
    }
    route.disputes.check(request)
}

/// The head of a request, with another path and no query.
fn with_path<B>(request: &Request<B>, path: &str) -> Request<()> {
    let mut other = overrides::applied(request.method(), request);
    let mut target = request.uri().clone().into_parts();
    target.path_and_query = path.parse().ok();
    *other.uri_mut() = target.try_into().unwrap_or_default();
    other
}

/// Whether the request has this header in any spelling, like `Idempotency_Key`.
fn has_header<B>(request: &Request<B>, name: &HeaderName) -> bool {
    request.headers().keys().any(|own| is_same_variable(own.as_str(), name.as_str()))
}

/// Refuses a request whose host is unclear.
fn check_host<B>(request: &Request<B>) -> Result<(), Problem> {
    let mut hosts = request.headers().get_all(header::HOST).iter();
    match (hosts.next(), hosts.next()) {
        (_, Some(_)) => Err(refusal("The request has more than one Host line.")),
        (Some(host), None) if !is_valid_host(host.as_bytes()) => {
            Err(refusal("The Host line names no host."))
        }
        // RFC 9112 section 3.2. In HTTP/2, `:authority` has become one.
        (None, None) if request.version() >= Version::HTTP_11 => {
            Err(refusal("The request has no Host line."))
        }
        (Some(_) | None, None) => Ok(()),
    }
}

#[cfg(test)]
mod tests;
