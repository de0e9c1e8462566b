//! Reads the configuration file, and explains each error with its line.

mod agreement;
mod check;
mod diagnostic;
mod effective;
mod environment;
mod fields;
mod first;
mod model;
mod path_pattern;
mod reader;
mod reload;
mod report;
mod schema;
mod shape;
mod source;
mod tree;
mod units;
mod warnings;
mod words;

use std::{io, path::Path};

pub(crate) use self::agreement::shared::SharedRules;
pub use self::{
    agreement::Agreement,
    diagnostic::{ConfigError, Warning},
    environment::{Environment, ProcessEnvironment},
    first::FirstConfig,
    model::{
        Admin, Bypass, Config, Ledger, LedgerKind, Limits, Listen, ListenTls, Log, Route, Tracing,
    },
    report::{Report, check, render_errors, render_warnings},
    schema::schema,
};
use self::{
    check::Checker,
    diagnostic::Diagnostics,
    shape::Shape,
    source::{Place, Source, Span},
};

/// The result of reading a valid file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Loaded {
    pub config: Config,
    /// In the order of the file.
    pub warnings: Vec<Warning>,
}

/// The largest configuration file, in bytes.
const MAX_FILE: u64 = 1 << 20;

/// Reads the file at `path`.
///
/// # Errors
///
/// All errors of the file, in its order. If the file isn't YAML, only the first. They never contain
/// a value from the environment.
pub fn load(path: &Path, environment: &dyn Environment) -> Result<Loaded, Vec<ConfigError>> {
    let file = path.display().to_string();
    let bytes = read_file(path).map_err(|error| vec![ConfigError::unreadable(&file, &error)])?;
    parse(&file, &bytes, environment)
}

/// Reads a configuration from `bytes`. `file` is its name in errors.
///
/// # Errors
///
/// The same as for [`load`].
pub fn parse(
    file: &str,
    bytes: &[u8],
    environment: &dyn Environment,
) -> Result<Loaded, Vec<ConfigError>> {
    let text = String::from_utf8_lossy(bytes);
    let text = text.strip_prefix('\u{feff}').unwrap_or(&text);
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    let source = Source::new(file, &text);
    let diagnostics = Diagnostics::new(&source);
    if std::str::from_utf8(bytes).is_err() {
        let place = place_of_replacement(&text);
        diagnostics.error(Span::at(place), "", "is not UTF-8", "save the file as UTF-8");
        return Err(diagnostics.into_errors());
    }
    let Some(mut tree) = tree::parse(&text, &diagnostics) else {
        return Err(diagnostics.into_errors());
    };
    let span = tree.span;
    Checker { diagnostics: &diagnostics, environment }.check(
        &mut tree,
        span,
        "",
        &Shape::Section(fields::FILE),
    );
    let config = reader::read(&tree, &diagnostics);
    let errors = diagnostics.into_errors();
    match config {
        Some(config) if errors.is_empty() => {
            let warnings = warnings::of(&config, &tree, &source);
            Ok(Loaded { config, warnings })
        }
        Some(_) | None => Err(errors),
    }
}

fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    use io::Read;
    let mut bytes = Vec::new();
    // A device or a pipe may never end.
    std::fs::File::open(path)?.take(MAX_FILE + 1).read_to_end(&mut bytes)?;
    if u64::try_from(bytes.len()).is_ok_and(|length| length <= MAX_FILE) {
        Ok(bytes)
    } else {
        Err(io::Error::new(io::ErrorKind::FileTooLarge, "it is over 1 MiB"))
    }
}

fn place_of_replacement(text: &str) -> Place {
    let before = text.split('\u{fffd}').next().unwrap_or_default();
    let line = before.split('\n').count();
    let column = before.rsplit('\n').next().unwrap_or_default().chars().count() + 1;
    Place { line, column }
}
