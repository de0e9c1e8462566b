//! Asks shadow mode before a reload protects a watched route for the first time.
//!
//! A switch can't be undone while the route has keys. So a reload is refused if good requests would then fail. A start
//! never is, because the refused file stays on disk, and a gateway that can't start blocks all payments.

use std::{collections::HashMap, sync::Arc, time::Duration};

use oncegate_core::domain::Clock;
use oncegate_ledger::{KeyRules, Operator};
use oncegate_tower::{counts::Observations, key_rules::shared::SharedRules, routing::Disputes};
use parking_lot::Mutex;
use tokio::time::timeout;

use super::{obstacles, reload::Running};
use crate::{
    admin::{
        Unready,
        types::{ByRoute, Obstacles},
        verdict::{not_ready, unproven_cure},
    },
    config::{Config, Route, Setup},
};

/// How long each read of the ledger may take. The gateway obeys no signal during a reload.
const PATIENCE: Duration = Duration::from_secs(3);

const WAY_OUT: &str = "Cure these requests, or switch anyway with `oncegate reload --accept`. Otherwise write \
    `mode: watch` again, because the next start would switch with this file.";

const UNREAD: &str =
    "shadow mode was not asked about this switch, because its counts can't be read";

const UNTRIED: &str =
    "shadow mode has watched other settings, so check now that its clients still succeed";

/// What shadow mode has said about a reload that goes on.
#[derive(Default)]
pub(super) struct Switch {
    obstacles: ByRoute<Obstacles>,
    /// The routes that have stricter or other settings than shadow mode has tried.
    untried: Vec<String>,
    is_unread: bool,
}

/// Logs what shadow mode has lately seen on the routes that a started gateway protects.
pub(super) async fn log_obstacles(config: Arc<Setup>, operator: Arc<dyn Operator>) {
    if config.routes.iter().all(|route| route.idempotency.is_none()) {
        return;
    }
    let Ok(recent) = operator.watched(2).await else { return };
    for (route, obstacles) in protected_by(&config, &obstacles::seen_in(&recent)) {
        log_rows(&route, &obstacles);
    }
}

/// The obstacles of the routes that the file protects.
fn protected_by(config: &Config, seen: &ByRoute<Observations>) -> ByRoute<Obstacles> {
    if seen.values().all(|route| route.obstacles.is_empty()) {
        return ByRoute::new();
    }
    let mut found = obstacles::under(config, seen);
    for route in config.routes.iter().filter(|route| route.watched.is_some()) {
        found.remove(&route.name);
    }
    found
}

fn log_rows(route: &str, obstacles: &Obstacles) {
    for row in &obstacles.fix_first {
        tracing::warn!(
            route,
            method = row.method,
            path = row.path,
            reason = row.reason,
            count = row.count,
            last_seen_at = row.last_seen_at,
            "this route may now refuse requests that the API accepted in shadow mode"
        );
    }
}

// === impl Running ===

impl Running {
    /// Returns what the operator must know once `new` is in effect, or the reasons to refuse it.
    pub(super) async fn ask_shadow_mode(
        &self,
        new: &Setup,
        unready: Unready,
    ) -> Result<Switch, Vec<String>> {
        let routes = &self.config.routes;
        let may_switch = routes.iter().any(|route| route.watched.is_some())
            && new.routes.iter().any(|route| route.idempotency.is_some())
            && !self.config.key_rule_set().suffices_for(&new.key_rule_set());
        if !may_switch {
            return Ok(Switch::default());
        }
        if let Some(tally) = &self.shared.tally {
            tally.flush().await;
        }
        let Ok(Ok(recent)) = timeout(PATIENCE, self.operator.watched(2)).await else {
            return Ok(Switch { is_unread: true, ..Switch::default() });
        };
        let mut seen = obstacles::seen_in(&recent);
        obstacles::retain(&mut seen, &self.config, |[watcher, taker]| {
            let is_protected = taker.is_some_and(|at| routes[at].idempotency.is_some());
            !is_protected && watcher.into_iter().chain(taker).any(|at| routes[at].watched.is_some())
        });
        let untried = self.untried(new, &seen);
        if protected_by(new, &seen).is_empty() {
            return Ok(Switch { untried, ..Switch::default() });
        }
        // Once another gateway has switched, this one refuses the route's payments until it follows.
        let disputes = self.newest_disputes().await;
        let is_disputed = |at: usize| !disputes.of_route(at).is_empty();
        obstacles::retain(&mut seen, &self.config, |places| {
            !places.into_iter().flatten().any(is_disputed)
        });
        let obstacles = protected_by(new, &seen);
        let unready_routes = obstacles.iter().filter(|(_, it)| !it.fix_first.is_empty());
        let mut reasons: Vec<_> =
            unready_routes.map(|(route, it)| not_ready(route, it).in_full() + "\n").collect();
        if reasons.is_empty() || unready == Unready::Accept {
            return Ok(Switch { obstacles, untried, is_unread: false });
        }
        reasons.push(WAY_OUT.to_owned());
        Err(reasons)
    }

    /// The watched routes that `new` protects with settings that none of their good requests is known to meet.
    fn untried(&self, new: &Config, seen: &ByRoute<Observations>) -> Vec<String> {
        let watched: HashMap<_, _> = self
            .config
            .routes
            .iter()
            .filter_map(|it| Some((&it.name, (it, it.watched.as_ref()?))))
            .collect();
        let is_untried = |route: &&Route| {
            let both = route.idempotency.as_ref().zip(watched.get(&route.name));
            both.zip(seen.get(&route.name)).is_some_and(|((rules, (old, old_rules)), seen)| {
                !seen.good.is_empty() && obstacles::good_requests(rules, seen) == 0
                    || rules.max_request_body < old_rules.max_request_body
                    || !old.matching.covers(&route.matching)
            })
        };
        new.routes.iter().filter(is_untried).map(|route| route.name.clone()).collect()
    }

    /// The requests of the running routes that the ledger's key rules protect. The gateway's own list can be a second
    /// old, and a script reloads the next gateway sooner.
    async fn newest_disputes(&self) -> Disputes {
        let backend = self.config.plan().backend();
        let stored = Mutex::new(None);
        if backend.is_shared() {
            let read = |text: &[u8]| {
                *stored.lock() = Some(text.to_vec());
                None
            };
            drop(timeout(PATIENCE, backend.amend_rules(&read)).await);
        }
        let Some(stored) = stored.into_inner() else { return self.disputes.clone() };
        let rules = SharedRules::of(self.config.key_rule_set());
        rules.follow(&stored, Clock::system().wall());
        rules.disputes()
    }
}

// === impl Switch ===

impl Switch {
    /// Logs what the switch has done, and returns the warnings for the operator.
    pub(super) fn report(self) -> Vec<String> {
        let mut warnings = Vec::new();
        if self.is_unread {
            tracing::warn!("{UNREAD}");
            warnings.push(UNREAD.to_owned());
        }
        for route in &self.untried {
            tracing::warn!(route, "{UNTRIED}");
            warnings.push(format!("route `{route}`: {UNTRIED}"));
        }
        for (route, obstacles) in &self.obstacles {
            log_rows(route, obstacles);
            if !obstacles.fix_first.is_empty() {
                warnings.push(format!("route `{route}` was not ready, so it may now refuse requests that the API would accept"));
            }
            warnings
                .extend(unproven_cure(obstacles).map(|text| format!("route `{route}`: {text}")));
        }
        warnings
    }
}
