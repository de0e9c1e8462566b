//! Tells which route a request would take, without a running gateway.

use http::{Method, Request, header};
use oncegate_core::domain::Code;
use oncegate_tower::idempotency::Protection;

use super::{Config, Route, bypass::identity_changes};
use crate::gateway::Router;

/// The gateway's router, over the routes of a file.
pub(crate) struct Finder<'a> {
    /// The protection of each route.
    rules: Vec<Option<&'a Protection>>,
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
        self.finder_with(|route| route.idempotency.as_ref())
    }

    /// The router that the file would have if each watched route protected.
    pub(crate) fn finder_after_switch(&self) -> Finder<'_> {
        self.finder_with(|route| route.idempotency.as_ref().or(route.watched.as_ref()))
    }

    fn finder_with(&self, rules_of: fn(&Route) -> Option<&Protection>) -> Finder<'_> {
        let rules: Vec<_> = self.routes.iter().map(rules_of).collect();
        let conditions = self.routes.iter().zip(&rules);
        let conditions = conditions.map(|(route, rules)| (&route.matching, keyed_methods(*rules)));
        Finder { router: Router::new(conditions), rules }
    }
}

fn keyed_methods(rules: Option<&Protection>) -> &[Method] {
    rules.map_or(&[], |rules| &rules.methods)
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
            let mut keyed = keyed_methods(self.rules[route]).iter();
            keyed.any(|keyed| keyed.as_str().eq_ignore_ascii_case(method.as_str()))
        };
        let guards_like = |own: usize, other: usize| {
            self.rules[own].zip(self.rules[other]).is_some_and(|(own, other)| {
                own.methods.contains(method) && identity_changes(own, other).is_empty()
            })
        };
        let selected = self.router.select(&request, could_guard, guards_like, |_| true);
        selected.map_err(|problem| Refused {
            code: Some(problem.code),
            text: format!("{}: {}", problem.code.as_str(), problem.detail),
        })
    }
}
