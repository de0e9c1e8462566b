//! The settings of a route's probe, and the controls that the layer collects for it.

mod release;
mod rule;
mod shape;

pub(crate) use self::{release::Control, rule::Options};
pub use self::{
    release::{Kind, Missing, Release},
    rule::{Answer, DEFAULT_RATE, Rule, Target, Template},
    shape::{Fragile, Shape},
};
