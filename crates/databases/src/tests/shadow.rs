//! Shadow mode on a full store.

use oncegate_ledger::{full_suite, suite::full::FullHarness};

use super::harness::{Gateway, World};
use crate::Shared;

struct SmallStore {
    world: World,
    gateway: Gateway,
}

impl FullHarness for SmallStore {
    type Subject = Shared;

    async fn with_room() -> Self {
        let world = World::new().await;
        let gateway = world.gateway().await;
        gateway.ready().await;
        Self { world, gateway }
    }

    fn subject(&self) -> &Shared {
        &self.gateway.shared
    }

    async fn fill(&self) {
        self.world.cluster.servers()[0].is_full = true;
    }
}

full_suite!(on_a_full_store, SmallStore, start_paused = true);
