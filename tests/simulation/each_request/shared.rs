//! The store of PostgreSQL, Redis and etcd in memory.

use std::{sync::Arc, time::Duration};

use oncegate_core::{domain::Clock, simulation::Random};
use oncegate_databases::testing::{self, Call, Pair, Setup};
use oncegate_ledger::{BoxFuture, backend::Backend, codec::Stored, section::Common};
use oncegate_tower::{
    Builder,
    common::{Ledger, LedgerKind},
};
use tokio::time::sleep;

use super::{
    ledger::{Choose, Servers},
    saboteur::{Loss, Mishap, Request},
    stage::GATEWAYS,
};

struct Store(Pair);

const LATENCY: Duration = Duration::from_millis(1);

const SESSION_TIMEOUT: Duration = Duration::from_secs(6);

/// The lease of such a session.
const LEASE: Duration = Duration::from_secs(5);

/// Only the keys in a batch can be busy, and only a batch does anything if it comes late.
const OF_KEY_WRITES: &[Mishap] = &[
    Mishap::Refused,
    Mishap::LostRequest,
    Mishap::LostReply,
    Mishap::LateRequest,
    Mishap::LateReply,
];
const OF_OTHER_WRITES: &[Mishap] =
    &[Mishap::LostRequest, Mishap::LostReply, Mishap::LateRequest, Mishap::LateReply];
const OF_READS: &[Mishap] = &[Mishap::LostReply, Mishap::LateReply];

pub(super) fn start(clock: Clock, random: Random) -> Arc<dyn Servers> {
    let setup = Setup {
        is_synchronous: true,
        lag: Duration::ZERO,
        latency: LATENCY,
        keeps_lineage: true,
        commits_late: false,
    };
    Arc::new(Store(Pair::new(setup, clock, random)))
}

impl Servers for Store {
    /// The three stores have the same options. Nothing connects to the host.
    fn configure(&self, builder: Builder) -> Builder {
        builder
            .redis(["127.0.0.1:1"], "oncegate")
            .set("ledger.redis.min_replicas", 1)
            .set("ledger.redis.sessions", 1)
            .set("ledger.redis.session_timeout", format!("{}s", SESSION_TIMEOUT.as_secs()))
    }

    fn backend(&self, gateway: usize, settings: &Ledger, common: Common) -> Box<dyn Backend> {
        let LedgerKind::Shared(configured) = &settings.kind else {
            unreachable!("`configure` has chosen the kind")
        };
        testing::backend(&self.0, gateway, configured.options, common)
    }

    fn needs_init(&self) -> bool {
        true
    }

    fn intercept(self: Arc<Self>, choose: Choose) {
        self.0.intercept(move |Call { process, is_about_key, is_write, text }| {
            let mishaps = match (is_write, is_about_key) {
                (true, true) => OF_KEY_WRITES,
                (true, false) => OF_OTHER_WRITES,
                (false, _) => OF_READS,
            };
            let request = Request { gateway: Some(process), is_about_key, is_write, text, mishaps };
            Some(match choose(&request)? {
                Mishap::Refused => testing::Mishap::Busy,
                Mishap::LostRequest => testing::Mishap::LostRequest,
                Mishap::LostReply => testing::Mishap::LostReply,
                Mishap::LateRequest => testing::Mishap::Late,
                Mishap::LateReply => testing::Mishap::NoReply,
            })
        });
    }

    fn lose_session(&self, gateway: usize, loss: Loss) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            // The request that has brought this fault must still arrive.
            sleep(2 * LATENCY).await;
            self.0.path(gateway).refuses[0] += 1;
            sleep(match loss {
                Loss::Expired => SESSION_TIMEOUT + Duration::from_millis(1500),
                Loss::GivenUp => LEASE,
            })
            .await;
            self.0.path(gateway).refuses[0] -= 1;
        })
    }

    fn has_expired_session(&self) -> bool {
        (0..GATEWAYS).any(|gateway| self.0.has_ended_session(gateway))
    }

    fn writes(&self) -> Vec<Option<Stored>> {
        self.0.history().writes.iter().map(|written| written.value.clone()).collect()
    }

    fn has_lock(&self) -> bool {
        let last = self.0.history().writes.len().checked_sub(1);
        last.is_some_and(|last| !self.0.has_ended(last))
    }
}
