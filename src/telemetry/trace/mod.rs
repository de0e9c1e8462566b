//! Spans of a request and its steps, sent to a collector over OTLP.
//!
//! While tracing is off, which is the default, a [`Trace`] is an empty pointer. It costs nothing,
//! and the fields of W3C Trace Context pass through like any others.

mod collector;
mod export;
mod names;
mod propagate;
mod request;
mod span;

pub(crate) use self::{
    collector::{Collector, Https},
    export::{Export, Sampling, TRACES_PATH, start_export},
};
pub use self::{
    export::{Exporter, Settings, start},
    request::{Ended, Trace, Tracer},
    span::{Span, Step},
};
