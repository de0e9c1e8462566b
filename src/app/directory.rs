//! Answers the operator's API about the configuration in effect and running requests.

use std::{sync::Arc, time::Duration};

use oncegate_core::domain::{
    AcceptedKeys, Caller, Clock, IdempotencyKey, KeyId, NotResent, Probed, ReferenceSource,
    References, StoredKey, Timestamp,
};
use oncegate_ledger::{BoxFuture, Counts, Entry, KeyState};
use oncegate_tower::{
    arbiter::{Arbiter, Disposition, Inquired, Replays, Responses},
    counts::{Observations, Tally},
    idempotency::{
        Mode, Protection,
        identify::{IdRules, KeyKind, without_repeats},
    },
};
use tokio::sync::{mpsc, oneshot, watch};

use super::{
    modes, obstacles,
    route_summary::{rules_of, summary},
};
use crate::{
    admin::{
        self, FORWARDED_KEY, KeyName, NameError, ORDER, Reloaded, Unready,
        types::{self, ByRoute, Obstacles, Unprotected},
    },
    config::{Config, Route, Setup},
    gateway::{probe::Prober, refuses_retry, watched_namespace},
};

/// The result of a configuration that was applied, or the reasons why it was refused.
pub(super) type Verdict = Result<Reloaded, Vec<String>>;

/// An operator's request for a reload.
pub(super) struct Reload {
    pub(super) unready: Unready,
    pub(super) reply: oneshot::Sender<Verdict>,
}

type Reloader = mpsc::Sender<Reload>;

/// Always uses the latest configuration.
#[derive(Clone, Debug)]
pub(super) struct Directory {
    config: watch::Receiver<Arc<Setup>>,
    arbiter: Arbiter,
    prober: Prober,
    tally: Tally,
    modes: modes::History,
    reloader: Reloader,
}

/// Computes the id of a key as the gateway does for a request.
pub(crate) fn id_of_key(config: &Config, name: &KeyName) -> Result<KeyId, NameError> {
    let route = config.routes.iter().find(|route| route.name == name.route);
    let route = route.ok_or(NameError::NoRoute)?;
    let rules = route.idempotency.as_ref().ok_or(NameError::NotKeyed)?;
    id_in(&rules.namespace, rules, config, name)
}

fn id_in(
    namespace: &str,
    rules: &Protection,
    config: &Config,
    name: &KeyName,
) -> Result<KeyId, NameError> {
    let key = rules.written_key(&name.key)?;
    let caller = Caller { headers: &name.scope, certificate: Some(&name.certificate) };
    let scope = rules.scope.identify(caller, &name.claims)?;
    Ok(IdRules { namespace, ..rules.current_ids(config.key_secret.as_ref()) }.id(&scope, &key))
}

/// Whether the reference with this name can say what is paid. `route` is `None` if it no longer exists.
fn may_be_order(name: &str, route: Option<&Protection>) -> bool {
    let source = route.and_then(|route| route.references.as_ref()?.source(name));
    !admin::is_listed_apart(name) && source != Some(&ReferenceSource::Scope)
}

// === impl Directory ===

impl Directory {
    pub(super) fn new(
        config: watch::Receiver<Arc<Setup>>,
        arbiter: Arbiter,
        prober: Prober,
        tally: Tally,
        modes: modes::History,
        reloader: Reloader,
    ) -> Self {
        Self { config, arbiter, prober, tally, modes, reloader }
    }

    /// Decrypts with the current secret, or with the previous one.
    fn open(&self, id: &KeyId, stored: &StoredKey) -> Option<Vec<u8>> {
        let config = self.config.borrow();
        let previous = || stored.open(id, config.previous_rules()?.secret.as_deref());
        stored.open(id, config.key_secret.as_ref()).or_else(previous)
    }

    /// The name without the white space around its key, if that is an order and has some.
    fn trimmed_order(&self, name: &KeyName) -> Option<KeyName> {
        let config = self.config.borrow();
        let route = config.routes.iter().find(|route| route.name == name.route)?;
        let key = IdempotencyKey::from_written(name.key.as_bytes(), AcceptedKeys::ANY).ok()?;
        let key = rules_of(route)?.trimmed_order(&key)?.to_header();
        Some(KeyName { key, ..name.clone() })
    }

    /// Reads the settings of the route that has stored a key, if it still has that name.
    fn of_route<T>(&self, entry: &Entry, read: impl FnOnce(&Protection) -> Option<T>) -> Option<T> {
        let config = self.config.borrow();
        let route = config.routes.iter().find(|route| *route.name == *entry.origin.route)?;
        read(route.idempotency.as_ref()?)
    }
}

impl admin::Directory for Directory {
    fn key_id(&self, name: &KeyName) -> Result<KeyId, NameError> {
        let config = self.config.borrow();
        let route = config.routes.iter().find(|route| route.name == name.route);
        match route.and_then(|route| route.watched.as_ref()) {
            Some(rules) => id_in(&watched_namespace(rules), rules, &config, name),
            None => id_of_key(&config, name),
        }
    }

    fn previous_key_id(&self, name: &KeyName) -> Option<KeyId> {
        id_of_key(&self.config.borrow().previous()?, name).ok()
    }

    fn plain_name(&self, name: &KeyName) -> Option<KeyName> {
        let trimmed = self.trimmed_order(name);
        let config = self.config.borrow();
        let route = config.routes.iter().find(|route| route.name == name.route)?;
        match without_repeats(&name.scope, rules_of(route)?) {
            Some(scope) => Some(KeyName { scope, ..trimmed.unwrap_or_else(|| name.clone()) }),
            None => trimmed,
        }
    }

    fn client_key(&self, id: &KeyId, stored: &StoredKey) -> Option<String> {
        self.open(id, stored).map(String::from_utf8_lossy_owned)
    }

    fn references(&self, entry: &Entry) -> Vec<(String, String)> {
        let annex = entry.annex();
        let forwarded = annex.replaced.map(|it| (FORWARDED_KEY.to_owned(), it.uuid.to_string()));
        let bytes = annex.references.as_ref().and_then(|stored| self.open(&entry.key, stored));
        let references = References(bytes.unwrap_or_default());
        let own = references.iter().map(|(name, value)| (name.to_owned(), value.to_owned()));
        forwarded.into_iter().chain(own).collect()
    }

    fn lacks_order_reference(&self, entry: &Entry, references: &[(String, String)]) -> bool {
        let has = |name: &str| references.iter().any(|(own, _)| own == name);
        let has_no_other = |route: Option<&Protection>| {
            references.iter().all(|(name, _)| name == FORWARDED_KEY || !may_be_order(name, route))
        };
        let by_route = |route: &Protection| {
            let names = route.references.iter().flat_map(|it| &it.0).map(|(name, _)| &**name);
            let mut names = names.filter(|name| may_be_order(name, Some(route))).peekable();
            let has_names = names.peek().is_some();
            // Without one that is named `order`, each of them could be the order.
            let lacks_one = names.any(|name| !has(name));
            Some(match KeyKind::of_entry(entry, route) {
                KeyKind::Order => false,
                KeyKind::Client | KeyKind::Content if !has_names => has_no_other(Some(route)),
                KeyKind::Event | KeyKind::Client | KeyKind::Content => lacks_one,
            })
        };
        !has(ORDER) && self.of_route(entry, by_route).unwrap_or_else(|| has_no_other(None))
    }

    fn expects_order(&self, entry: &Entry) -> bool {
        self.of_route(entry, |route| route.references.as_ref()?.source(ORDER).map(drop)).is_some()
    }

    fn has_joined_key(&self, entry: &Entry) -> bool {
        self.of_route(entry, |route| Some(route.key_from.as_ref()?.is_joined())) == Some(true)
    }

    fn is_part_listed_apart(&self, entry: &Entry, index: usize) -> bool {
        let by_route = |route: &Protection| {
            let part = ReferenceSource::Content(route.key_from.as_ref()?.source(index)?.clone());
            let mut references = route.references.as_ref()?.0.iter();
            Some(references.any(|(name, source)| *source == part && admin::is_listed_apart(name)))
        };
        self.of_route(entry, by_route) == Some(true)
    }

    fn watched_routes(&self) -> Vec<String> {
        let config = self.config.borrow();
        let watched = config.routes.iter().filter(|route| route.watched.is_some());
        watched.map(|route| route.name.clone()).collect()
    }

    fn watched_since(&self, route: &str) -> Option<Timestamp> {
        self.tally.watched_since(route)
    }

    fn good_requests(&self, route: &str, seen: &Observations) -> u64 {
        let config = self.config.borrow();
        let rules = config.routes.iter().find(|known| known.name == route).and_then(rules_of);
        rules.map_or(0, |rules| obstacles::good_requests(rules, seen))
    }

    fn obstacles(&self, recent: &[Counts]) -> ByRoute<Obstacles> {
        let config = Arc::clone(&self.config.borrow());
        obstacles::under(&config, &obstacles::seen_in(recent))
    }

    fn would_refuse_retry(&self, route: &str, first: &str) -> bool {
        let config = self.config.borrow();
        let route = config.routes.iter().find(|known| known.name == route);
        route.and_then(|route| route.watched.as_ref()).is_some_and(|it| refuses_retry(it, first))
    }

    fn keyless_routes(&self) -> Vec<String> {
        let config = self.config.borrow();
        let is_keyless = |route: &&Route| {
            route.idempotency.iter().chain(&route.watched).any(|rules| rules.keyless.is_some())
        };
        config.routes.iter().filter(is_keyless).map(|route| route.name.clone()).collect()
    }

    fn client_key_routes(&self) -> Vec<String> {
        let config = self.config.borrow();
        let has_client_keys = |route: &&Route| {
            let rules = route.idempotency.as_ref();
            rules.is_some_and(|it| it.keyless.is_none() && KeyKind::of_route(it) == KeyKind::Client)
        };
        config.routes.iter().filter(has_client_keys).map(|route| route.name.clone()).collect()
    }

    fn unsearchable_routes(&self) -> Vec<(String, &'static str)> {
        let reason = |route: &Route| {
            let Some(rules) = &route.idempotency else {
                return route.watched.as_ref().map(|_| "Routes with `mode: watch` store no keys");
            };
            let Responses { statuses, classes } = &*rules.policy.responses;
            let exact = statuses.iter().filter(|(status, _)| status.is_success()).map(|it| it.1);
            let releases = exact.chain(classes.get(&2)).any(|it| *it == Disposition::Release);
            match rules.mode {
                Mode::Bypass => Some("Routes with `mode: bypass` store no keys"),
                Mode::Retire => Some("Routes with `mode: retire` store no new keys"),
                Mode::Protect if releases => {
                    Some("Routes that release a 2xx keep no key of a success")
                }
                Mode::Protect if rules.keeps_name => None,
                Mode::Protect => Some(
                    "Routes without `store_key: always` forget the names and references of completed keys",
                ),
            }
        };
        let config = self.config.borrow();
        config.routes.iter().filter_map(|it| Some((it.name.clone(), reason(it)?))).collect()
    }

    fn is_event(&self, entry: &Entry) -> bool {
        let config = self.config.borrow();
        let route = config.routes.iter().find(|route| *route.name == *entry.origin.route);
        route.and_then(rules_of).is_some_and(|it| KeyKind::of_entry(entry, it) == KeyKind::Event)
    }

    fn is_order(&self, entry: &Entry) -> bool {
        self.of_route(entry, |route| Some(KeyKind::of_entry(entry, route))) == Some(KeyKind::Order)
    }

    fn needs_census(&self) -> bool {
        let config = self.config.borrow();
        let mut routes = config.routes.iter().filter_map(|it| it.idempotency.as_ref());
        routes.any(|it| it.resends() || it.has_order_keys() || it.keyless.is_some())
    }

    fn resent_until(&self, entry: &Entry) -> Option<Result<Timestamp, NotResent>> {
        self.of_route(entry, |route| route.resent_until(entry, &Clock::system()))
    }

    fn release_condition(&self, entry: &Entry) -> Option<(&'static str, String)> {
        let (missing, text) =
            (entry.state == KeyState::Unknown).then(|| self.prober.missing(entry))??;
        Some((missing.code(), text))
    }

    fn probe_note(&self, entry: &Entry) -> Option<Probed> {
        (entry.state == KeyState::Unknown).then(|| self.prober.note_of(entry))?
    }

    fn can_ask(&self, entry: &Entry) -> bool {
        self.prober.can_ask(entry)
    }

    fn was_unprotected(&self) -> Vec<Unprotected> {
        self.modes.ended()
    }

    fn newest(&self, route: Option<&str>) -> Vec<KeyId> {
        self.arbiter.newest(route)
    }

    fn reload(&self, unready: Unready) -> BoxFuture<'_, Verdict> {
        Box::pin(async move {
            let (reply, verdict) = oneshot::channel();
            drop(self.reloader.send(Reload { unready, reply }).await);
            verdict.await.unwrap_or_else(|_| Err(vec!["this process is shutting down".to_owned()]))
        })
    }

    fn store_counts(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.tally.flush())
    }

    fn waiters(&self, key: &KeyId) -> usize {
        self.arbiter.waiters(key)
    }

    fn executing(&self) -> Vec<KeyId> {
        self.arbiter.executing()
    }

    fn replays(&self, key: &KeyId) -> Option<(u32, Duration)> {
        let Replays { times, last } = self.arbiter.replays(key)?;
        Some((times, last))
    }

    fn ask_upstream(&self, key: KeyId) -> BoxFuture<'_, Inquired> {
        Box::pin(self.prober.ask_now(key))
    }

    fn max_call(&self, route: &str) -> Duration {
        let config = self.config.borrow();
        let upstreams = &config.upstreams;
        let route = config.routes.iter().find(|known| known.name == route);
        match route.and_then(|route| upstreams.get(route.upstream)) {
            Some(upstream) => upstream.request_timeout,
            None => upstreams.iter().map(|it| it.request_timeout).max().unwrap_or_default(),
        }
    }

    fn config(&self) -> Arc<str> {
        self.config.borrow().effective().to_string().into()
    }

    fn gateway(&self) -> Arc<str> {
        self.tally.gateway()
    }

    fn routes(&self) -> Vec<types::Route> {
        let config = self.config.borrow();
        config.routes.iter().map(|route| summary(&config, route)).collect()
    }

    fn route(&self, name: &str) -> Option<types::Route> {
        let config = self.config.borrow();
        config.routes.iter().find(|route| route.name == name).map(|route| summary(&config, route))
    }

    fn upstreams(&self) -> Vec<Arc<str>> {
        self.config.borrow().upstreams.iter().map(|upstream| Arc::clone(&upstream.name)).collect()
    }
}
