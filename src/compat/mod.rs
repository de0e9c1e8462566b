//! Public items of releases that the engine has outgrown. Each converts to the private item in its place.
//!
//! Their old modules re-export them. Nothing else in the crate uses them.

pub(crate) mod agreement;
pub(crate) mod app;
pub(crate) mod config;
pub(crate) mod ledger;
pub(crate) mod moved;
pub(crate) mod probe;
pub(crate) mod route;
