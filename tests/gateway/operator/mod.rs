//! How operators see keys and decide about them.

mod admin_tls;
mod cli;
mod console;
pub(crate) mod decisions;
mod double_charges;
pub(crate) mod fake_admin;
pub(crate) mod find;
mod find_amounts;
mod find_callers;
mod kept_names;
mod lists;
mod many_keys;
mod not_replayed;
mod numbers;
mod operator_file;
mod references;
pub(crate) mod roles;
mod scripts;
mod sso;
mod stored_failures;
mod verdicts;
