//! Keeps the ledger, the readiness and the metrics in step with the modes of the routes.

use std::{collections::HashMap, sync::Arc};

use oncegate_core::settings::Words;
use oncegate_ledger::KeyRules;
use oncegate_tower::{agreement::Agreement, idempotency::Mode};

use crate::{admin::Readiness, config::Config};

/// The key rules that the ledger has from this gateway. `mode: bypass` leaves them as they were.
pub(super) struct Agreed {
    pub(super) agreement: Agreement,
    pub(super) rules: Option<Arc<dyn KeyRules>>,
}

fn of(config: &Config) -> impl Iterator<Item = (&str, Mode)> {
    config.routes.iter().filter_map(|route| Some((&*route.name, route.idempotency.as_ref()?.mode)))
}

fn has(config: &Config, mode: Mode) -> bool {
    of(config).any(|it| it.1 == mode)
}

pub(super) fn switched_off(config: &Config) -> HashMap<String, &'static str> {
    let off = of(config).filter(|it| it.1 != Mode::Protect);
    off.map(|(route, mode)| (route.to_owned(), mode.word())).collect()
}

pub(super) fn show(old: Option<&Config>, new: &Config, readiness: &Readiness) {
    let ended = old.into_iter().flat_map(of).map(|(route, _)| (route, Mode::Protect));
    for (route, mode) in ended.chain(of(new)).collect::<HashMap<_, _>>() {
        mode.show(route);
    }
    readiness.set_bypassing(has(new, Mode::Bypass));
}
