//! The output of `oncegate check`.

use std::{fmt::Display, path::Path};

use oncegate_core::settings::{
    ConfigError, Environment, MAX_DIAGNOSTICS, Warning, is_unknown_at_top, visible,
};

use super::setup::Setup;

/// What `oncegate check` prints, and whether the gateway would start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// All errors, or all warnings if there is none, and a summary.
    pub text: String,
    pub passes: bool,
}

const ACCEPT: &str = "; to accept one, write its name into `allow`";

/// A file with unknown settings at its top level was probably written by guessing.
const INIT: &str = "note: to start from a valid file, run `oncegate init` in an empty folder\n";

/// Reads the file at `path` like a start of the gateway, and explains what is wrong.
pub fn check(path: &Path, environment: &dyn Environment) -> Report {
    Report::of(path, &Setup::load(path, environment).and_then(Setup::strict))
}

impl Report {
    pub(crate) fn of(path: &Path, loaded: &Result<Setup, Vec<ConfigError>>) -> Self {
        let file = visible(&path.display().to_string());
        match loaded {
            Ok(loaded) => {
                let mut diagnostics = render_warnings(&loaded.warnings);
                diagnostics.extend(loaded.suggestions.iter().flat_map(|it| ["note: ", it, "\n"]));
                let found = counted(loaded.warnings.len(), "warning");
                let accept = if loaded.warnings.is_empty() { "" } else { ACCEPT };
                Self {
                    text: format!("{diagnostics}{file}: passes, {found}{accept}\n"),
                    passes: true,
                }
            }
            Err(errors) => {
                let diagnostics = render_errors(errors);
                let found = counted(errors.len(), "error");
                Self { text: format!("{diagnostics}{file}: {found}\n"), passes: false }
            }
        }
    }
}

/// Formats warnings, each with its place in the file.
pub fn render_warnings(warnings: &[Warning]) -> String {
    lines(warnings)
}

/// Formats errors, each with its place in the file.
pub fn render_errors(errors: &[ConfigError]) -> String {
    lines(errors) + if errors.iter().any(is_unknown_at_top) { INIT } else { "" }
}

fn lines(diagnostics: &[impl Display]) -> String {
    diagnostics.iter().flat_map(|diagnostic| [diagnostic.to_string(), "\n".to_owned()]).collect()
}

fn counted(count: usize, noun: &str) -> String {
    match count {
        0 => format!("no {noun}s"),
        1 => format!("1 {noun}"),
        // The last one only says that there are more.
        _ if count > MAX_DIAGNOSTICS => format!("more than {MAX_DIAGNOSTICS} {noun}s"),
        _ => format!("{count} {noun}s"),
    }
}
