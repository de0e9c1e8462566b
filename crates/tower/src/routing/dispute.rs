//! Recognizes requests whose keys the ledger has under other rules than this gateway's.
//!
//! Such a request may be the retry of one that another gateway has run, so it must not be sent.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use http::{HeaderMap, Request};
use oncegate_core::domain::Code;
use parking_lot::RwLock;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::route::{Matcher, Target};
use crate::message::problem::{KnownOutcome, Problem};

/// Requests that a route of the ledger's rules protects.
#[derive(Clone, Debug)]
pub struct Dispute {
    pub(crate) requests: Matcher,
    /// The routes before that one.
    pub(crate) except: Vec<Matcher>,
    /// The header of its keys.
    pub(crate) header: String,
    pub(crate) place: KeyPlace,
}

/// Where the disputed keys are. Bodies are not read, so each may have one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum KeyPlace {
    Header,
    Body,
    Either,
}

/// The disputes of all routes, in their order. Clones share them. The default never has any.
#[derive(Clone, Debug, Default)]
pub struct Disputes(Vec<Arc<RouteDisputes>>);

/// The disputes about requests that one route takes.
#[derive(Debug, Default)]
pub struct RouteDisputes {
    /// Spares the usual request the lock.
    has_any: AtomicBool,
    all: RwLock<Vec<Dispute>>,
    /// Spares the usual request a [`Delay`](super::Delay).
    pub(super) may_delay: AtomicBool,
    /// `None` until the ledger's rules are known.
    pub(super) delayed: RwLock<Option<Vec<Delayed>>>,
}

/// Requests that other gateways may not refuse yet, and the end of their delay. That is `None` until the
/// ledger has the rule.
pub(crate) type Delayed = (Dispute, Option<Instant>);

// === impl Disputes ===

impl Disputes {
    pub(crate) fn new(routes: usize) -> Self {
        let unknown = || RouteDisputes { may_delay: true.into(), ..RouteDisputes::default() };
        Self((0..routes).map(|_| Arc::new(unknown())).collect())
    }

    pub fn of_route(&self, index: usize) -> Arc<RouteDisputes> {
        self.0.get(index).cloned().unwrap_or_default()
    }

    pub(crate) fn routes(&self) -> &[Arc<RouteDisputes>] {
        &self.0
    }

    pub fn set(&self, by_route: Vec<Vec<Dispute>>) {
        for (route, disputes) in self.0.iter().zip(by_route) {
            let mut all = route.all.write();
            route.has_any.store(!disputes.is_empty(), Ordering::Release);
            *all = disputes;
        }
    }
}

// === impl RouteDisputes ===

impl RouteDisputes {
    pub fn is_empty(&self) -> bool {
        !self.has_any.load(Ordering::Acquire)
    }

    pub fn check<B>(&self, request: &Request<B>) -> Result<(), Problem> {
        if !self.include(request) {
            return Ok(());
        }
        let detail = "The ledger protects this request under a route that this gateway lacks.";
        Err(Problem::new(Code::LedgerUnavailable, KnownOutcome::NotSent, detail))
    }

    pub fn include<B>(&self, request: &Request<B>) -> bool {
        if !self.has_any.load(Ordering::Acquire) {
            return false;
        }
        let target = Target::of(request);
        self.all.read().iter().any(|dispute| dispute.includes(&target, request.headers()))
    }
}

// === impl Dispute ===

impl Dispute {
    pub(super) fn includes(&self, target: &Target<'_>, headers: &HeaderMap) -> bool {
        let has_header = headers.contains_key(&self.header);
        let may_have_key = match self.place {
            KeyPlace::Header => has_header,
            KeyPlace::Body => !has_header,
            KeyPlace::Either => true,
        };
        may_have_key
            && self.requests.matches(target)
            && !self.except.iter().any(|earlier| earlier.matches(target))
    }
}
