//! Selects the route of a request, and refuses requests that the upstream could take for others.

use std::ptr;

use http::{Method, Request, Version, header};

use super::{
    RequestId, Route,
    lenient::{LenientPath, is_plain},
    path,
    problem::{KnownOutcome, Problem},
    route::{Target, is_valid_host},
};
use crate::{domain::Code, telemetry::Bypass};

/// The routes of a gateway. The first one that matches a request takes it.
#[derive(Debug)]
pub(super) struct Routes {
    all: Vec<Route>,
    /// The prefix of each route.
    prefixes: Vec<LenientPath>,
    /// Whether every server reads the prefixes of all keyed routes in the same way.
    has_plain_prefixes: bool,
}

// === impl Routes ===

impl Routes {
    pub(super) fn new(routes: Vec<Route>) -> Self {
        let prefix = |route: &Route| LenientPath::read(&route.matching.path_prefix);
        let mut keyed = routes.iter().filter(|route| route.keyed.is_some());
        let has_plain_prefixes = keyed.all(|route| is_plain(&route.matching.path_prefix));
        Self { prefixes: routes.iter().map(prefix).collect(), has_plain_prefixes, all: routes }
    }

    /// The route that takes the request.
    ///
    /// # Errors
    ///
    /// No route matches, or the upstream could read the request as one that is keyed.
    pub(super) fn select<B>(&self, request: &Request<B>) -> Result<&Route, Problem> {
        check_host(request)?;
        if request.method() == Method::CONNECT {
            return Err(refusal("CONNECT is not supported."));
        }
        let target = Target::of(request);
        if let Some(found) = path::ambiguity(&target.path) {
            let is_keyed =
                |route: &Route| route.keyed.is_some() && route.matching.matches_host(&target);
            if self.all.iter().any(is_keyed) {
                return Err(refusal(match found {
                    "a dot segment" => "The path has a dot segment.",
                    "an empty segment" => "The path has an empty segment.",
                    _ => "The path has an escaped slash.",
                }));
            }
        }
        let Some(index) = self.first(&target) else {
            let detail = "No route matches host, path and method.";
            return Err(Problem::new(Code::NoRoute, KnownOutcome::NotSent, detail));
        };
        if self.evades_key(index, request, &target) {
            return Err(refusal(
                "Some servers take this request for one that needs an idempotency key. Write its \
                 method and path as the API documents them.",
            ));
        }
        Ok(&self.all[index])
    }

    fn first(&self, target: &Target<'_>) -> Option<usize> {
        self.all.iter().position(|route| route.matching.matches(target))
    }

    /// Whether a lenient server could take the request for one that is keyed, although the route at
    /// `selected` doesn't key it in the same way.
    fn evades_key<B>(&self, selected: usize, request: &Request<B>, target: &Target<'_>) -> bool {
        let (method, path) = (request.method().as_str(), request.uri().path());
        let is_upper = !method.bytes().any(|byte| byte.is_ascii_lowercase());
        if is_upper && self.has_plain_prefixes && is_plain(path) {
            return false;
        }
        let own = self.all[selected].keyed.as_ref().filter(|keyed| keyed.guards(request));
        let mut lenient = None;
        self.all.iter().zip(&self.prefixes).enumerate().any(|(index, (route, prefix))| {
            let Some(keyed) = route.keyed.as_ref().filter(|keyed| keyed.could_guard(request))
            else {
                return false;
            };
            if !route.matching.matches_host(target) {
                return false;
            }
            let path = lenient.get_or_insert_with(|| LenientPath::read(path));
            // The file puts the selected route before later ones on purpose.
            let is_evaded = index <= selected
                && path.is_below(prefix)
                && !own.is_some_and(|own| own.shares_keys(keyed));
            path.is_ambiguous || is_evaded
        })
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
        let keyed = bypassed.keyed.iter().map(|&index| &self.all[index]).find(|keyed| {
            // No route names the empty host, so it is routed like any host that no route names.
            let host = keyed.matching.host.as_deref().unwrap_or_default();
            let first = self.first(&target.under(host)).map(|index| &self.all[index]);
            first.is_some_and(|first| ptr::eq(first, *keyed))
                && keyed.keyed.as_ref().is_some_and(|keyed| keyed.guards(request))
        });
        if let Some(keyed) = keyed {
            bypassed.metrics.record(&Bypass {
                route: &route.names.route,
                keyed_route: &keyed.names.route,
                host: target.host,
                request_id: request_id.as_str(),
            });
        }
    }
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

fn refusal(detail: &'static str) -> Problem {
    Problem::new(Code::BadRequest, KnownOutcome::NotSent, detail)
}

#[cfg(test)]
mod tests;
