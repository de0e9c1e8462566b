//! Sends spans to a collector over OTLP.

mod collector;
mod export;

pub use self::export::{Exporter, Settings, start};
pub(crate) use self::{
    collector::{Collector, Https},
    export::{Export, Sampling, TRACES_PATH, start_export},
};
pub use oncegate_core::telemetry::trace::{Ended, Span, Step, Trace, Tracer};
