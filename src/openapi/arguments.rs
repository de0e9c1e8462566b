//! The options with which `init` and `check` read OpenAPI files.

use std::path::PathBuf;

use clap::{Args, ValueEnum, builder::NonEmptyStringValueParser};
use oncegate_tower::routing::pattern::PathPattern;

use super::{Api, OpenApiError, Options};

#[derive(Args, Debug)]
pub(crate) struct OpenApi {
    /// One or more files that describe the API: OpenAPI 3.0 to 3.2 or Swagger 2.0, as JSON or YAML.
    #[arg(long, value_name = "FILE", num_args = 1..)]
    openapi: Vec<PathBuf>,
    /// Another name that the key has in the OpenAPI file, like `Request-Id`. Can be repeated.
    #[arg(long, value_name = "NAME", requires = "openapi")]
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) key: Vec<String>,
    /// Each POST and PATCH that declares no key needs an `Idempotency-Key`, or may have one.
    #[arg(long, value_name = "KEY", requires = "openapi", require_equals = true)]
    #[arg(num_args = 0..=1, default_missing_value = "required")]
    all_writes: Option<Presence>,
    /// What clients write before each path of the OpenAPI file, instead of the path in its `servers`.
    #[arg(long, value_name = "PATH", requires = "openapi", value_parser = base_path)]
    base_path: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Presence {
    Required,
    Optional,
}

fn base_path(text: &str) -> Result<String, String> {
    PathPattern::template(text).map_err(|it| format!("{}; {}", it.wrong, it.right))?;
    Ok(text.to_owned())
}

// === impl OpenApi ===

impl OpenApi {
    /// The flags that were given without a file to apply them to.
    pub(crate) fn unused_flags(&self) -> impl Iterator<Item = &'static str> {
        let Self { openapi, key, all_writes, base_path } = self;
        let flags = [
            ("--key", !key.is_empty()),
            ("--all-writes", all_writes.is_some()),
            ("--base-path", base_path.is_some()),
        ];
        flags
            .into_iter()
            .filter_map(move |(flag, is_given)| (is_given && openapi.is_empty()).then_some(flag))
    }

    /// `None` without `--openapi`.
    pub(crate) fn load(&self) -> Result<Option<Api>, OpenApiError> {
        if self.openapi.is_empty() {
            return Ok(None);
        }
        let options = Options { keys: &self.key, base_path: self.base_path.as_deref() };
        let mut api = Api::load(&self.openapi, options)?;
        if let Some(key) = self.all_writes {
            api.protect_all_writes(key == Presence::Required);
        }
        Ok(Some(api))
    }
}
