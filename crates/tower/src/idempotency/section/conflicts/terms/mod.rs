//! The settings and conditions that the table names, if a path and a word can't describe them.

mod callers;
mod keys;
mod outcomes;

pub(super) use self::{callers::*, keys::*, outcomes::*};
