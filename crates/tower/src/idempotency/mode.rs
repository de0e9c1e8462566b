//! How much of its protection a route applies.

use oncegate_core::{settings::Words, telemetry::route_mode, words};

/// The `mode` of a route. A watched route simulates [`Protect`](Self::Protect).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    Protect,
    /// Protects only the keys that the ledger already has.
    Retire,
    /// Never asks the ledger.
    Bypass,
}

words!(Mode { Protect = "protect", Retire = "retire", Bypass = "bypass" });

impl Mode {
    /// Sets the metric of `route`.
    pub fn show(self, route: &str) {
        for mode in [Self::Retire, Self::Bypass] {
            route_mode(route, mode.word(), mode == self);
        }
    }
}
