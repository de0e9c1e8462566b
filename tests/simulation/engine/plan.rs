//! The settings of one simulation that don't depend on its store.

use std::time::Duration;

use oncegate_core::simulation::Random;
use oncegate_tower::{Builder, IdempotencyLayer};

/// The name of the layer, and so the namespace of its keys.
pub(super) const ROUTE: &str = "payments";

/// The header of the scope.
pub(super) const CALLER: &str = "x-api-key";

/// The default of `unknown_outcome: retry`.
pub(super) const MAX_ATTEMPTS: usize = 3;

#[derive(Debug)]
pub(super) struct Plan {
    pub(super) session_timeout: Duration,
    pub(super) drain_timeout: Duration,
    ledger_timeout: Duration,
    /// Whether the route has `unknown_outcome: retry`.
    pub(super) retries: bool,
    /// Set for `on_session_loss: settle`.
    pub(super) settles_within: Option<Duration>,
    /// Whether the route has `on_session_loss: pause`.
    pub(super) pauses: bool,
    /// Whether a retry waits for a running request.
    waits: bool,
    /// How many of 100 calls take seconds.
    pub(super) slow_calls: usize,
    /// The longest time between the starts of two faults.
    pub(super) fault_interval: Duration,
    /// Each seed leaves some out, so that the others are not always hidden behind their excuses.
    pub(super) faults: Vec<Fault>,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Fault {
    Store,
    Kill,
    Pause,
    Clock,
    RollingRestart,
    HotRestart,
}

// === impl Plan ===

impl Plan {
    pub(super) fn draw(random: &mut Random, session_timeout: Duration, can_pause: bool) -> Self {
        use Fault::{Clock, HotRestart, Kill, Pause, RollingRestart, Store};
        let mut faults = vec![Kill, Pause, Clock, RollingRestart, HotRestart];
        faults.retain(|_| random.percent(55));
        faults.extend(vec![Store; 1 + faults.len()]);
        let longest_call = session_timeout + Duration::from_secs(3);
        let mut plan = Self {
            session_timeout,
            drain_timeout: random.pick(&[session_timeout / 2, longest_call, 2 * longest_call]),
            ledger_timeout: Duration::from_secs(random.pick(&[1, 5, 5])),
            retries: random.percent(25),
            settles_within: random.percent(20).then_some(longest_call),
            pauses: false,
            waits: random.percent(70),
            slow_calls: random.pick(&[0, 10, 40]),
            fault_interval: Duration::from_secs(random.pick(&[3, 6, 12])),
            faults,
        };
        // A gateway refuses both together.
        plan.settles_within.take_if(|_| plan.retries);
        plan.pauses =
            can_pause && !plan.retries && plan.settles_within.is_none() && random.percent(75);
        plan
    }

    pub(super) fn has_wrong_clocks(&self) -> bool {
        self.faults.iter().any(|fault| matches!(fault, Fault::Clock))
    }

    /// For how long new faults and new keys begin.
    pub(super) fn storm(&self) -> Duration {
        Duration::from_secs(12) + 2 * self.session_timeout
    }

    /// How soon after the last fault, or the last `accept-loss`, every request must be served.
    pub(super) fn recovery(&self) -> Duration {
        Duration::from_secs(15) + 2 * self.session_timeout
    }

    pub(super) fn builder(&self) -> Builder {
        let text = |duration: Duration| format!("{}ms", duration.as_millis());
        let builder = IdempotencyLayer::builder(ROUTE)
            .scope([CALLER])
            .set("drain_timeout", text(self.drain_timeout))
            .set("ledger.timeout", text(self.ledger_timeout))
            .set("idempotency.unknown_outcome", if self.retries { "retry" } else { "reject" })
            .set("idempotency.on_session_loss", if self.pauses { "pause" } else { "abort" });
        if self.waits { builder } else { builder.set("idempotency.in_progress", "reject") }
    }
}
