//! What a deterministic simulation replaces: random ids, and the processes that tasks belong to.
//!
//! A simulation runs on one thread, so all of this is local to it. Other threads are not affected.

mod process;
mod random;

pub(crate) use self::random::seeded_id;
pub use self::{
    process::{InProcess, Process, has_escaped, outside},
    random::{Random, seed_ids},
};
