//! Tests of the real binary over real sockets. They count what the upstream executed.

mod callers;
mod init;
mod keys;
mod layer;
mod ledger;
mod lost_responses;
mod operator;
mod orders;
mod outcomes;
mod process;
mod proxy;
mod settings;
mod shadow;
mod telemetry;
mod tokens;
mod webhooks;
