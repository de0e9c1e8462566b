//! Counts what routes with `mode: watch` would have done, and possible duplicates.

mod equal;
mod recent;
mod tally;

pub use self::{equal::Asked, tally::Tally};
pub(crate) use self::{equal::AskedDigest, recent::RunDigest};
