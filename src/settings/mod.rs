//! The tools with which each part declares, reads and checks its settings.

pub(crate) mod certificates;
mod check;
mod diagnostic;
mod environment;
pub(crate) mod forms;
mod meant;
mod secret_file;
pub(crate) mod secrets;
mod section;
mod shape;
pub(crate) mod source;
pub(crate) mod stray;
pub(crate) mod tree;
mod units;
mod value;
mod warnings;
mod words;

pub(crate) use self::{
    check::Checker,
    diagnostic::{Diagnostics, MAX_DIAGNOSTICS},
    environment::References,
    meant::meant,
    section::{Plain, Words},
    shape::{ALTERNATIVES, FLAGS, Field, IGNORED_PREFIX, Presence, Shape, Text, has_alternatives},
    units::Measure,
    value::{NAME_FORM, Value, is_name},
    warnings::{Name, Warnings, is_local},
    words::{cite, one_of, quote, visible},
};
pub use self::{
    diagnostic::{ConfigError, Warning},
    environment::{Environment, ProcessEnvironment},
};
