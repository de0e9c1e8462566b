//! The span of a request, and the spans of its steps below it.

use std::{
    borrow::Cow,
    fmt,
    sync::{Arc, OnceLock},
};

use http::{HeaderMap, StatusCode};
use opentelemetry::{
    Context, KeyValue,
    global::BoxedTracer,
    propagation::TextMapPropagator,
    trace::{SpanKind, Status, TraceContextExt, Tracer},
};

use super::{names, propagate};
use crate::domain::FencingToken;

/// Makes spans, and reads and writes their headers.
pub(super) struct Source {
    pub(super) tracer: BoxedTracer,
    pub(super) propagator: Box<dyn TextMapPropagator + Send + Sync>,
}

/// The span of a whole request.
pub(super) struct RequestSpan {
    source: Arc<Source>,
    pub(super) context: Context,
    attempt: OnceLock<Attempt>,
}

/// Which attempt to run its key a request has become.
#[derive(Clone, Copy)]
struct Attempt {
    number: u32,
    token: FencingToken,
}

/// A step of a request; it ends when this is dropped. Empty where tracing is off.
pub struct Span(Option<StepSpan>);

struct StepSpan {
    request: Arc<RequestSpan>,
    context: Context,
}

/// The steps that have spans.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Asking the ledger for the lock.
    Begin,
    /// Waiting for another request of this process that holds the key.
    Wait,
    /// Storing the end of the attempt.
    Commit,
}

// === impl RequestSpan ===

impl RequestSpan {
    /// Begins a span below the one in `parent`, or a new trace if there is none.
    pub(super) fn start(source: &Arc<Source>, name: Cow<'static, str>, parent: &Context) -> Self {
        let tracer = &source.tracer;
        let builder = tracer.span_builder(name).with_kind(SpanKind::Server);
        let span = builder.start_with_context(tracer, parent);
        let context = Context::new().with_span(span);
        Self { source: Arc::clone(source), context, attempt: OnceLock::new() }
    }

    /// Sets the attempt of this span and of each step that ends later. The first call counts.
    pub(super) fn set_attempt(&self, number: u32, token: FencingToken) {
        let attempt = self.attempt.get_or_init(|| Attempt { number, token });
        self.context.span().set_attributes(attempt.attributes());
    }
}

// === impl Attempt ===

impl Attempt {
    fn attributes(self) -> [KeyValue; 2] {
        // Attributes have no unsigned numbers; tokens never reach the upper half of theirs.
        let token = i64::try_from(self.token.get()).unwrap_or(i64::MAX);
        let number = i64::from(self.number);
        [KeyValue::new(names::ATTEMPT, number), KeyValue::new(names::FENCING_TOKEN, token)]
    }
}

// === impl Span ===

impl Span {
    /// The span of a request without tracing.
    pub(super) const OFF: Self = Self(None);

    pub(super) fn start(request: &Arc<RequestSpan>, kind: SpanKind, name: &'static str) -> Self {
        let builder = request.source.tracer.span_builder(name).with_kind(kind);
        let span = builder.start_with_context(&request.source.tracer, &request.context);
        let context = Context::new().with_span(span);
        Self(Some(StepSpan { request: Arc::clone(request), context }))
    }

    /// Writes this span into `headers`, so that their receiver continues the trace below it.
    pub fn propagate(&self, headers: &mut HeaderMap) {
        if let Some(step) = &self.0 {
            propagate::inject(&*step.request.source.propagator, &step.context, headers);
        }
    }

    /// Records the status that came back.
    pub fn answered(&self, status: StatusCode) {
        self.set(|| [KeyValue::new(names::STATUS, i64::from(status.as_u16()))]);
        if status.is_server_error() {
            self.mark_failed();
        }
    }

    /// Records that the step failed; `reason` is one of a few constants.
    pub fn failed(&self, reason: &'static str) {
        self.set(|| [KeyValue::new(names::ERROR, reason)]);
        self.mark_failed();
    }

    fn mark_failed(&self) {
        if let Some(step) = &self.0 {
            step.context.span().set_status(Status::error(""));
        }
    }

    /// `attributes` is only called for a span that is recorded.
    pub(super) fn set<const N: usize>(&self, attributes: impl FnOnce() -> [KeyValue; N]) {
        if let Some(step) = &self.0
            && step.context.span().is_recording()
        {
            step.context.span().set_attributes(attributes());
        }
    }
}

impl Drop for Span {
    fn drop(&mut self) {
        if let Some(StepSpan { request, context }) = &self.0 {
            if let Some(attempt) = request.attempt.get() {
                context.span().set_attributes(attempt.attributes());
            }
            context.span().end();
        }
    }
}

impl fmt::Debug for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Span({})", if self.0.is_some() { "on" } else { "off" })
    }
}

// === impl Step ===

impl Step {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Begin => "begin",
            Self::Wait => "wait",
            Self::Commit => "commit",
        }
    }
}
