//! The errors that the gateway itself answers, one row each.
//!
//! A test generates the table of `docs/reference/errors.md` from this file.

use std::sync::LazyLock;

use http::StatusCode;

/// Defines [`Code`] from its table.
macro_rules! codes {
    ($(
        $code:ident $status:literal $name:literal $retry:ident$(($seconds:literal))?
        $key:ident $title:literal
    )+) => {
        /// The stable, documented name of an error; safe to match on.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum Code {
            $(#[doc = $title] $code,)+
        }

        impl Code {
            /// Every code, in the order of the table.
            pub const ALL: [Self; [$($status),+].len()] = [$(Self::$code),+];

            const fn row(self) -> Row {
                match self {
                    $(Self::$code => Row {
                        status: $status,
                        name: $name,
                        retry: Retry::$retry$(($seconds))?,
                        #[cfg(test)]
                        key: Key::$key,
                        title: $title,
                    },)+
                }
            }
        }
    };
}

struct Row {
    status: u16,
    name: &'static str,
    retry: Retry,
    #[cfg(test)]
    key: Key,
    title: &'static str,
}

/// Whether a retry with the same key can get an answer, if no earlier attempt may have run.
enum Retry {
    No,
    Yes,
    /// The answer asks the client to wait for this many seconds.
    After(u16),
}

/// The state of the key after an error. Only the manual uses it.
#[cfg(test)]
#[derive(Clone, Copy)]
enum Key {
    Absent,
    Unchanged,
    Free,
    Unknown,
    /// Free if the request was not sent yet, and unknown otherwise.
    ByTiming,
    /// The gateway keeps trying to store the response.
    Storing,
}

codes! {
    // code            status name                retry    key       title
    KeyMissing          400 "key-missing"          No       Absent    "The idempotency key is missing"
    KeyInvalid          400 "key-invalid"          No       Unchanged "The idempotency key is invalid"
    ScopeMissing        400 "scope-missing"        No       Unchanged "The caller could not be identified"
    BadRequest          400 "bad-request"          No       Unchanged "The request is malformed or ambiguous"
    RequestTimeout      408 "request-timeout"      Yes      Unchanged "The request came too slowly"
    RequestTooLarge     413 "request-too-large"    No       Unchanged "The request body is too large"
    HeadersTooLarge     431 "headers-too-large"    No       Unchanged "The request head is too large"
    NoRoute             404 "no-route"             No       Unchanged "No route matches"
    KeyReused           422 "key-reused"           No       Unchanged "The idempotency key belongs to another request"
    InProgress          409 "in-progress"          After(1) Unchanged "A request with this key is in progress"
    OutcomeUnknown      409 "outcome-unknown"      No       Unchanged "The outcome of this key is unknown"
    NotReplayable       409 "not-replayable"       No       Unchanged "The response was too large to keep"
    LedgerUnavailable   503 "ledger-unavailable"   After(2) Unchanged "The ledger is unavailable"
    RecordUnreadable    503 "record-unreadable"    After(2) Unchanged "The key's record is unreadable"
    SessionLost         503 "session-lost"         After(2) ByTiming  "The key's lock was lost"
    AnswerNotStored     503 "answer-not-stored"    After(2) Storing   "The response could not be stored"
    Overloaded          503 "overloaded"           After(1) Unchanged "The gateway is at a limit"
    UpstreamUnreachable 502 "upstream-unreachable" After(1) Free      "The API is unreachable"
    UpstreamInterrupted 502 "upstream-interrupted" No       Unknown   "The API's response was interrupted"
    UpstreamTimeout     504 "upstream-timeout"     No       Unknown   "The API did not respond in time"
    CredentialsInvalid  401 "credentials-invalid"  No       Unchanged "The credentials are missing or invalid"
    CallerForbidden     403 "caller-forbidden"     No       Unchanged "The caller may not do this"
    SignatureInvalid    400 "signature-invalid"    No       Unchanged "The signature is invalid"
    VerifierUnavailable 503 "verifier-unavailable" After(2) Unchanged "The credentials can't be checked"
}

// === impl Row ===

impl Row {
    fn status(&self) -> StatusCode {
        StatusCode::from_u16(self.status).expect("the table has valid statuses")
    }
}

// === impl Code ===

impl Code {
    /// Its name in answers, like `key-missing`.
    pub const fn as_str(self) -> &'static str {
        self.row().name
    }

    /// Its name in metrics and logs, like `key_missing`.
    pub fn label(self) -> &'static str {
        static LABELS: LazyLock<Vec<String>> = LazyLock::new(|| {
            Code::ALL.iter().map(|code| code.as_str().replace('-', "_")).collect()
        });
        &LABELS[self as usize]
    }

    pub fn status(self) -> StatusCode {
        self.row().status()
    }

    pub const fn title(self) -> &'static str {
        self.row().title
    }

    /// How long a client should wait before it tries again, in whole seconds.
    pub const fn retry_after(self) -> Option<u16> {
        match self.row().retry {
            Retry::After(seconds) => Some(seconds),
            Retry::No | Retry::Yes => None,
        }
    }

    /// Whether a retry with the same key can get an answer, if no earlier attempt may have run.
    pub const fn retry_same_key(self) -> bool {
        !matches!(self.row().retry, Retry::No)
    }

    /// Whether only a route with a `verifier` can have this error.
    pub const fn needs_verifier(self) -> bool {
        matches!(
            self,
            Self::CredentialsInvalid
                | Self::CallerForbidden
                | Self::SignatureInvalid
                | Self::VerifierUnavailable
        )
    }
}

#[cfg(test)]
mod tests {
    use std::fmt::Write as _;

    use super::*;

    const HEAD: &str = "\
| title | status | code | retry after | retry same key | the key afterwards | money at risk |
|---|---|---|---|---|---|---|
";
    const FREE: &str = "free, or unknown if an earlier attempt may have run";
    const UNKNOWN: &str = "unknown";

    /// The rows of an error in the manual: what follows the title, and the key afterwards.
    fn cases(key: Key) -> &'static [(&'static str, &'static str)] {
        match key {
            Key::Absent => &[("", "–")],
            Key::Unchanged => &[("", "unchanged")],
            Key::Free => &[("", FREE)],
            Key::Unknown => &[("", UNKNOWN)],
            Key::ByTiming => &[(" (before sending)", FREE), (" (during the call)", UNKNOWN)],
            Key::Storing => {
                &[("", "in progress while the gateway keeps trying, unknown if it stops")]
            }
        }
    }

    /// Whether a payment may have run without its client knowing the result.
    fn money_at_risk(code: Code, key_afterwards: &str) -> &'static str {
        match (code, key_afterwards) {
            (Code::OutcomeUnknown | Code::AnswerNotStored, _) | (_, UNKNOWN) => "yes",
            (_, FREE) => "if the key is unknown",
            _ => "no",
        }
    }

    #[test]
    fn the_manual_lists_every_error() {
        let mut codes = Code::ALL.to_vec();
        codes.sort_by_key(|code| code.row().status);
        let mut table = HEAD.to_owned();
        for code in codes {
            let Row { status, name, title, key, .. } = code.row();
            for &(when, key) in cases(key) {
                // Only a person can settle an unknown key, unless the route has settings for that.
                let can_retry = code.retry_same_key() && key != UNKNOWN;
                let retry = if can_retry { "yes" } else { "no" };
                let wait = code.retry_after().filter(|_| can_retry);
                let wait = wait.map_or_else(|| "–".to_owned(), |seconds| format!("{seconds} s"));
                let risk = money_at_risk(code, key);
                writeln!(
                    table,
                    "| {title}{when} | {status} | `{name}` | {wait} | {retry} | {key} | {risk} |"
                )
                .unwrap();
            }
        }
        crate::manual::check_tables("reference/errors.md", &[("Every error", table)]);
    }
}
