//! Guesses which operation of the API a request calls.
//!
//! The guess only chooses whom the breaker refuses. It never says that two requests are one.

use oncegate_core::domain::Subject;

use crate::routing::{
    path,
    pattern::{PathPattern, Segment},
};

/// A longer name is cut, so operations that differ only after this count as one.
const MAX_NAME_BYTES: usize = 256;

/// Replaces a segment that may be an id.
const ANY_ID: &str = "*";

/// A method and a path without ids, like `POST /v1/payments/{id}/confirm`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Operation(Box<str>);

// === impl Operation ===

impl Operation {
    /// `patterns` are the paths of the request's route.
    pub(super) fn of(request: &Subject, patterns: &[PathPattern]) -> Self {
        let path = path::decoded(&request.path);
        let matching = patterns.iter().filter(|pattern| pattern.matches(&path));
        let path = match matching.max_by_key(|pattern| fixed_segments(pattern)) {
            Some(template) if !template.is_prefix() => template.text().to_owned(),
            Some(prefix) => without_ids(&path, prefix.segments().len()),
            None => without_ids(&path, 0),
        };
        let name = format!("{} {path}", request.method);
        Self(name[..name.floor_char_boundary(MAX_NAME_BYTES)].into())
    }

    pub(super) fn name(&self) -> &str {
        &self.0
    }
}

/// Of several patterns that match, the one with the most fixed segments fits best.
fn fixed_segments(pattern: &PathPattern) -> usize {
    pattern.segments().iter().filter(|segment| matches!(segment, Segment::Fixed(_))).count()
}

/// Replaces each segment that has a digit. The first `fixed` segments are in the configuration, so they are no ids.
fn without_ids(path: &str, fixed: usize) -> String {
    // As for a route, a trailing slash makes no difference.
    let path = path.strip_suffix('/').filter(|rest| !rest.is_empty()).unwrap_or(path);
    let segments = path.split('/').enumerate().take(MAX_NAME_BYTES).map(|(at, segment)| {
        let has_digit = segment.bytes().any(|byte| byte.is_ascii_digit());
        if at >= fixed && has_digit { ANY_ID } else { segment }
    });
    segments.collect::<Vec<_>>().join("/")
}
