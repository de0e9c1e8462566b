//! The section `log`.

use oncegate_core::{
    section,
    settings::{Field, Shape, Words},
    telemetry::KeyNaming,
    words,
};
use tracing::Level;

use crate::telemetry::log::Format;

section! {
    fn read(log);

    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct Log {
        pub format: Format = Field::default(
            "format",
            "json",
            Shape::OneOf(Format::WORDS),
            "`json` is for programs, `text` for people.",
        ),
        pub level: Level = Field::default(
            "level",
            "info",
            Shape::OneOf(&["error", "warn", "info", "debug", "trace"]),
            "How much to log, from `error` (least) through `warn`, `info` and `debug` to `trace` (most). With `info`, each request has one line. `debug` adds each change of a key's lock.",
        ) => log.get("level").and_then(|level| level.text()?.parse().ok()),
        pub keys: KeyNaming = Field::default(
            "keys",
            "plain",
            Shape::OneOf(KeyNaming::WORDS),
            "`plain` logs idempotency keys, `hashed` only their ids.",
        ),
    }
}

words!(Format { Json = "json", Text = "text" });
