//! Formats an event as one line of JSON, with its fields at the top level.
//!
//! `tracing-subscriber` writes the same bytes, apart from the sources of an error. But it checks and copies each
//! quote, name and value on its own, which is over a hundred times for a line of the access log.

use std::fmt;

use serde::{Serialize, Serializer, ser::SerializeMap};
use tracing::{
    Event, Subscriber,
    field::{Field, Visit},
};
use tracing_subscriber::{
    fmt::{
        FmtContext, FormatEvent, FormatFields,
        format::Writer,
        time::{FormatTime, SystemTime},
    },
    registry::LookupSpan,
};

#[derive(Debug)]
pub(super) struct JsonLines;

struct Line<'a> {
    timestamp: &'a str,
    event: &'a Event<'a>,
}

/// Adds the fields of an event to an object, until one fails.
struct Visitor<M: SerializeMap> {
    object: M,
    result: Result<(), M::Error>,
}

const TIMESTAMP_BYTES: usize = "2026-01-01T00:00:00.000000Z".len();

/// Most lines of the access log are shorter.
const USUAL_LINE_BYTES: usize = 512;

impl<S, N> FormatEvent<S, N> for JsonLines
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        _: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let mut timestamp = String::with_capacity(TIMESTAMP_BYTES);
        SystemTime.format_time(&mut Writer::new(&mut timestamp))?;
        let mut line = Vec::with_capacity(USUAL_LINE_BYTES);
        serde_json::to_writer(&mut line, &Line { timestamp: &timestamp, event })
            .map_err(|_| fmt::Error)?;
        line.push(b'\n');
        writer.write_str(str::from_utf8(&line).map_err(|_| fmt::Error)?)
    }
}

// === impl Line ===

impl Serialize for Line<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let metadata = self.event.metadata();
        let mut visitor = Visitor { object: serializer.serialize_map(None)?, result: Ok(()) };
        visitor.add("timestamp", self.timestamp);
        visitor.add("level", metadata.level().as_str());
        self.event.record(&mut visitor);
        visitor.add("target", metadata.target());
        visitor.result?;
        visitor.object.end()
    }
}

// === impl Visitor ===

impl<M: SerializeMap> Visitor<M> {
    fn add(&mut self, name: &str, value: impl Serialize) {
        if self.result.is_ok() {
            self.result = self.object.serialize_entry(name, &value);
        }
    }
}

impl<M: SerializeMap> Visit for Visitor<M> {
    fn record_bool(&mut self, field: &Field, value: bool) {
        self.add(field.name(), value);
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.add(field.name(), value);
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.add(field.name(), value);
    }

    fn record_f64(&mut self, field: &Field, value: f64) {
        self.add(field.name(), value);
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.add(field.name(), value);
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.add(field.name(), format_args!("{value:?}"));
    }
}

#[cfg(test)]
mod tests {
    use std::{
        error::Error,
        io::{self, Read},
        sync::Arc,
    };

    use oncegate_core::telemetry::capture;
    use tracing::{Dispatch, Level};

    use super::*;

    /// The lines of events with each kind of value. The digits of their timestamps are zeros.
    fn lines(dispatch: impl FnOnce(Arc<io::PipeWriter>) -> Dispatch) -> Vec<String> {
        let (mut reader, writer) = io::pipe().unwrap();
        capture::during(&dispatch(Arc::new(writer)), || {
            let (text, error) = ("\"a\\\n\u{1b}é\u{2028}", io::Error::other("no \"disk\""));
            tracing::error!(error = &error as &dyn Error, bytes = &b"a\xff"[..], "{text}");
            tracing::warn!(target: "own", text, shown = %text, debugged = ?text, none = None::<u8>);
            tracing::info!(yes = true, most = u64::MAX, least = i64::MIN, wide = u128::MAX);
            tracing::debug!(whole = 2.0, tiny = 1e-9, odd = f64::NAN, r#type = 1, level = "own");
            tracing::info_span!("span", id = 1).in_scope(|| tracing::trace!(""));
        });
        let mut text = String::new();
        reader.read_to_string(&mut text).unwrap();
        let timeless = |line: &str| {
            let (timestamp, rest) = line.split_once(',').unwrap();
            timestamp.replace(char::is_numeric, "0") + rest
        };
        text.split_inclusive('\n').map(timeless).collect()
    }

    #[test]
    fn each_line_is_what_tracing_subscriber_writes() {
        let builder =
            |pipe| tracing_subscriber::fmt().with_max_level(Level::TRACE).with_writer(pipe).json();
        let expected = lines(|pipe| {
            builder(pipe).flatten_event(true).with_current_span(false).with_span_list(false).into()
        });
        assert_eq!(expected.len(), 5);
        assert_eq!(lines(|pipe| builder(pipe).event_format(JsonLines).into()), expected);
    }
}
