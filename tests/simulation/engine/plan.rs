//! The settings of one simulation that don't depend on its store.

use std::{sync::Arc, time::Duration};

use oncegate_core::simulation::Random;
use oncegate_tower::{
    Builder, IdempotencyLayer,
    idempotency::{Mode, OpensGate, Protection},
};

use super::{Aim, World};

/// The headers of the first scope, and of the one that replaces it.
/// The dangers that some plans have.
const ALLOWED: [&str; 5] =
    ["keyless-bytes", "keyless-scope", "scope-forgeable", "zookeeper-auth", "zookeeper-version"];

pub(super) const CALLER: [&str; 2] = ["x-api-key", "x-account"];

#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is drawn by itself")]
pub(super) struct Plan {
    pub(super) session_timeout: Duration,
    pub(super) drain_timeout: Duration,
    pub(super) ledger_timeout: Duration,
    pub(super) keys: Keys,
    pub(super) recovery: Recovery,
    pub(super) change: Option<Change>,
    /// For how long a response is kept. With `keyless`, this is the window.
    pub(super) completed_for: Duration,
    pub(super) unknown_for: Duration,
    /// Whether a retry waits for a running request.
    waits: bool,
    /// Whether calls connect first, and obey the send barrier like a gateway's proxy.
    pub(super) has_proxy: bool,
    /// How many of 100 calls take seconds.
    pub(super) slow_calls: usize,
    pub(super) longest_call: Duration,
    /// Whether several hundred keys arrive at once.
    pub(super) has_burst: bool,
    /// Whether the API fails for some seconds, and the route has a circuit breaker.
    pub(super) has_outage: bool,
    /// Whether half of the keys are refunds, which are another operation. It needs `has_outage`.
    pub(super) has_refunds: bool,
    /// Whether the outage only breaks the refunds.
    pub(super) spares_payments: bool,
    /// Whether a fault stays at the end.
    pub(super) has_lasting_fault: bool,
    /// The longest time between the starts of two faults.
    pub(super) fault_interval: Duration,
    /// Each seed leaves some out, so that the others are not always hidden behind their effects.
    pub(super) faults: Vec<Fault>,
    /// Whether the wrong clocks are those of the servers, if they have any. The gateways' are right then,
    /// because keys expire early if both are wrong in the same way.
    pub(super) skews_servers: bool,
}

/// What identifies a payment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Keys {
    Header,
    Order,
    Keyless,
}

/// What follows a lost lock or a lost response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Recovery {
    Abort,
    Pause,
    Settle,
    Retry,
    Receipts,
}

/// What an operator changes by reloads during the faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change {
    Mode,
    Scope,
}

/// The part of the configuration that reloads change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct File {
    pub(super) mode: Mode,
    pub(super) has_new_scope: bool,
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

/// Outlasts each simulation.
const LONG: Duration = Duration::from_hours(1);

const DEFAULT_DRAIN: Duration = Duration::from_secs(40);

// === impl Plan ===

impl Plan {
    pub(super) fn draw(
        random: &mut Random,
        session_timeout: Duration,
        can_pause: bool,
        world: &World,
    ) -> Self {
        use Recovery::{Abort, Pause, Receipts, Retry, Settle};
        let keys = random.pick(&[Keys::Header, Keys::Header, Keys::Order, Keys::Keyless]);
        let usual = if can_pause { Pause } else { Abort };
        let mut recoveries = vec![usual, usual, usual, Abort, Settle];
        // A gateway refuses them with `keyless`.
        if keys != Keys::Keyless {
            recoveries.extend([Retry, Retry, Receipts, Receipts]);
        }
        let expires = keys == Keys::Keyless || random.percent(10);
        let short = [4, 8, 20].map(Duration::from_secs);
        let longest_call = random.pick(&[1, 1, 3]) * session_timeout + Duration::from_secs(2);
        let drain = longest_call + Duration::from_secs(1);
        let mut plan = Self {
            session_timeout,
            drain_timeout: random.pick(&[session_timeout / 2, drain, drain + session_timeout]),
            ledger_timeout: Duration::from_secs(random.pick(&[1, 5, 5])),
            keys,
            recovery: random.pick(&recoveries),
            change: random.percent(30).then(|| random.pick(&[Change::Mode, Change::Scope])),
            completed_for: if expires { random.pick(&short) } else { 24 * LONG },
            unknown_for: if expires { random.pick(&[short[1], short[2], LONG]) } else { 48 * LONG },
            waits: random.percent(70),
            has_proxy: random.percent(50),
            slow_calls: random.pick(&[0, 10, 40]),
            longest_call,
            has_burst: random.percent(2),
            // Not drawn, so that the seeds that tests name keep their course.
            has_outage: world.seed % 15 == 11,
            has_refunds: world.seed % 30 == 11,
            spares_payments: world.seed % 60 == 41,
            has_lasting_fault: random.percent(15),
            fault_interval: Duration::from_secs(random.pick(&[3, 6, 12])),
            faults: Vec::new(),
            skews_servers: false,
        };
        if world.aim == Aim::Defaults {
            plan.take_defaults(usual);
        }
        // Frequent faults would almost always kill a gateway or stop the ledger before the aim is reached.
        if matches!(world.aim, Aim::LongCut | Aim::OldPrimary) {
            plan.fault_interval *= 3;
        }
        plan.faults = plan.draw_faults(random, world.is_lossy);
        plan.skews_servers = random.percent(50);
        plan
    }

    /// The settings of a gateway whose file has nothing but a route and a ledger.
    fn take_defaults(&mut self, recovery: Recovery) {
        self.drain_timeout = DEFAULT_DRAIN;
        self.ledger_timeout = Duration::from_secs(5);
        self.keys = Keys::Header;
        self.recovery = recovery;
        self.change = None;
        self.completed_for = 24 * LONG;
        self.unknown_for = 48 * LONG;
        self.waits = true;
        self.has_proxy = true;
    }

    fn draw_faults(&self, random: &mut Random, is_lossy: bool) -> Vec<Fault> {
        use Fault::{Clock, HotRestart, Kill, Pause, RollingRestart, Store};
        let mut faults = vec![Kill, Pause, Clock, RollingRestart, HotRestart];
        faults.retain(|fault| {
            let reaches_limit = match fault {
                // The attempts of a frozen gateway can overlap.
                Pause => self.resends(),
                // A new gateway has not seen the stall that delayed a response.
                Kill | RollingRestart | HotRestart => self.expires(),
                Store | Clock => false,
            };
            random.percent(55) && (is_lossy || !reaches_limit)
        });
        faults.extend(vec![Store; 1 + faults.len()]);
        faults
    }

    /// Whether the retry of an unknown key runs.
    pub(super) fn resends(&self) -> bool {
        matches!(self.recovery, Recovery::Retry | Recovery::Receipts)
    }

    /// Whether keys expire within the simulation.
    pub(super) fn expires(&self) -> bool {
        self.completed_for < LONG
    }

    /// How often a payment may reach the API before it is released or has expired.
    pub(super) fn max_attempts(&self) -> usize {
        match self.recovery {
            Recovery::Abort | Recovery::Pause | Recovery::Settle => 1,
            Recovery::Retry => 3,
            Recovery::Receipts => usize::MAX,
        }
    }

    pub(super) fn has_wrong_clocks(&self) -> bool {
        self.faults.iter().any(|fault| matches!(fault, Fault::Clock))
    }

    /// For how long new faults and new keys begin.
    pub(super) fn storm(&self) -> Duration {
        Duration::from_secs(8) + 2 * self.session_timeout
    }

    /// How soon after the last fault, or the last `accept-loss`, every request must be served.
    pub(super) fn time_to_recover(&self) -> Duration {
        Duration::from_secs(15) + 2 * self.session_timeout
    }

    /// For how long a call can go on without its lock, and keep its key from being released.
    pub(super) fn time_without_lock(&self) -> Duration {
        match self.recovery {
            Recovery::Pause => self.drain_timeout,
            Recovery::Settle => self.longest_call + Duration::from_secs(1),
            Recovery::Abort | Recovery::Retry | Recovery::Receipts => Duration::ZERO,
        }
    }

    /// The names under which the report counts the seeds.
    pub(super) fn features(&self) -> impl Iterator<Item = &'static str> {
        let features = [
            (self.keys == Keys::Order, "orders"),
            (self.keys == Keys::Keyless, "keyless"),
            (self.recovery == Recovery::Settle, "settle"),
            (self.recovery == Recovery::Retry, "retry"),
            (self.recovery == Recovery::Receipts, "receipts"),
            (self.change == Some(Change::Mode), "modes"),
            (self.change == Some(Change::Scope), "previous_scope"),
            (self.expires(), "short retention"),
            (self.has_burst, "burst"),
            (self.has_outage, "circuit_breaker"),
            (self.has_refunds, "two operations"),
        ];
        features.into_iter().filter_map(|(is_drawn, name)| is_drawn.then_some(name))
    }

    pub(super) fn builder(&self, file: File) -> Builder {
        let text = |duration: Duration| format!("{}ms", duration.as_millis());
        let pauses = self.recovery == Recovery::Pause;
        let mut builder = IdempotencyLayer::builder("payments")
            .scope([CALLER[usize::from(file.has_new_scope)]])
            .set("allow", ALLOWED)
            .set("drain_timeout", text(self.drain_timeout))
            .set("ledger.timeout", text(self.ledger_timeout))
            .set("idempotency.circuit_breaker", self.has_outage)
            .set("idempotency.on_session_loss", if pauses { "pause" } else { "abort" });
        if file.has_new_scope {
            builder = builder.set("idempotency.previous_scope", vec![CALLER[0]]);
        }
        if !self.waits {
            builder = builder.set("idempotency.in_progress", "reject");
        }
        if self.keys == Keys::Order {
            builder = builder
                .key_from(["/order"])
                .set("idempotency.key.client_key", "ignore")
                .set("idempotency.forward_key", "replace");
        }
        builder = match self.recovery {
            Recovery::Retry => builder.set("idempotency.unknown_outcome", "retry"),
            // An open breaker holds resends back only if they have a limit. No client reaches this one.
            Recovery::Receipts if self.has_outage => {
                builder.set("idempotency.receipts.attempts", 100)
            }
            Recovery::Receipts => builder.receipts(),
            Recovery::Abort | Recovery::Pause | Recovery::Settle => builder,
        };
        if self.keys == Keys::Keyless {
            // No simulated operator decides, so the wait for an earlier route must end by itself.
            let builder =
                builder.set("idempotency.retention.unknown", "7d").keyless(self.completed_for);
            return builder.set("idempotency.keyless.unknown", text(self.unknown_for));
        }
        builder
            .set("idempotency.retention.completed", text(self.completed_for))
            .set("idempotency.retention.unknown", text(self.unknown_for))
    }

    /// Sets what only a gateway's settings offer.
    pub(super) fn adjust(&self, rules: &mut Protection, file: File) {
        rules.mode = file.mode;
        if self.has_proxy {
            rules.opens_gate = OpensGate::Service;
        }
        if self.recovery == Recovery::Settle {
            let of_keyless = rules.keyless.as_mut().map(|keyless| &mut keyless.policy);
            for policy in of_keyless.into_iter().chain([&mut rules.policy]) {
                Arc::make_mut(policy).settles_within = Some(self.time_without_lock());
            }
        }
    }
}

// === impl File ===

impl File {
    pub(super) const FIRST: Self = Self { mode: Mode::Protect, has_new_scope: false };
}
