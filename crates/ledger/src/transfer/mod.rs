//! Moves all keys from one ledger to another. The two are never open together.
//!
//! An export seals its source before it reads, and an import opens its target only after the end of
//! an export. A source opens again only after its target is sealed for good.

#[cfg(any(test, fuzzing))]
pub mod fuzz;
mod item;
pub mod marked;
mod phase;
mod sides;
mod steps;
mod stream;
#[cfg(test)]
mod tests;

pub use self::{
    item::{Item, Key},
    phase::{Phase, Refusal, Standing},
    sides::{Contents, Opening, Sealed, Source, Target, Transfer},
    steps::{LargeBodies, MoveError, Tally, export, import, unseal},
};
