//! Describes the fields of a rule for responses.

use super::{HEADER_NAME, POINTER};
use crate::settings::{Field, Measure, Shape, Text};

/// Everything is read as text. The other shapes let editors accept values without quotes.
const VALUE: Shape = Shape::AnyOf(&[
    Shape::Text(Text { pattern: ".+", form: "write the value that must be there" }),
    Shape::Flag,
    Shape::Number(Measure::Count, 0..=u32::MAX as u64),
]);

pub(super) const RESPONSE_RULE: &[Field] = &[
    Field::optional(
        "status",
        Shape::AnyOf(&[
            Shape::Number(Measure::Count, 200..=599),
            Shape::OneOf(&["2xx", "3xx", "4xx", "5xx"]),
        ]),
        "The status of the response, or its class: `2xx`, `3xx`, `4xx` or `5xx`. By default, any status fits.",
    ),
    Field::optional(
        "header",
        Shape::Map(&Text { pattern: HEADER_NAME, form: "write the name of a header" }, &VALUE),
        "Headers of the response, each with its whole value. Letter case doesn't matter.",
    ),
    Field::optional(
        "body",
        Shape::Map(&Text { pattern: POINTER, form: "write a JSON pointer, like `/code`" }, &VALUE),
        "JSON pointers into the response, each with the value that must be there. Bodies of up to 512 KiB are read.",
    ),
    Field::mandatory(
        "then",
        Shape::OneOf(&["store", "release", "unknown"]),
        "`store` replays the response to retries. `release` lets retries run. `unknown` refuses retries.",
    ),
];
