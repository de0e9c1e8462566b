//! Tells which route a request would take, without a running gateway.

use http::{Method, Request, header};
use oncegate_core::domain::Code;

use super::{Config, Route, bypass::identity_changes};
use crate::gateway::Router;

/// The gateway's router, over the routes of a file.
pub(crate) struct Finder<'a> {
    routes: &'a [Route],
    router: Router,
}

/// Why no route takes a request.
pub(crate) struct Refused {
    /// `None` if it is not a valid request.
    pub(crate) code: Option<Code>,
    text: String,
}

// === impl Config ===

impl Config {
    pub(crate) fn finder(&self) -> Finder<'_> {
        let conditions = self.routes.iter().map(|route| (&route.matching, route.keyed_methods()));
        Finder { routes: &self.routes, router: Router::new(conditions) }
    }
}

// === impl Finder ===

impl Finder<'_> {
    /// The index of the route that takes a request with a key. No route names the empty host.
    ///
    /// # Errors
    ///
    /// The gateway refuses the request, with this code and explanation.
    pub(crate) fn find(&self, method: &Method, host: &str, path: &str) -> Result<usize, String> {
        self.select(method, host, path).map_err(|refused| refused.text)
    }

    /// Like [`find`](Self::find), for callers that act on the code.
    pub(crate) fn select(&self, method: &Method, host: &str, path: &str) -> Result<usize, Refused> {
        let request =
            Request::builder().method(method).uri(path).header(header::HOST, host.as_bytes());
        let request =
            request.body(()).map_err(|error| Refused { code: None, text: error.to_string() })?;
        let could_guard = |route: usize| {
            let mut keyed = self.routes[route].keyed_methods().iter();
            keyed.any(|keyed| keyed.as_str().eq_ignore_ascii_case(method.as_str()))
        };
        let guards_like = |own: usize, other: usize| {
            let (own, other) = (&self.routes[own], &self.routes[other]);
            let both = own.idempotency.as_ref().zip(other.idempotency.as_ref());
            own.is_keyed(method)
                && both.is_some_and(|(own, other)| identity_changes(own, other).is_empty())
        };
        let selected = self.router.select(&request, could_guard, guards_like, |_| true);
        selected.map_err(|problem| Refused {
            code: Some(problem.code),
            text: format!("{}: {}", problem.code.as_str(), problem.detail),
        })
    }
}
