//! Describes a route for the operator's API.

use oncegate_tower::idempotency::{Mode, Protection, Recovery, Resend};

use super::modes;
use crate::{
    admin::types,
    config::{Config, Route},
};

/// The settings of a route that protects or watches.
pub(super) fn rules_of(route: &Route) -> Option<&Protection> {
    route.idempotency.as_ref().or(route.watched.as_ref())
}

pub(super) fn summary(config: &Config, route: &Route) -> types::Route {
    let timeout = config.upstreams[route.upstream].request_timeout;
    let seconds = timeout.as_secs() + u64::from(timeout.subsec_nanos() > 0);
    types::Route { request_timeout_seconds: Some(seconds), ..treatment(route) }
}

fn treatment(route: &Route) -> types::Route {
    let name = route.name.clone();
    let Some(rules) = rules_of(route) else { return types::Route { name, ..Default::default() } };
    let scope = rules.scope.parts().iter().map(|part| part.identity.as_str().to_owned()).collect();
    let webhook = rules.webhook().is_some();
    if route.watched.is_some() {
        return types::Route { name, scope, webhook, watched: true, ..Default::default() };
    }
    let recovery = Recovery::of(rules);
    types::Route {
        name,
        protected: rules.mode == Mode::Protect,
        mode: modes::switched_off(rules.mode),
        watched: false,
        webhook,
        scope,
        probe: recovery.has_probe(),
        request_timeout_seconds: None,
        blind_attempts: Some(match recovery.resend {
            Resend::Blindly(attempts) => attempts,
            Resend::Never | Resend::WithKey(_) | Resend::WithReceipt { .. } => 1,
        }),
        circuit_open: rules.is_circuit_open(),
        circuit_open_for_one_caller: rules.is_circuit_open_for_one_caller(),
        suspended: recovery.suspended().into_iter().map(str::to_owned).collect(),
    }
}
