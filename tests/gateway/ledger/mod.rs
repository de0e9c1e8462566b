//! The embedded ledger and its file.

mod access;
mod encryption;
mod file;
mod id;
mod nfs;
