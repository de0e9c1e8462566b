//! Sends the requests of scripts and of foreign web pages to the API, over a ledger in memory.

mod access;
mod audit;
mod census;
mod console;
pub(in crate::admin) mod directory;
mod find;
mod keys;
mod list;
mod support;
