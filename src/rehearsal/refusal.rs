//! Why a rehearsal doesn't begin.

use crate::config::{ConfigError, render_errors};

#[derive(Debug)]
pub(crate) enum Refusal {
    /// The file has errors, or would have them after the switch.
    Config(Vec<ConfigError>),
    /// The options are wrong, or this machine lacks something.
    Usage(String),
}

const AS_PROTECTED: &str =
    "note: a rehearsal checks the file as if each `mode: watch` were `mode: protect`\n";

// === impl Refusal ===

impl Refusal {
    pub(crate) fn text(&self) -> String {
        match self {
            Self::Config(errors) => {
                let is_in_route = errors.iter().any(|error| error.field().starts_with("routes"));
                render_errors(errors) + if is_in_route { AS_PROTECTED } else { "" }
            }
            Self::Usage(text) => format!("oncegate: {text}\n"),
        }
    }
}
