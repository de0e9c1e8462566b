//! Finds the requests whose path or method the gateway would refuse if its watched routes were protected.

use http::Request;
use oncegate_core::domain::Code;
use oncegate_tower::idempotency::Protection;

use super::{has_header, overrides, router::Router, with_path};
use crate::gateway::Route;

/// A router for which the watched routes are the keyed ones.
#[derive(Debug)]
pub(super) struct ShadowRouter(Router);

// === impl ShadowRouter ===

impl ShadowRouter {
    /// `None` if no route is watched.
    pub(super) fn new(routes: &[Route]) -> Option<Self> {
        let conditions = routes
            .iter()
            .map(|route| (&route.matching, watched(route).map_or(&[][..], |it| &it.methods)));
        routes.iter().any(|route| route.watched.is_some()).then(|| Self(Router::new(conditions)))
    }

    /// The watched route whose protection would refuse the request.
    pub(super) fn refusing<B>(&self, routes: &[Route], request: &Request<B>) -> Option<usize> {
        match self.guarding(routes, request) {
            Ok(Some(_)) => None,
            Err(cause) => Some(cause),
            Ok(None) => {
                overrides::among(self.0.keyed_methods(), request).iter().find_map(|method| {
                    self.guarding(routes, &overrides::applied(method, request)).unwrap_or_else(Some)
                })
            }
        }
    }

    /// Whether protection would refuse the request for this other path alone.
    pub(super) fn refuses_path<B>(
        &self,
        routes: &[Route],
        request: &Request<B>,
        path: &str,
    ) -> bool {
        self.guarding(routes, &with_path(request, path)).is_err()
    }

    /// The route that would ask for the request's key, or as an error the one that would refuse it.
    fn guarding<B>(&self, routes: &[Route], request: &Request<B>) -> Result<Option<usize>, usize> {
        let method = request.method();
        let rules = |at: usize| watched(&routes[at]).filter(|it| it.expects_key(request.headers()));
        let guards = |at| rules(at).is_some_and(|it| it.methods.contains(method));
        let could_guard = |at| {
            let mut methods = rules(at).into_iter().flat_map(|it| &it.methods);
            methods.any(|own| own.as_str().eq_ignore_ascii_case(method.as_str()))
        };
        let namespace = |at| rules(at).map(|it| &it.namespace);
        let guards_like = |own, other| guards(own) && namespace(own) == namespace(other);
        let may_have_key = |at: usize| {
            could_guard(at)
                || watched(&routes[at]).is_some_and(|it| has_header(request, &it.header))
        };
        match self.0.select(request, could_guard, guards_like, may_have_key) {
            Ok(route) => Ok(guards(route).then_some(route)),
            Err(problem) if problem.code == Code::NoRoute => Ok(None),
            Err(_) => self.0.cause_of_refusal(request).map_or(Ok(None), Err),
        }
    }
}

fn watched(route: &Route) -> Option<&Protection> {
    route.watched.as_ref().map(|watched| &watched.settings)
}
