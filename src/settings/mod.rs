//! The tools with which each part declares, reads and checks its settings.

mod check;
mod diagnostic;
mod environment;
pub(crate) mod forms;
mod meant;
mod secret_file;
pub(crate) mod secrets;
mod shape;
pub(crate) mod source;
pub(crate) mod stray;
pub(crate) mod tree;
mod units;
mod value;
mod words;

pub(crate) use self::{
    check::Checker,
    diagnostic::{Diagnostics, MAX_DIAGNOSTICS, WHOLE_FILE},
    environment::References,
    meant::meant,
    secrets::mask_lines,
    shape::{ALTERNATIVES, FLAGS, Field, IGNORED_PREFIX, Presence, Shape, Text, has_alternatives},
    units::Measure,
    value::{NAME_FORM, Value, is_name},
    words::{cite, one_of, quote, visible},
};
pub use self::{
    diagnostic::{ConfigError, Warning},
    environment::{Environment, ProcessEnvironment},
};
