//! Copies the route of a recipe for further paths.

use std::ops::Range;

use oncegate_core::settings::{Environment, cite};
use oncegate_tower::routing::Matcher;

use super::{
    names::free,
    namespaces::differ_only_in_version,
    text::{OTHERS, RouteRecipe},
};
use crate::config::render_errors;

/// The routes of several paths, in the order in which they match.
#[derive(Default)]
pub(crate) struct Routes {
    routes: Vec<Route>,
    /// One of them takes all requests, so none is left to be only forwarded.
    takes_all: bool,
}

struct Route {
    name: String,
    namespace: String,
    matching: Matcher,
    text: String,
}

// === impl Routes ===

impl Routes {
    /// Adds the first route of the `recipe`, or returns what is wrong.
    pub(crate) fn add(
        &mut self,
        mut recipe: RouteRecipe,
        environment: &dyn Environment,
    ) -> Result<(), String> {
        let setup = recipe.load(environment).map_err(|errors| render_errors(&errors))?;
        let route = &setup.routes[0];
        let name = free(&route.name, '-', |name| self.routes.iter().any(|it| it.name == name));
        let matching = route.matching.clone();
        let twin = self.routes.iter().find(|it| differ_only_in_version(&it.matching, &matching));
        let namespace = twin.map_or(&name, |it| &it.namespace).clone();
        recipe.set("name", &name);
        recipe.set("namespace", &namespace);
        // A route for some paths of another must come first, or it would get no request.
        let wider = self.routes.iter().position(|it| it.matching.covers(&matching));
        if self
            .routes
            .iter()
            .any(|it| it.matching.covers(&matching) && matching.covers(&it.matching))
        {
            let path = matching.paths.first().map_or_default(|it| cite(it.text()));
            return Err(format!("{path} has the same requests as an earlier path; leave it out"));
        }
        let text = recipe.text[recipe.first_route()].to_owned();
        self.routes
            .insert(wider.unwrap_or(self.routes.len()), Route { name, namespace, matching, text });
        self.takes_all |= setup.routes.len() == 1;
        Ok(())
    }

    pub(crate) fn has_one_namespace(&self) -> bool {
        self.routes.array_windows().all(|[one, next]| one.namespace == next.namespace)
    }
}

// === impl RouteRecipe ===

impl RouteRecipe {
    /// The same recipe for another path, with the same methods.
    pub(crate) fn with_path(&self, path: &str) -> Self {
        let mut recipe = self.clone();
        recipe.set_path(path, self.matches_whole_path, &self.methods);
        recipe
    }

    /// Puts these `routes` in the place of the first.
    pub(crate) fn set_routes(&mut self, routes: &Routes) {
        let text: String = routes.routes.iter().map(|route| &*route.text).collect();
        self.text.replace_range(self.first_route(), &text);
        if routes.takes_all {
            self.remove_others();
        }
    }

    /// The lines of the only protected route, with its comments.
    fn first_route(&self) -> Range<usize> {
        let (_, routes) = self.text.split_once("\nroutes:\n").unwrap_or_default();
        let start = self.text.len() - routes.len();
        let before_others = routes.split_once(OTHERS).map_or(routes, |(before, _)| before);
        let lines = before_others.split_inclusive('\n').take_while(|line| line.starts_with("  "));
        start..start + lines.map(str::len).sum::<usize>()
    }
}
