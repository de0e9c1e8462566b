//! The trace that a value came from, before the compact value.

use oncegate_core::domain::TracePoint;

use super::DecodeError;

pub(super) fn add(trace: TracePoint, bytes: &mut Vec<u8>) {
    bytes.extend_from_slice(&trace.trace_id);
    bytes.extend_from_slice(&trace.span_id);
}

/// The trace, and the compact value behind it.
pub(super) fn strip(value: &[u8]) -> Result<(TracePoint, &[u8]), DecodeError> {
    let cut = || DecodeError::Corrupt("its trace is cut");
    let (trace_id, value) = value.split_first_chunk().ok_or_else(cut)?;
    let (span_id, value) = value.split_first_chunk().ok_or_else(cut)?;
    Ok((TracePoint { trace_id: *trace_id, span_id: *span_id }, value))
}
