//! Keeps an issuer's keys up to date.
//!
//! One task does all reads, so a client that hangs up cancels none, and many clients share one.

use std::{
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use oncegate_core::domain::{BootInstant, Clock};
use tokio::{sync::watch, time::timeout};

use super::{
    discovery,
    key::{self, Key},
};
use crate::verifier::{
    Refusal,
    bearer::invalid,
    flaw::Flaw,
    service::{Outage, Service, read_file},
    settings::Jwks,
};

pub(super) struct KeySet {
    source: Jwks,
    issuers: Vec<String>,
    service: Service,
    clock: Clock,
    start: BootInstant,
    state: watch::Sender<State>,
}

/// A key that a read has found.
pub(super) struct Published {
    pub(super) key: Key,
    /// In seconds since the start. Zero once the key has left the set.
    trusted_until: AtomicU64,
}

struct State {
    keys: Vec<Arc<Published>>,
    is_reading: bool,
    /// Why the last read has failed.
    failure: Option<String>,
    /// Tokens cause no read before this.
    quiet_until: BootInstant,
}

const REFRESH_INTERVAL: Duration = Duration::from_mins(5);

/// The time from a failure, or from a read for an unknown key, to the next read.
const QUIET_TIME: Duration = Duration::from_secs(10);

/// How long the last keys work in an outage.
const MAX_AGE: Duration = Duration::from_hours(24);

pub(super) const NO_KEYS: Outage =
    Outage::Malformed("a JWKS with a key for signatures: RSA of 2048 bits or more, EC or Ed25519");

const NO_SET: Outage = Outage::Malformed("a JWKS: JSON with the array `keys`");

/// Whether a file has a usable key, or why it can't serve as `jwks`. Blocks.
pub(crate) fn check_jwks_file(path: &Path) -> Result<bool, String> {
    let keys = read_file(path).and_then(|bytes| key::parse_set(&bytes).ok_or(NO_SET));
    keys.map(|keys| !keys.is_empty()).map_err(|outage| outage.to_string())
}

// === impl KeySet ===

impl KeySet {
    pub(super) fn new(source: Jwks, issuers: Vec<String>, service: Service, clock: Clock) -> Self {
        let start = clock.boot();
        let state = State { keys: Vec::new(), is_reading: true, failure: None, quiet_until: start };
        Self { source, issuers, service, clock, start, state: watch::Sender::new(state) }
    }

    /// Begins with the keys of a `former` set with the same source. They get no younger by that.
    pub(super) fn continuing(self, former: &Self) -> Self {
        let copy = |it: &Arc<Published>| {
            let trusted_until = AtomicU64::new(it.trusted_until.load(Ordering::Relaxed));
            Arc::new(Published { key: it.key.clone(), trusted_until })
        };
        let keys = former.state.borrow().keys.iter().map(copy).collect();
        self.state.send_modify(|state| state.keys = keys);
        Self { start: former.start, ..self }
    }

    pub(super) fn has_keys(&self) -> bool {
        self.known(None, &[]).is_some()
    }

    /// Returns as soon as there are keys, or else why there are none after the `limit`. Cancel safe.
    pub(super) async fn wait_for_keys(&self, limit: Duration) -> Result<(), String> {
        let has_keys = |state: &State| state.keys.iter().any(|key| self.trusts(key));
        if timeout(limit, self.until(has_keys)).await.is_ok() {
            return Ok(());
        }
        let state = self.state.borrow();
        Err(match &state.failure {
            Some(failure) => failure.clone(),
            None if state.is_reading => "its issuer has not responded".to_owned(),
            None => NO_KEYS.to_string(),
        })
    }

    /// Reads the keys whenever that is due, until the future is dropped.
    pub(super) async fn follow(self: Arc<Self>) {
        loop {
            let keys = self.read().await.map_err(|outage| {
                self.service.report(&outage);
                outage.to_string()
            });
            // This is no outage: the issuer may have withdrawn its only key.
            if keys.as_ref().is_ok_and(Vec::is_empty) {
                self.service.report(&NO_KEYS);
            }
            let pause = if keys.is_ok() { REFRESH_INTERVAL } else { QUIET_TIME };
            self.state.send_modify(|state| {
                (state.is_reading, state.failure) = (false, keys.as_ref().err().cloned());
                match keys {
                    Ok(keys) => state.replace(keys, self.seconds() + MAX_AGE.as_secs()),
                    Err(_) => state.quiet_until = self.clock.boot().after(QUIET_TIME),
                }
            });
            timeout(pause, self.until(|state| state.is_reading)).await.ok();
            self.state.send_modify(|state| state.is_reading = true);
        }
    }

    pub(super) async fn read(&self) -> Result<Vec<Key>, Outage> {
        let bytes = match &self.source {
            Jwks::File(path) => self.service.read(path).await?,
            Jwks::Url(url) => self.service.get(url).await?,
            Jwks::Discovery(url) => {
                let url = discovery::jwks_url(&self.service, url, &self.issuers).await?;
                self.service.get(&url).await?
            }
        };
        key::parse_set(&bytes).ok_or(NO_SET)
    }

    pub(super) fn trusts(&self, key: &Published) -> bool {
        self.seconds() < key.trusted_until.load(Ordering::Relaxed)
    }

    /// The keys with this `kid`, or all keys for a token without one. Leaves out the `tried` ones.
    pub(super) async fn find(
        &self,
        id: Option<&str>,
        tried: &[Arc<Published>],
    ) -> Result<Vec<Arc<Published>>, Refusal> {
        if let Some(keys) = self.known(id, tried) {
            return Ok(keys);
        }
        timeout(self.service.timeout, self.search(id, tried))
            .await
            .unwrap_or(Err(Refusal::Unavailable))
    }

    async fn search(
        &self,
        id: Option<&str>,
        tried: &[Arc<Published>],
    ) -> Result<Vec<Arc<Published>>, Refusal> {
        self.until(|state| !state.is_reading).await;
        if let Some(keys) = self.known(id, tried) {
            return Ok(keys);
        }
        // Only a read that begins now shows that the issuer doesn't have the key.
        let is_fresh = self.state.send_if_modified(|state| state.start_read(self.clock.boot()));
        self.until(|state| !state.is_reading).await;
        self.known(id, tried).ok_or_else(|| {
            if is_fresh && self.state.borrow().failure.is_none() {
                invalid(Flaw::UnknownKey)
            } else {
                Refusal::Unavailable
            }
        })
    }

    fn known(&self, id: Option<&str>, tried: &[Arc<Published>]) -> Option<Vec<Arc<Published>>> {
        let state = self.state.borrow();
        let named = state.keys.iter().filter(|it| id.is_none() || it.key.id.as_deref() == id);
        let untried = named.filter(|key| !tried.iter().any(|it| Arc::ptr_eq(it, key)));
        let keys: Vec<_> = untried.filter(|key| self.trusts(key)).cloned().collect();
        (!keys.is_empty()).then_some(keys)
    }

    async fn until(&self, holds: impl Fn(&State) -> bool) {
        // This can't fail, because `self` has the sender.
        self.state.subscribe().wait_for(holds).await.ok();
    }

    fn seconds(&self) -> u64 {
        self.clock.boot().since(self.start).as_secs()
    }
}

// === impl State ===

impl State {
    /// Returns whether a token may cause a read now.
    fn start_read(&mut self, now: BootInstant) -> bool {
        let may = !self.is_reading && now >= self.quiet_until;
        if may {
            (self.is_reading, self.quiet_until) = (true, now.after(QUIET_TIME));
        }
        may
    }

    /// A key that stays keeps its identity, so that its tokens stay cached.
    fn replace(&mut self, keys: Vec<Key>, trusted_until: u64) {
        let mut former = std::mem::take(&mut self.keys);
        for key in keys {
            let published = match former.iter().position(|it| it.key.jwk == key.jwk) {
                Some(index) => former.swap_remove(index),
                None => Arc::new(Published { key, trusted_until: AtomicU64::new(0) }),
            };
            published.trusted_until.store(trusted_until, Ordering::Relaxed);
            self.keys.push(published);
        }
        for withdrawn in former {
            withdrawn.trusted_until.store(0, Ordering::Relaxed);
        }
    }
}
