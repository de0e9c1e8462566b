//! What a search starts with, and the mistakes that can be planted.

/// What can happen in one search.
#[derive(Clone, Copy, Debug, Default, Hash)]
pub struct Setup {
    /// The settings that an attempt can meet. Each attempt takes any of them.
    pub routes: &'static [Route],
    pub expects_continue: bool,
    pub handler_acts: Acts,
    /// Whether the scope or the fingerprint settings change.
    pub changes_settings: bool,
    /// How often the operator changes `retention.unknown`, and the API's clean-up with it, between
    /// requests.
    pub retention_changes: u8,
    pub clock: Clock,
    /// Whether the API loses its middleware for a while.
    pub rollback: Option<Rollback>,
    /// Whether a proxy before the API sends a request again, which the gateway can't see.
    pub proxy_repeats: bool,
}

/// When a handler acts on a request with `Expect`. Only the default keeps the user's guarantee.
#[derive(Clone, Copy, Debug, Default, PartialEq, Hash)]
pub enum Acts {
    #[default]
    AfterBody,
    /// Like Tomcat and gunicorn. The 100 arrives before the connection ends.
    AfterContinue,
    /// Like Go and uvicorn.
    AfterHead,
}

#[derive(Clone, Copy, Debug, PartialEq, Hash)]
pub enum Route {
    Receipts,
    Plain,
    /// `unknown_outcome: retry`. The model lets it retry only when that does no harm by itself.
    Retrying,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Hash)]
pub enum Clock {
    #[default]
    Stands,
    /// Time passes only between requests. That stands for an API that keeps its receipts longer than
    /// `retention.unknown`, by as much as a request can be late.
    RunsBetweenRequests,
    Runs,
}

#[derive(Clone, Copy, Debug, PartialEq, Hash)]
pub enum Rollback {
    /// The route sees a 2xx without the echo for another key, before it sends this one.
    Noticed,
    Unnoticed,
}

/// A rule that is broken on purpose.
#[derive(Clone, Copy, Debug, PartialEq, Hash)]
pub enum Mistake {
    GateOpensAfterBody,
    /// Frees the key if the gateway itself ends the call between the head and the body.
    GateOpensAfterHead,
    /// Takes a request for turned away although its 100 has arrived.
    IgnoresContinue,
    /// Takes a request for turned away although its body has left without a 100.
    IgnoresUnaskedBody,
    /// Takes a connection that broke after the body for one that broke before it.
    ResendsWithoutReceipt,
    FreesTakeover,
    FreesAfterResend,
    StoresTakeoverWithoutEcho,
    StoresResendWithoutEcho,
    StoresServerError,
    ReceiptFollowsSettings,
    TakesOverWithoutMark,
    /// An attempt without a receipt copies the mark of the intent that it replaces.
    PlainAttemptKeepsMark,
    RenewsFirstTime,
    IgnoresStoredRetention,
    IgnoresCurrentRetention,
    MarksAfterMissingEcho,
    TakesOverAfterMissingEcho,
    ResendsAfterMissingEcho,
}
