//! Logs, metrics, spans and the counts of the report.

mod attempts;
mod blocked_log;
pub(crate) mod held_back;
mod observe;
mod otlp;
mod tracing;
