//! The errors of `init`.

use std::io;

use crate::openapi::OpenApiError;

/// Why there is no new file.
#[derive(Debug, thiserror::Error)]
pub(crate) enum InitError {
    #[error("{flag}: {mistake}")]
    Mistake { flag: &'static str, mistake: String },
    #[error("{0} is missing; without a terminal, write it on the command line")]
    Unanswered(&'static str),
    #[error("--caller is missing; the OpenAPI file suggests {0}")]
    Unconfirmed(String),
    #[error(transparent)]
    OpenApi(#[from] OpenApiError),
    #[error(
        "no operation declares a key that a route can read; name it with --key NAME, or add \
         --all-writes or --all-writes=optional to protect each POST and PATCH{0}"
    )]
    NoKeys(String),
    #[error("the new file would have errors; correct the options or the OpenAPI file\n{0}")]
    Invalid(String),
    #[error("nothing was written, because the file could pay twice or leak a response\n\n{0}")]
    Dangerous(String),
    #[error("{0} exists already; add to it with --recipe, or name another file with --config")]
    Exists(String),
    #[error(
        "{0} exists already, and --for only writes a new file; name a file in another folder with \
         --config, and copy its routes, or add a recipe to a gateway's own file without --for"
    )]
    ExistsForTarget(String),
    #[error("{file} exists, and the recipe can't be added to it: {reason}")]
    NotAdded { file: String, reason: String },
    #[error(
        "{0} exists already, and a ledger may need it; `init` uses it only if the folder has no other \
         YAML file, and `private` has exactly the secrets that it would write; otherwise, name a file \
         in another folder with --config"
    )]
    SecretExists(String),
    #[error(
        "{0} exists already, and differs from what you gave; give the same again, or name a file in \
         another folder with --config"
    )]
    SecretDiffers(String),
    #[error("the recipe lacks `{0}`; that is a bug in oncegate, so please report it")]
    RecipeLacks(String),
    #[error("the system gives no random bytes for a secret")]
    NoRandomness,
    #[error("could not write {file}")]
    Unwritable { file: String, source: io::Error },
}

impl InitError {
    /// Whether other options or answers can help.
    pub(crate) fn is_usage(&self) -> bool {
        !matches!(self, Self::RecipeLacks(_) | Self::NoRandomness | Self::Unwritable { .. })
    }
}
