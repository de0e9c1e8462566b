//! A broken promise, and how bad it is.

/// From the worst to the mildest, as the project ranks its values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Harm {
    /// A payment may have run twice.
    SecondRun,
    /// A response is lost, or a client gets the wrong one.
    WrongResponse,
    Panic,
    /// Any other rule of the oracle, such as rising tokens or a recovery in time.
    BrokenRule,
}

#[derive(Debug)]
pub(super) struct Violation {
    pub(super) harm: Harm,
    /// Continues the words "seed 7 fails".
    pub(super) text: String,
}
