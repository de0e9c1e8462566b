//! Shadow mode, the rehearsal, and the switch to protection.

mod readiness;
mod rehearse;
pub(crate) mod watch;
mod watch_costs;
mod watch_log;
mod watch_overlaps;
mod watch_retries;
