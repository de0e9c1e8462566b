//! Keeps the ledger, the readiness and the metrics in step with the modes of the routes.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use oncegate_core::domain::{Clock, Timestamp};
use oncegate_ledger::KeyRules;
use oncegate_tower::{idempotency::Mode, key_rules::KeyRuleSet};
use parking_lot::Mutex;

use crate::{
    admin::{
        Readiness,
        types::{SwitchedOff, Unprotected},
    },
    config::Config,
};

/// The key rules that the ledger has from this gateway. `mode: bypass` leaves them as they were.
pub(super) struct Agreed {
    pub(super) set: KeyRuleSet,
    pub(super) rules: Option<Arc<dyn KeyRules>>,
}

/// The times in which this process had a route retired or bypassed. The ledger doesn't know them, and lacks their
/// payments. Clones share them.
#[derive(Clone, Debug, Default)]
pub(super) struct History(Arc<Mutex<Times>>);

#[derive(Debug, Default)]
struct Times {
    /// With the time at which each began.
    running: BTreeMap<(String, SwitchedOff), Timestamp>,
    /// One for each route and mode, from its first beginning to its last end.
    ended: BTreeMap<(String, SwitchedOff), (Timestamp, Timestamp)>,
}

fn of(config: &Config) -> impl Iterator<Item = (&str, Mode)> {
    config.routes.iter().filter_map(|route| Some((&*route.name, route.idempotency.as_ref()?.mode)))
}

fn has(config: &Config, mode: Mode) -> bool {
    of(config).any(|it| it.1 == mode)
}

/// `None` for `mode: protect`.
pub(super) const fn switched_off(mode: Mode) -> Option<SwitchedOff> {
    match mode {
        Mode::Protect => None,
        Mode::Retire => Some(SwitchedOff::Retire),
        Mode::Bypass => Some(SwitchedOff::Bypass),
    }
}

pub(super) fn show(old: Option<&Config>, new: &Config, readiness: &Readiness) {
    let ended = old.into_iter().flat_map(of).map(|(route, _)| (route, Mode::Protect));
    for (route, mode) in ended.chain(of(new)).collect::<HashMap<_, _>>() {
        mode.show(route);
    }
    readiness.set_bypassing(has(new, Mode::Bypass));
}

// === impl History ===

impl History {
    /// Call this with each configuration that takes effect.
    pub(super) fn follow(&self, config: &Config) {
        let (Times { running, ended }, now) = (&mut *self.0.lock(), Clock::system().wall());
        let mut before = std::mem::take(running);
        for (route, mode) in of(config) {
            if let Some(name) = switched_off(mode).map(|mode| (route.to_owned(), mode)) {
                let from = before.remove(&name).unwrap_or(now);
                running.insert(name, from);
            }
        }
        for (name, from) in before {
            ended.entry(name).or_insert((from, now)).1 = now;
        }
    }

    pub(super) fn ended(&self) -> Vec<Unprotected> {
        let times = self.0.lock();
        let ended = times.ended.iter().map(|((route, mode), (from, until))| Unprotected {
            route: route.clone(),
            mode: *mode,
            from: from.to_rfc3339(),
            until: until.to_rfc3339(),
        });
        ended.collect()
    }
}
