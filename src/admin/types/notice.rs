//! The answers of [`verdict`](crate::admin::verdict), as the console gets them.

use serde::{Deserialize, Serialize};

/// What a key means.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Verdict {
    pub(crate) paid: Answer<Paid>,
    pub(crate) retry: Answer<Retry>,
    /// Only for an unknown key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) after_resolve: Option<Answer<Retry>>,
    /// Also after the key has expired.
    pub(crate) after_release: Answer<Retry>,
    /// Only while the API may still be working on an unknown key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) too_early: Option<String>,
    /// Only if a person can release the key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) release: Option<ReleaseAdvice>,
}

/// A code for programs, and its text for people.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Answer<Code> {
    pub(crate) code: Code,
    pub(crate) text: String,
}

/// Whether a key may have paid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Paid {
    /// Nothing was paid under this key, or it is the event of a webhook.
    No,
    /// It has a 5xx or no result, or an earlier attempt may have run.
    Maybe,
    /// A form gets a redirect after a payment, but also after a refusal.
    Redirected,
    /// A 202. The payment can have succeeded or failed since.
    Accepted,
    /// Any other 2xx.
    Yes,
}

/// What a retry gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Retry {
    /// The stored response.
    Replayed,
    /// The sender of a webhook gets its success, also if the body is not stored.
    StatusOnly,
    /// 409, because the body is not stored.
    NotReplayable,
    /// The response of the running attempt, or 409.
    Waits,
    /// 409, until a person decides.
    Refused,
    /// 409, unless the probe settles the key.
    Probed,
    /// It reaches the API with the same receipt or key, by which the API recognises it.
    Resent,
    /// It reaches the API, although an earlier attempt may have run.
    RunsAgain,
    /// The next one reaches the API, and later ones get its response.
    Runs,
    /// Each one reaches the API.
    Unprotected,
    /// The gateway lacks the key's route, or doesn't say enough about it.
    Uncertain,
}

/// What a person must know before a release.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct ReleaseAdvice {
    pub(crate) of: Releasable,
    /// What happens if the release is wrong.
    pub(crate) risk: &'static str,
    /// What to check first.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) check: Option<&'static str>,
    /// Further ways in which this key can pay twice.
    pub(crate) warnings: Vec<String>,
}

/// What a release frees. Among completed keys, the most dangerous kind comes last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Releasable {
    Unknown,
    UnknownEvent,
    Event,
    /// A 4xx.
    Refusal,
    /// A 5xx.
    Failure,
    DeclinedOrder,
    RedirectedOrder,
    AcceptedOrder,
    PaidOrder,
}

/// Something that the reader of a status, a report or a search must know.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Notice {
    pub(crate) topic: Topic,
    /// Set if the topic can have a notice for each route.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) route: Option<String>,
    pub(crate) mood: Mood,
    /// The number that comes before the title.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) count: Option<u64>,
    /// Empty in a search.
    pub(crate) title: String,
    /// It can have several lines. Except in a search, which quotes clients, code is between backticks.
    pub(crate) text: String,
    /// Further paragraphs.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) details: Vec<Detail>,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Detail {
    Heading(&'static str),
    /// Like the text of its notice.
    Text(String),
    /// Lines for the configuration file, with their indentation.
    Yaml(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Mood {
    Bad,
    Warn,
    /// Nothing is known to be wrong, and nothing proves that all is well.
    Unseen,
    Good,
    Note,
}

/// What a notice is about. A screen can add its own button, steps or command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Topic {
    // In a status.
    Circuit,
    CircuitOfCaller,
    LedgerDown,
    LedgerUnused,
    LedgerUnavailable,
    Overloaded,
    VerifierUnavailable,
    UpstreamUnreachable,
    Bypass,
    Receipts,
    ExpectContinue,
    Retire,
    IgnoredKeys,
    // The headlines of a report.
    UnknownPayments,
    UnknownEvents,
    Uncounted,
    Failing,
    StoredFailures,
    BlockedOrders,
    PaidOrders,
    WithoutSuccess,
    Shadow,
    Calm,
    // Its counts.
    Stopped,
    EqualHeldBack,
    RefusedRetries,
    BlockedRequests,
    ReusedOrders,
    EqualWithOtherKey,
    EqualWithoutKey,
    PossibleDuplicates,
    WouldStop,
    WouldHoldBack,
    // The notes of its tables.
    BlockedKeys,
    WatchedRows,
    Cured403,
    // In a search.
    Twice,
    SeveralRoutes,
    SeveralCallers,
    Redirects,
    Beside,
    Near,
    Apart,
    Limits,
    // In a search and in a report.
    WasUnprotected,
}

// === impl Notice ===

impl Notice {
    pub(crate) fn new(
        topic: Topic,
        mood: Mood,
        title: impl Into<String>,
        text: impl Into<String>,
    ) -> Self {
        let (title, text) = (title.into(), text.into());
        Self { topic, route: None, mood, count: None, title, text, details: Vec::new() }
    }

    /// All of it, for a terminal.
    pub(crate) fn in_full(&self) -> String {
        let mut paragraphs = vec![format!("{}. {}", self.title, self.text)];
        paragraphs.extend(self.details.iter().map(|detail| match detail {
            Detail::Heading(heading) => format!("{heading}:"),
            Detail::Text(text) | Detail::Yaml(text) => text.clone(),
        }));
        paragraphs.join("\n\n")
    }

    pub(crate) fn on(self, route: &str) -> Self {
        Self { route: Some(route.to_owned()), ..self }
    }
}
