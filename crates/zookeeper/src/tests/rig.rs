//! Gateways on servers in memory, for tests in paused time.

use std::{sync::Arc, time::Duration};

use oncegate_core::domain::{Clock, Timestamp};
use oncegate_ledger::{Ledger, suite::requests::request};

use super::harness::{TICK, settings_with};
use crate::{
    Settings, ZooKeeper,
    memory::Servers,
    paths::{KeyPaths, Layout},
};

pub(crate) const ROOT: &str = "/dedup";

pub(crate) struct Rig {
    pub(crate) servers: Servers,
    pub(crate) clock: Clock,
}

/// The nodes of the key of `request(key)`.
pub(crate) fn paths(key: u8) -> KeyPaths {
    Layout::new(ROOT).key(&request(key).key)
}

// === impl Rig ===

impl Rig {
    pub(crate) fn start() -> Self {
        let clock = Clock::following_tokio(Timestamp::from_millis(1_800_000_000_000));
        Self { servers: Servers::start(1, clock.clone(), TICK, Duration::ZERO), clock }
    }

    /// The usual settings of a gateway on `host`.
    pub(crate) fn settings(&self, host: usize) -> Settings {
        settings_with(ROOT, Servers::addresses(host), self.clock.clone())
    }

    /// Starts a gateway on `host`.
    pub(crate) async fn gateway(&self, host: usize) -> Arc<dyn Ledger> {
        open(self.settings(host)).await
    }
}

/// Starts a gateway, and waits until all its sessions are open.
pub(crate) async fn open(settings: Settings) -> Arc<ZooKeeper> {
    let ledger = ZooKeeper::open(settings).await.expect("the servers give a session");
    ledger.core.sessions.all_open().await;
    Arc::new(ledger)
}
