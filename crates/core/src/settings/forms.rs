//! The forms of values that several sections have.

use super::{
    shape::{Shape, Text},
    units::Measure,
};
use crate::{domain::KeyFormat, telemetry::KeyNaming, words};

pub const SECOND: u64 = 1_000;
pub(crate) const MINUTE: u64 = 60 * SECOND;
pub const HOUR: u64 = 60 * MINUTE;
pub const DAY: u64 = 24 * HOUR;
pub const KIB: u64 = 1 << 10;
pub const MIB: u64 = 1 << 20;
pub const GIB: u64 = 1 << 30;

/// A time to wait.
pub const TIMEOUT: Shape = Shape::Number(Measure::Duration, 1..=HOUR);

pub const COUNT: Shape = Shape::Number(Measure::Count, 1..=1_000_000);

pub const NAME: Text = Text {
    pattern: "[A-Za-z0-9][A-Za-z0-9._-]{0,127}",
    form: "up to 128 letters, digits, dots, underscores and dashes, a letter or digit first",
};

pub const PATH: Shape = Shape::Text(Text { pattern: ".+", form: "the path of a file" });

/// A token (RFC 9110 section 5.6.2).
pub const HEADER_NAME: &str = "[A-Za-z0-9!#$%&'*+.^_`|~-]+";

pub const HEADER: Shape =
    Shape::Text(Text { pattern: HEADER_NAME, form: "the name of a header, like `X-Api-Key`" });

pub const HEADERS: Shape = Shape::List(&HEADER);

/// A JSON pointer (RFC 6901) to a part of a document. An empty one would be the whole document.
pub const POINTER: &str = "(/([^~]|~[01])*)+";

words!(KeyFormat { Any = "any", Uuid = "uuid" });
words!(KeyNaming { Plain = "plain", Hashed = "hashed" });
