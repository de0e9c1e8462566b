//! Errors and warnings about the file, each with its place.

use std::{
    cell::{Cell, RefCell},
    fmt,
};

use super::{
    source::{Place, Source, Span},
    words::visible,
};

/// An error that keeps the gateway from starting.
///
/// Prints `FILE:LINE:COLUMN: field: what is wrong; what to write`, then the line with carets below the
/// error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigError(Diagnostic);

/// A valid setting that is usually a mistake. Prints like a [`ConfigError`], with `warning: ` before
/// the field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Warning(Diagnostic, Option<&'static str>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct Diagnostic {
    file: String,
    /// `None` if the file could not be read.
    place: Option<Place>,
    field: String,
    text: String,
    excerpt: String,
    is_unknown_at_top: bool,
}

/// Collects the errors of a file while it is read.
#[derive(Debug)]
pub struct Diagnostics<'a> {
    source: &'a Source,
    /// At most [`MAX_DIAGNOSTICS`].
    errors: RefCell<Vec<ConfigError>>,
    /// The place of the first error above the limit.
    more: Cell<Option<Span>>,
}

/// How many errors or warnings are reported at most, because each one takes time to format.
pub const MAX_DIAGNOSTICS: usize = 200;

/// Replaces the name of the field in a diagnostic about the whole file.
pub(crate) const WHOLE_FILE: &str = "file";

/// Whether `error` is about an unknown setting at the top level of the file.
pub fn is_unknown_at_top(error: &ConfigError) -> bool {
    error.0.is_unknown_at_top
}

// === impl ConfigError ===

impl ConfigError {
    /// The dotted path of the field, like `routes[0].idempotency.scope`.
    pub fn field(&self) -> &str {
        &self.0.field
    }

    /// What is wrong, and what to write.
    pub fn text(&self) -> &str {
        &self.0.text
    }

    /// Line and column, both from 1. `None` if the error is about the whole file.
    pub fn place(&self) -> Option<(usize, usize)> {
        self.0.place.map(|place| (place.line, place.column))
    }

    pub(crate) fn new(source: &Source, span: Span, field: &str, text: &str) -> Self {
        Self(Diagnostic::new(source, span, field, text))
    }

    pub fn unreadable(file: &str, error: &std::io::Error) -> Self {
        let wrong = format!("cannot be read: {error}");
        let right = "name an existing file that this user can read";
        Self::of_file(file, &wrong, right)
    }

    /// An error without a place.
    pub fn of_file(file: &str, wrong: &str, right: &str) -> Self {
        Self(Diagnostic {
            file: visible(file),
            place: None,
            field: WHOLE_FILE.to_owned(),
            text: visible(&format!("{wrong}; {right}")),
            excerpt: String::new(),
            is_unknown_at_top: false,
        })
    }
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.write(f, "")
    }
}

// === impl Warning ===

impl Warning {
    /// The dotted path of the field, like `routes[0].idempotency.scope`.
    pub fn field(&self) -> &str {
        &self.0.field
    }

    pub fn text(&self) -> &str {
        &self.0.text
    }

    /// The name for `allow`, with which the text ends.
    pub fn name(&self) -> Option<&str> {
        self.1
    }

    pub(crate) fn new(source: &Source, span: Span, field: &str, text: &str) -> Self {
        Self(Diagnostic::new(source, span, field, text), None)
    }

    /// A warning that a file can allow by its `name`.
    pub(crate) fn named(mut self, name: &'static str) -> Self {
        self.0.text.extend([" [", name, "]"]);
        Self(self.0, Some(name))
    }

    pub(crate) fn place(&self) -> Option<Place> {
        self.0.place
    }
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.write(f, "warning: ")
    }
}

// === impl Diagnostic ===

impl Diagnostic {
    fn new(source: &Source, span: Span, field: &str, text: &str) -> Self {
        Self {
            file: visible(source.file()),
            place: Some(span.start),
            field: visible(field),
            text: visible(text),
            excerpt: source.excerpt(span),
            is_unknown_at_top: false,
        }
    }

    fn write(&self, f: &mut fmt::Formatter<'_>, kind: &str) -> fmt::Result {
        let Self { file, place, field, text, excerpt, .. } = self;
        match place {
            Some(Place { line, column }) => {
                write!(f, "{file}:{line}:{column}: {kind}{field}: {text}\n{excerpt}")
            }
            None => write!(f, "{file}: {kind}{field}: {text}"),
        }
    }
}

// === impl Diagnostics ===

impl<'a> Diagnostics<'a> {
    pub fn new(source: &'a Source) -> Self {
        Self { source, errors: RefCell::default(), more: Cell::default() }
    }

    pub fn error(&self, span: Span, field: &str, wrong: &str, right: &str) {
        self.add(span, field, wrong, right, false);
    }

    pub(super) fn add(
        &self,
        span: Span,
        field: &str,
        wrong: &str,
        right: &str,
        is_unknown_at_top: bool,
    ) {
        let field = if field.is_empty() { WHOLE_FILE } else { field };
        let mut errors = self.errors.borrow_mut();
        if errors.len() >= MAX_DIAGNOSTICS {
            self.more.set(self.more.get().or(Some(span)));
            return;
        }
        let mut error = ConfigError::new(self.source, span, field, &format!("{wrong}; {right}"));
        error.0.is_unknown_at_top = is_unknown_at_top;
        // Several rules can find the same error.
        if !errors.contains(&error) {
            errors.push(error);
        }
    }

    /// Whether an error was left out.
    pub(super) fn has_too_many(&self) -> bool {
        self.more.get().is_some()
    }

    /// The errors in the order of the file. If there were too many, the last one says so.
    pub fn into_errors(self) -> Vec<ConfigError> {
        let mut errors = self.errors.into_inner();
        errors.sort_by_key(|error| error.0.place);
        if let Some(span) = self.more.get() {
            let text = format!("there are more than {MAX_DIAGNOSTICS} errors; correct these first");
            errors.push(ConfigError(Diagnostic::new(self.source, span, WHOLE_FILE, &text)));
        }
        errors
    }
}
