//! Times, and periods of time.

use oncegate_core::domain::Timestamp;
use time::{OffsetDateTime, format_description::well_known::Rfc3339};

/// A Unix time or a duration, in milliseconds.
pub(crate) type Millis = i64;

pub(super) const SECOND: Millis = 1000;
pub(super) const MINUTE: Millis = 60 * SECOND;
pub(super) const HOUR: Millis = 60 * MINUTE;

/// How far the clocks of the gateway and the API may differ.
pub(super) const SKEW: Millis = 5 * SECOND;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Span {
    pub(super) start: Millis,
    pub(super) end: Millis,
}

/// Spans that may overlap.
#[derive(Debug)]
pub(super) struct Periods {
    /// They are sorted, and apart from each other.
    merged: Vec<Span>,
}

/// Reads a time by RFC 3339, which must have its zone.
pub(crate) fn read_time(text: &str) -> Option<Millis> {
    let time = OffsetDateTime::parse(text, &Rfc3339).ok()?;
    Some(time.unix_timestamp() * SECOND + Millis::from(time.millisecond()))
}

/// Like `2026-12-30T06:00:00.000Z`.
pub(super) fn rfc3339(time: Millis) -> String {
    Timestamp::from_millis(time.try_into().unwrap_or_default()).to_rfc3339()
}

/// Like `2026-12-30 06:00:00 UTC`.
pub(super) fn utc(time: Millis) -> String {
    let text = rfc3339(time);
    format!("{} {} UTC", &text[..10], &text[11..19])
}

// === impl Span ===

impl Span {
    pub(super) const fn new(start: Millis, end: Millis) -> Self {
        Self { start, end }
    }

    pub(super) const fn at(time: Millis) -> Self {
        Self::new(time, time)
    }

    /// Whether a row with this time can be from `span`, by the gateway's clock.
    pub(super) const fn may_be_within(self, span: Self) -> bool {
        self.end > span.start - SKEW && self.start <= span.end + SKEW
    }
}

// === impl Periods ===

impl Periods {
    pub(super) fn touch(&self, span: Span) -> bool {
        let begun = self.merged.partition_point(|period| period.start <= span.end);
        self.merged[..begun].last().is_some_and(|period| period.end >= span.start)
    }

    pub(super) fn contain(&self, time: Millis) -> bool {
        self.touch(Span::at(time))
    }
}

impl FromIterator<Span> for Periods {
    fn from_iter<I: IntoIterator<Item = Span>>(spans: I) -> Self {
        let mut merged = Vec::from_iter(spans);
        merged.sort_unstable();
        merged.dedup_by(|later, earlier| {
            let overlaps = later.start <= earlier.end;
            if overlaps {
                earlier.end = earlier.end.max(later.end);
            }
            overlaps
        });
        Self { merged }
    }
}
