//! Lets a simulation pause and kill a task together with its gateway.

#[cfg(any(test, feature = "testing"))]
use crate::simulation::{InProcess, Process};

/// Wrap each future that a layer or a ledger spawns. Outside of tests, it returns the future as it is.
#[cfg(not(any(test, feature = "testing")))]
#[inline]
pub fn in_process<F: Future>(future: F) -> F {
    future
}

/// Gives the future to the simulated process that spawns it, if there is one.
#[cfg(any(test, feature = "testing"))]
pub fn in_process<F: Future>(future: F) -> InProcess<F> {
    InProcess::new(future, Process::current())
}
