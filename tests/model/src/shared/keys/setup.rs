//! What a search of one key starts with, and the mistakes that can be planted.

/// What can happen in one search.
#[derive(Clone, Copy, Debug, Default, Hash)]
pub struct Setup {
    /// How often a reply is lost, a batch is late, a lease lapses or a gateway is killed.
    pub faults: u8,
    /// Whether an unknown key gets another attempt, which is no second run.
    pub retries: bool,
    /// Whether an operator resolves or releases an unknown key. Expiry is the same as a release.
    pub decides: bool,
    /// Whether an operator runs `accept-loss`, after the store lost all or nothing.
    pub accepts_loss: bool,
}

/// A rule that is broken on purpose.
#[derive(Clone, Copy, Debug, PartialEq, Hash)]
pub enum Mistake {
    /// Batches don't raise the counter, so a late one still passes its guard.
    KeepsCounter,
    AnswersWithoutReply,
    GateIgnoresLease,
    /// Owns the intent that it finds after a lost reply, although its lease lapsed in between.
    OwnsAfterLapse,
    CallOutlivesLease,
    /// Takes an intent for unknown without reading its session.
    SkipsSession,
    /// Reports an unknown outcome without reading the key again.
    SkipsSecondRead,
    /// Versions start again after a delete.
    CountsVersionsPerRow,
    TokenFollowsVersion,
    TokenFollowsBase,
    KeepsBaseAfterLoss,
    KeepsEndsAfterLoss,
    EndsWithoutVersion,
    TakesOverWithoutVersion,
    DecidesWithoutVersion,
    ReleaseFreesTakeover,
    /// Doesn't look for the intent of a `begin` that was cancelled.
    ForgetsCancelledBegin,
    /// Looks for that intent with a plain read, which doesn't block the late batch.
    LooksOutsideBatch,
    /// Releases a key with its attempt id, although an operator has resolved it.
    ReleasesRecord,
}
