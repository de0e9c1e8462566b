//! Replaces `${NAME}`, `${NAME:-default}` and `${file:PATH}` in values.

use std::{
    cell::RefCell,
    collections::BTreeMap,
    env::VarError,
    path::{Path, PathBuf},
};

use super::secret_file::{self, FileError};

/// The source of the values of `${NAME}`.
pub trait Environment {
    /// # Errors
    ///
    /// The variable is not set, or its value is not UTF-8, as for [`std::env::var`].
    fn variable(&self, name: &str) -> Result<String, VarError>;
}

/// The environment of this process.
#[derive(Clone, Copy, Debug, Default)]
pub struct ProcessEnvironment;

/// The sources of the references of one configuration.
pub struct References<'a> {
    environment: &'a dyn Environment,
    folder: &'a Path,
    /// Each file is read once, so that all settings get the same value while it is being replaced.
    files: RefCell<BTreeMap<PathBuf, Result<String, FileError>>>,
    are_replaced: bool,
}

/// Why a reference could not be replaced. No variant contains the value of a variable or a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReferenceError {
    Unset(String),
    NotUnicode(String),
    Malformed,
    MalformedPath,
    File(PathBuf, FileError),
}

// === impl Environment ===

impl Environment for ProcessEnvironment {
    fn variable(&self, name: &str) -> Result<String, VarError> {
        std::env::var(name)
    }
}

impl Environment for BTreeMap<String, String> {
    fn variable(&self, name: &str) -> Result<String, VarError> {
        self.get(name).cloned().ok_or(VarError::NotPresent)
    }
}

// === impl ReferenceError ===

impl ReferenceError {
    pub(super) fn wrong(&self) -> String {
        match self {
            Self::Unset(name) => format!("`${{{name}}}` is not set in the environment"),
            Self::NotUnicode(name) => format!("`${{{name}}}` is not UTF-8 in the environment"),
            Self::Malformed => "`${` does not start a valid reference".to_owned(),
            Self::MalformedPath => "`${file:` needs a plain path".to_owned(),
            Self::File(path, error) => format!("the file `{}` {error}", path.display()),
        }
    }

    pub(super) fn right(&self) -> String {
        match self {
            Self::Unset(name) => format!("set it, or write `${{{name}:-default}}`"),
            Self::NotUnicode(_) => "set it to UTF-8 text".to_owned(),
            Self::Malformed => {
                "write `${NAME}` or `${NAME:-default}`, or `$${` for a plain `${`".to_owned()
            }
            Self::MalformedPath => {
                "write `${file:PATH}`, without a default or another reference in it".to_owned()
            }
            Self::File(_, error) => error.right().to_owned(),
        }
    }
}

// === impl References ===

impl<'a> References<'a> {
    /// Relative paths begin at `folder`.
    pub fn new(environment: &'a dyn Environment, folder: &'a Path) -> Self {
        Self { environment, folder, files: RefCell::default(), are_replaced: true }
    }

    /// For a file in which `${NAME}` has a meaning of its own. Each value stays as it is written.
    pub fn none() -> Self {
        Self { are_replaced: false, ..Self::new(&ProcessEnvironment, Path::new("")) }
    }

    pub fn variable(&self, name: &str) -> Option<String> {
        self.environment.variable(name).ok()
    }

    /// Replaces every reference in `written`. As in a shell, the default also replaces an empty
    /// value. References inside the values are left alone.
    pub fn substitute(&self, written: &str) -> Result<String, ReferenceError> {
        if !self.are_replaced {
            return Ok(written.to_owned());
        }
        replace(written, |reference| match path_in(reference) {
            Some(path) => self.file(path),
            None => variable(reference, self.environment),
        })
    }

    fn file(&self, path: &str) -> Result<String, ReferenceError> {
        if path.is_empty() || path.contains(":-") || path.contains("${") {
            return Err(ReferenceError::MalformedPath);
        }
        let (path, mut files) = (self.folder.join(path), self.files.borrow_mut());
        let read = files.entry(path.clone()).or_insert_with_key(|path| secret_file::read(path));
        read.clone().map_err(|error| ReferenceError::File(path, error))
    }
}

/// What stands between the braces of each reference.
pub(super) fn references(written: &str) -> Vec<String> {
    let mut found = Vec::new();
    let replaced = replace(written, |reference| {
        found.push(reference.to_owned());
        Ok(String::new())
    });
    replaced.map_or_else(|_| Vec::new(), |_| found)
}

pub(super) fn is_file(reference: &str) -> bool {
    path_in(reference).is_some()
}

/// `${file:-default}` is the variable `file` with a default.
fn path_in(reference: &str) -> Option<&str> {
    reference.strip_prefix("file:").filter(|path| !path.starts_with('-'))
}

fn replace(
    written: &str,
    mut look_up: impl FnMut(&str) -> Result<String, ReferenceError>,
) -> Result<String, ReferenceError> {
    let mut value = String::with_capacity(written.len());
    let mut rest = written;
    while let Some(dollar) = rest.find('$') {
        value.push_str(&rest[..dollar]);
        rest = &rest[dollar..];
        if let Some(after) = rest.strip_prefix("$${") {
            value.push_str("${");
            rest = after;
        } else if let Some(after) = rest.strip_prefix("${") {
            let (reference, after) = after.split_once('}').ok_or(ReferenceError::Malformed)?;
            value.push_str(&look_up(reference)?);
            rest = after;
        } else {
            value.push('$');
            rest = &rest[1..];
        }
    }
    value.push_str(rest);
    Ok(value)
}

fn variable(reference: &str, environment: &dyn Environment) -> Result<String, ReferenceError> {
    let (name, default) = match reference.split_once(":-") {
        Some((name, default)) => (name, Some(default)),
        None => (reference, None),
    };
    let is_name = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
        && name.bytes().next().is_some_and(|byte| !byte.is_ascii_digit());
    if !is_name {
        return Err(ReferenceError::Malformed);
    }
    match (environment.variable(name), default) {
        (Ok(value), Some(default)) if value.is_empty() => Ok(default.to_owned()),
        (Ok(value), _) => Ok(value),
        (Err(VarError::NotPresent), Some(default)) => Ok(default.to_owned()),
        (Err(VarError::NotPresent), None) => Err(ReferenceError::Unset(name.to_owned())),
        (Err(VarError::NotUnicode(_)), _) => Err(ReferenceError::NotUnicode(name.to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An environment in which no value is UTF-8.
    struct Foreign;

    impl Environment for Foreign {
        fn variable(&self, _name: &str) -> Result<String, VarError> {
            Err(VarError::NotUnicode("secret".into()))
        }
    }

    fn substitute(written: &str, environment: &dyn Environment) -> Result<String, ReferenceError> {
        References::new(environment, Path::new("")).substitute(written)
    }

    #[test]
    fn a_value_that_is_not_text_is_an_error_even_where_a_default_is_written() {
        let error = substitute("${NAME:-default}", &Foreign).unwrap_err();
        assert_eq!(error, ReferenceError::NotUnicode("NAME".to_owned()));
        assert!(!error.wrong().contains("secret"));
    }

    #[test]
    fn only_whole_references_are_replaced() {
        let environment = BTreeMap::from([("A".to_owned(), "x".to_owned())]);
        let replaced = |text| substitute(text, &environment);
        assert_eq!(replaced("$A $ {A} ${A}${A}$").unwrap(), "$A $ {A} xx$");
        assert_eq!(replaced("${A:-b}${B:-c:-d}${B:-}").unwrap(), "xc:-d");
        for text in ["${", "${}", "${A", "${A B}", "${A-b}", "${:-b}", "${É}", "${A${A}}"] {
            assert_eq!(replaced(text), Err(ReferenceError::Malformed), "{text}");
        }
    }
}
