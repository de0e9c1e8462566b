//! Counts what routes with `mode: watch` would have done, possible duplicates, held-back requests,
//! successes and failures.

mod equal;
mod held;
mod log_limit;
mod obstacles;
mod recent;
mod results;
mod rows;
mod summary;
mod tally;

pub use self::{
    equal::Asked,
    log_limit::LogLimit,
    obstacles::{Objection, Observations, Obstacle, Place, Sightings},
    rows::{Row, Table},
    summary::{MASK, Summary, masked_request_path},
    tally::Tally,
};
pub(crate) use self::{
    equal::AskedDigest,
    held::{Blocked, HeldBack},
    recent::RunDigest,
    results::{Cause, Results},
};
