//! Reads a file into a [`Config`].

use std::path::Path;

use crate::config::{Config, ConfigError, Environment, Setup, Warning};

/// The result of reading a valid file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Loaded {
    pub config: Config,
    /// In the order of the file.
    pub warnings: Vec<Warning>,
}

/// Reads the file at `path`.
///
/// # Errors
///
/// All errors of the file, in its order. A setting that [`Config`] has no field for is an error, too,
/// because the gateway would run without it.
pub fn load(path: &Path, environment: &dyn Environment) -> Result<Loaded, Vec<ConfigError>> {
    Setup::load(path, environment).and_then(convert)
}

/// Reads a configuration from `bytes`, like [`load`]. `file` is its name in errors.
pub fn parse(
    file: &str,
    bytes: &[u8],
    environment: &dyn Environment,
) -> Result<Loaded, Vec<ConfigError>> {
    Setup::parse(file, bytes, environment).and_then(convert)
}

fn convert(Setup { config, warnings, refusals, .. }: Setup) -> Result<Loaded, Vec<ConfigError>> {
    if refusals.is_empty() { Ok(Loaded { config, warnings }) } else { Err(refusals) }
}
