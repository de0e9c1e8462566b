//! The settings of a route's probe, and the controls that the layer collects for it.

mod places;
mod release;
mod rule;
mod shape;

pub use self::{
    places::Places,
    release::{Kind, Missing, Release},
    rule::{Answer, DEFAULT_RATE, Rule, Target, Template},
    shape::{Fragile, Shape},
};
pub(crate) use self::{places::Searched, release::Control, rule::Options};
