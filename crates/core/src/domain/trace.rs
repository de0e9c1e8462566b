//! The span in which a request was executed.

/// A span, identified as in W3C Trace Context. It is stored with each record, so that a replay can
/// link to the trace of the first request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TracePoint {
    pub trace_id: [u8; 16],
    pub span_id: [u8; 8],
}
