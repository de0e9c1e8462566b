//! Describes sets of requests, by host, path and method.

mod delay;
mod dispute;
pub mod path;
pub mod pattern;
mod route;

pub(crate) use self::{
    delay::Delay,
    dispute::{Dispute, KeyPlace},
};
pub use self::{
    dispute::{Disputes, RouteDisputes},
    route::{Matcher, Target, is_valid_host},
};
