//! Counts what routes with `mode: watch` would have done, and possible duplicates.

mod recent;
mod tally;

pub(crate) use self::recent::RunDigest;
pub use self::tally::Tally;
