//! Tests that need a whole file.

mod bypass;
mod comparison;
mod defaults;
mod every_setting;
mod healing;
mod key_rules;
mod keys;
mod lending;
mod many_routes;
mod meaning;
mod mutations;
mod networks;
mod pause;
mod reload;
mod secret_files;
mod secrets;
mod spellings;
mod stores;
mod support;
mod tls;
mod undecided;
