//! The library's layer, inside a program.

mod claims;
mod services;
mod settle;
