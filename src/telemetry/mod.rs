//! Exports metrics, logs and traces. `oncegate-core` names and records them.

mod buckets;
pub mod log;
mod process;
mod queue;
mod recorder;
mod samples;
#[cfg(test)]
mod tests;
pub mod trace;

pub use self::{
    recorder::{InstallError, Metrics, install},
    samples::{INTERVAL as SAMPLE_INTERVAL, Latency, RecentCalls, Sample},
};
pub use crate::compat::moved::{ensemble, names, records};
pub use oncegate_core::telemetry::{
    Access, Action, AddressState, AnswerDropped, Bypass, BypassMetrics, BytesGauge, Chain,
    ConnectionEvent, Decision, GaugeGuard, Handshake, Happened, Health, KeyEvent, KeyNaming,
    KeyedAccess, LockEvent, LoggedKey, Outcome, Phase, Probe, ReloadResult, Remembered,
    RouteMetrics, SessionId, Stored, Transition, UpstreamMetrics, accept_failed, addresses,
    buffered_bytes, certificate_expires, certificates_reloaded, config_reloaded, connection_opened,
    handshake_ended, keys_unknown, record_stored, record_unreadable, remembered,
    replay_cache_bytes, report_health, sweep_stopped, unknown_keys,
};
