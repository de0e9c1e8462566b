//! An outage of the API during the storm, with enough payments to open the circuit breakers.

use std::{ops::Range, sync::Arc, time::Duration};

use oncegate_core::simulation::Random;
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, sleep_until},
};

use super::Simulation;

const LENGTH: Duration = Duration::from_secs(5);

const REFUNDS: &str = "/refunds";

// === impl Simulation ===

impl Simulation {
    /// Returns the clients that it has started.
    pub(super) async fn break_api(self: &Arc<Self>, mut random: Random) -> JoinSet<()> {
        let mut clients = JoinSet::new();
        let start = Instant::now() + random.up_to(self.plan.storm().saturating_sub(LENGTH));
        let Range { start, end } = *self.outage.get_or_init(|| start..start + LENGTH);
        sleep_until(start).await;
        // A key with a namesake has a caller of its own.
        let other_callers = random.pick(&[0, 50, 50]);
        while Instant::now() < end {
            let namesake = self.book.lock().len().checked_sub(1);
            let key = self.book.lock().add_key(namesake.filter(|_| random.percent(other_callers)));
            clients.spawn(Arc::clone(self).client(key, random.fork()));
            sleep(random.millis(0..=120)).await;
        }
        clients
    }

    /// The path of the key with this name.
    pub(super) fn path(&self, name: usize) -> &'static str {
        if self.plan.has_refunds && name % 2 == 1 { REFUNDS } else { "/payments" }
    }

    pub(super) fn is_api_broken(&self, path: &str) -> bool {
        let is_spared = self.plan.spares_payments && path != REFUNDS;
        !is_spared && self.outage.get().is_some_and(|outage| outage.contains(&Instant::now()))
    }
}
