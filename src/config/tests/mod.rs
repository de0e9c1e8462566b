//! Tests that need a whole file.

mod agreement;
mod bypass;
mod comparison;
mod defaults;
mod every_setting;
mod healing;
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
