//! Spans of a request and its steps.
//!
//! While tracing is off, which is the default, a [`Trace`] is an empty pointer. It costs nothing,
//! and the fields of W3C Trace Context pass through like any others.

mod names;
mod propagate;
mod request;
mod span;

pub use self::{
    request::{Ended, Trace, Tracer},
    span::{Span, Step},
};
