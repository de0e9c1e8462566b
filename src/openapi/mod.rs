//! Reads OpenAPI files for `init` and `check`, and compares routes with their operations.

mod api;
mod arguments;
mod audit;
mod callers;
mod declared;
mod document;
mod key;
mod notes;
mod operation;
mod part;
mod schemas;
mod search;
mod servers;
mod sharing;

pub(crate) use self::{
    api::{Api, Options},
    arguments::OpenApi,
    callers::Callers,
    key::{DEFAULT_HEADER, Key},
};

/// Each text has the place and the remedy, in a form that is safe for a terminal.
#[derive(Debug, thiserror::Error)]
pub(crate) enum OpenApiError {
    #[error("{0}")]
    Unreadable(String),
    #[error("--key: no operation declares {0}; spell it as in the OpenAPI file")]
    UnusedKey(String),
    #[error(
        "the routes for this API {0}; split the OpenAPI file, or write routes with `path_prefix`"
    )]
    TooLarge(&'static str),
}
