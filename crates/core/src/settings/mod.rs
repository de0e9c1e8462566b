//! The tools with which each part declares, reads and checks its settings.

pub mod certificates;
mod check;
mod diagnostic;
mod environment;
pub mod forms;
mod meant;
mod scalar;
pub mod secret_file;
pub mod secrets;
mod section;
mod shape;
pub mod source;
pub mod stray;
pub mod tree;
mod units;
mod value;
mod warnings;
mod words;

pub(crate) use self::words::quote;
pub use self::{
    check::Checker,
    diagnostic::{ConfigError, Diagnostics, MAX_DIAGNOSTICS, Warning, is_unknown_at_top},
    environment::{Environment, ProcessEnvironment, References},
    meant::meant,
    section::{Plain, PlainKind, Words},
    shape::{ALTERNATIVES, FLAGS, Field, IGNORED_PREFIX, Presence, Shape, Text, has_alternatives},
    units::Measure,
    value::{Value, is_name},
    warnings::{Danger, Fact, Findings, Name, Stated, Statement, Subject, Warnings, is_local},
    words::{cite, is_invisible, one_of, visible},
};
