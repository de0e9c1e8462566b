//! An HTTP reverse proxy that makes retries safe: each `Idempotency-Key` runs at most once.
//!
//! Each module is a room on a floor of `docs/architecture.md`, and uses only rooms on lower floors.

pub mod cli;

mod compat;
pub mod demo;

pub mod app;

pub mod config;

pub mod admin;
pub mod server;

pub mod gateway;

pub mod arbiter;

pub mod ledger;

pub mod tls;

pub mod telemetry;

pub mod domain;

mod client;

/// An error from a library or a lower layer that no caller needs to match on.
pub type BoxError = Box<dyn std::error::Error + Send + Sync>;
