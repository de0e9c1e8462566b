//! Formats the fields of an event as text for people. Quotes and escapes values where necessary,
//! because callers choose some of them and could otherwise forge fields or lines.

use std::{error::Error, fmt};

use oncegate_core::telemetry::Chain;
use tracing::field::{Field, Visit};
use tracing_subscriber::{
    field::RecordFields,
    fmt::{FormatFields, format::Writer},
};

#[derive(Debug)]
pub(super) struct TextFields;

struct Visitor<'a> {
    writer: Writer<'a>,
    separator: &'static str,
    result: fmt::Result,
}

impl<'a> FormatFields<'a> for TextFields {
    fn format_fields<R: RecordFields>(&self, writer: Writer<'a>, fields: R) -> fmt::Result {
        let mut visitor = Visitor { writer, separator: "", result: Ok(()) };
        fields.record(&mut visitor);
        visitor.result
    }
}

// === impl Visitor ===

impl Visitor<'_> {
    fn write(&mut self, text: fmt::Arguments<'_>) {
        if self.result.is_ok() {
            self.result = write!(self.writer, "{}{text}", self.separator);
            self.separator = " ";
        }
    }
}

impl Visit for Visitor<'_> {
    fn record_str(&mut self, field: &Field, value: &str) {
        self.write(format_args!("{field}={value:?}"));
    }

    fn record_error(&mut self, field: &Field, error: &(dyn Error + 'static)) {
        self.record_str(field, &Chain(error).to_string());
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        let text = format!("{value:?}");
        let is_plain = |c: char| c.is_ascii_graphic() && !matches!(c, '"' | '=' | '\\');
        if field.name() == "message" {
            self.write(format_args!("{}", text.replace(char::is_control, " ")));
        } else if text.chars().all(is_plain) {
            self.write(format_args!("{field}={text}"));
        } else {
            self.record_str(field, &text);
        }
    }
}
