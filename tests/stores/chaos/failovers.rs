//! The ways in which another server takes over.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::{Risk, Run};
use crate::support::Kind;

/// A primary that has failed.
pub(super) struct Failure {
    old: usize,
    risk: Risk,
}

impl Run {
    /// Returns the primary, and the time up to which its replica has all writes.
    async fn replicate(&self) -> (usize, Instant) {
        let (old, at) = (self.store.run("leader").await.parse().unwrap(), Instant::now());
        self.store.run(&format!("replicated {}", 3 - old)).await;
        (old, at)
    }

    /// The replica gets all writes, what has reached it before a kill, or none for `time`.
    pub(super) async fn fail(&self, variant: usize, time: Duration) -> Failure {
        if !self.store.kind.has_primary() {
            self.store.run("kill leader").await;
            sleep(time).await;
            return Failure { old: 0, risk: Risk::None };
        }
        let (old, replicated_at) = self.replicate().await;
        if variant == 2 {
            self.store.run(&format!("detach {}", 3 - old)).await;
            sleep(time).await;
        }
        self.store.run(&format!("{} {old}", if variant == 0 { "stop" } else { "kill" })).await;
        Failure { old, risk: if variant == 0 { Risk::Blocked } else { Risk::Loss(replicated_at) } }
    }

    /// Also makes the old primary a replica.
    pub(super) async fn promote(&self, Failure { old, risk }: Failure) -> Risk {
        if self.store.kind.has_primary() {
            self.store.run(&format!("promote {}", 3 - old)).await;
            self.store.run(&format!("follow {old} {}", 3 - old)).await;
        } else {
            self.store.run("heal").await;
        }
        risk
    }

    pub(super) async fn switch_over(&self, time: Duration) -> Risk {
        let (old, replicated_at) = self.replicate().await;
        if self.store.kind == Kind::Redis {
            self.store.run("sentinel").await;
        } else {
            self.store.run(&format!("promote {}", 3 - old)).await;
            sleep(2 * time).await;
            self.store.run(&format!("follow {old} {}", 3 - old)).await;
        }
        Risk::Loss(replicated_at)
    }

    /// The old primary stays until [`tidy_up`](Self::tidy_up), unless the new one needs it as its replica.
    pub(super) async fn return_primary(
        &mut self,
        target: usize,
        variant: usize,
        time: Duration,
    ) -> Risk {
        let began = Instant::now();
        let Failure { old, risk } = self.fail(variant, time).await;
        self.store.run(&format!("promote {}", 3 - old)).await;
        if !self.is_trusting {
            self.recover(if self.has_vanished(began) { risk } else { Risk::None }).await;
        }
        // A stop takes all of `drain_timeout` with two primaries, or without a synchronous standby.
        if !self.is_trusting {
            self.gateways.remove(target).stop().await;
        }
        self.store.run(&format!("restart {old}")).await;
        self.zombie = Some(old);
        if self.is_trusting {
            sleep(time).await;
            self.tidy_up().await;
            self.gateways.remove(target).stop().await;
        }
        self.replace(target).await;
        self.gateways[target].ready().await;
        Risk::None
    }

    pub(super) async fn move_name(&mut self, time: Duration) -> Risk {
        let (began, (old, replicated_at)) = (Instant::now(), self.replicate().await);
        self.store.run(&format!("promote {}", 3 - old)).await;
        for relay in &self.relays {
            sleep(time).await;
            relay.move_to(Some(self.store.servers()[2 - old]));
        }
        self.zombie = Some(old);
        // `accept-loss` refuses while it lives, and a synchronous primary needs it as its replica.
        if self.is_trusting || self.has_vanished(began) {
            self.tidy_up().await;
        } else {
            self.moved().await;
        }
        Risk::Loss(replicated_at)
    }

    /// Waits until a gateway serves that knows only the new primary.
    async fn moved(&self) {
        let gateway = self.plan.via(&self.relays[0]).start().await;
        gateway.stop().await;
    }

    /// Makes an old primary that still takes writes a replica.
    pub(super) async fn tidy_up(&mut self) {
        if let Some(old) = self.zombie.take() {
            self.store.run(&format!("follow {old} {}", 3 - old)).await;
            self.relays.iter().for_each(|relay| relay.move_to(None));
        }
    }
}
