//! What a search of the roll call starts with, and the mistakes that can be planted.

/// What can happen in one search.
#[derive(Clone, Copy, Debug, Default, Hash)]
pub struct Setup {
    /// What happens to the store, in this order.
    pub incidents: &'static [Incident],
    /// How often a reply is lost, a batch is late, or a running gateway falls silent.
    pub faults: u8,
    /// How often a gateway is killed or closed. Another one takes its place.
    pub restarts: u8,
    /// How many of the two gateways have no session at first. With two, the ledger is new.
    pub newcomers: usize,
    /// Whether a session can begin on the old server, after the copy for the new one was made.
    pub has_unseen_sessions: bool,
    /// Whether every gateway that knows the ledger arrives within the roll call.
    pub is_punctual: bool,
    /// `after_restart: trust`.
    pub trusts: bool,
    /// Whether an operator runs `accept-loss` after the incidents.
    pub accepts_loss: bool,
    /// Whether an operator exports the ledger.
    pub exports: bool,
    /// Whether every request must be served in the end, unless a real loss stopped the ledger.
    pub must_serve: bool,
}

/// What happens to the store.
#[derive(Clone, Copy, Debug, PartialEq, Hash)]
pub enum Incident {
    /// The first server gets a new id, and keeps its data and lineage.
    Restart,
    /// A standby with all writes replaces the server.
    Switchover,
    /// A standby that can lag replaces the server.
    Failover,
    /// The same, but the old primary still takes writes.
    Split,
    /// The server restarts with older files, and keeps its lineage.
    Restore,
    /// The data goes back, and the server keeps its id.
    Rewind,
    /// All rows are gone, and somebody runs `init`.
    Wipe,
}

/// A rule that is broken on purpose.
#[derive(Clone, Copy, Debug, PartialEq, Hash)]
pub enum Mistake {
    IgnoresCounter,
    IgnoresMissingRow,
    /// Uses keys on a server that the head doesn't name.
    SkipsRollCall,
    EndsSessionsInRollCall,
    /// Trusts a scan without its own new row, which another server may have answered.
    TrustsAnyScan,
    ReturnsToServer,
    /// Can return until the new server has acknowledged a batch.
    LeavesServerOnlyAfterReply,
    /// Returns to an old primary after that has restarted with a new id.
    ReturnsToLineage,
    IgnoresLineage,
    LineageSurvivesPromotion,
    /// The mark that ends a silent session doesn't name the server.
    EndsOnAnyServer,
    /// The batch that stops the ledger doesn't guard the head.
    StopsAnyHead,
    /// Looks for lost writes before it looks for a higher token base.
    ChecksLossBeforeBase,
    /// Opens its next session without checking the row of the previous one.
    ForgetsPreviousSession,
    /// Does that only if no batch of the previous session was acknowledged.
    ForgetsUnacknowledgedSession,
    /// Doesn't go on in the previous session, on a server that has lost its end.
    LeavesPreviousSessionLive,
    DeletesEndedSession,
    /// Still expects its row when the sweeper may have deleted it.
    NeverForgetsSession,
    /// `init` names the server, so the first gateway holds no roll call.
    InitVerifiesServer,
    InitOmitsLineage,
    /// `init` takes the token base from the clock, as `accept-loss` does.
    InitRaisesBase,
    ExportEndsSessionsInRollCall,
    /// The export reads keys from another server than the one whose sessions it saw ended.
    ExportChangesServer,
}
