//! Finds the route of an unknown key, also after routes were renamed.

use std::{collections::HashMap, sync::Arc};

use http::HeaderMap;
use oncegate_core::domain::Secret;
use oncegate_ledger::Entry;
use oncegate_tower::{
    idempotency::Protection,
    routing::{Matcher, path},
};

use super::{pace::Pace, route::ProbedRoute};
use crate::gateway::proxy::Upstream;

/// The protected routes, in the order in which requests try them.
#[derive(Default)]
pub(super) struct Routes {
    all: Vec<Route>,
    /// By the name of the upstream.
    paces: HashMap<String, Arc<Pace>>,
}

struct Route {
    name: Arc<str>,
    /// `None` if the route can only be found by its name.
    matching: Option<Matcher>,
    probed: Option<Arc<ProbedRoute>>,
}

// === impl Routes ===

impl Routes {
    /// The routes after a reload. Each upstream keeps its pace, because it may have asked for a pause.
    /// It gets the lowest rate of its probes.
    pub(super) fn replaced_by<'a>(
        &self,
        routes: impl IntoIterator<Item = (Option<&'a Matcher>, &'a Protection, &'a Arc<Upstream>)>,
    ) -> Self {
        let mut next = Self::default();
        let mut rates = HashMap::new();
        for (matching, settings, upstream) in routes {
            let pace = next.paces.entry(upstream.name().to_owned()).or_insert_with_key(|name| {
                self.paces.get(name).cloned().unwrap_or_else(|| Arc::new(Pace::new()))
            });
            if settings.probe.is_some() {
                let rate = rates.entry(upstream.name()).or_insert(u32::MAX);
                *rate = settings.probe_options.rate.min(*rate);
            }
            next.all.push(Route {
                name: Arc::clone(&settings.route),
                matching: matching.cloned(),
                probed: ProbedRoute::new(settings, upstream, pace).map(Arc::new),
            });
        }
        for (upstream, rate) in rates {
            next.paces[upstream].set_rate(rate);
        }
        next
    }

    pub(super) fn has_probe(&self) -> bool {
        self.all.iter().any(|route| route.probed.is_some())
    }

    /// The route that asks about a key. `None` if it has no probe, or if several routes are possible:
    /// the wrong API would not find the payment, and an operator might then release the key.
    pub(super) fn of(
        &self,
        entry: &Entry,
        caller: Option<&HeaderMap>,
        secret: Option<&Secret>,
    ) -> Option<Arc<ProbedRoute>> {
        let request = entry.request.as_ref()?;
        let (method, path) = (request.method.parse().ok()?, path::decoded(&request.path));
        let takes = |route: &Route| {
            route.matching.as_ref().is_some_and(|it| it.matches_on_any_host(&method, &path))
        };
        let named = self.all.iter().find(|route| route.name == entry.origin.route);
        if named.is_some_and(takes) || !self.all.iter().any(takes) {
            return named?.probed.clone();
        }
        // Records have no host, so the first route of each host is possible.
        let mut possible: Vec<&Route> = Vec::new();
        for route in self.all.iter().filter(|route| takes(route)) {
            if possible.iter().all(|first| first.host().is_some() && first.host() != route.host()) {
                possible.push(route);
            }
        }
        let owns = |route: &Route| route.probed.as_ref()?.owns(entry, caller, secret);
        if let Some(owner) = possible.iter().find(|route| owns(route) == Some(true)) {
            return owner.probed.clone();
        }
        match possible[..] {
            [only] if owns(only).is_none() => only.probed.clone(),
            _ => None,
        }
    }
}

// === impl Route ===

impl Route {
    fn host(&self) -> Option<&str> {
        self.matching.as_ref()?.host.as_deref()
    }
}
