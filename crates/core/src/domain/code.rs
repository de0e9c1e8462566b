//! The errors that the gateway itself answers, one row each.

use std::sync::LazyLock;

use http::StatusCode;

/// Defines [`Code`] and [`ErrorCode`] from their table. A new row goes after the semicolon, and names
/// the public code that stands for it in public types.
macro_rules! codes {
    ($(
        $code:ident $status:literal $name:literal $retry:ident$(($seconds:literal))? $title:literal
    )+ ; $(
        $extra:ident($nearest:ident) $extra_status:literal $extra_name:literal
        $extra_retry:ident$(($extra_seconds:literal))? $extra_title:literal
    )+) => {
        /// The stable, documented name of an error; safe to match on.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum Code {
            $(#[doc = $title] $code,)+
        }

        /// Every error, including those that the closed [`Code`] lacks.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum ErrorCode {
            $($code,)+
            $($extra,)+
        }

        impl Code {
            /// Every code, in the order of the table.
            pub const ALL: [Self; [$($status),+].len()] = [$(Self::$code),+];
        }

        impl ErrorCode {
            /// Every code, in the order of the table.
            pub const ALL: &[Self] = &[$(Self::$code,)+ $(Self::$extra,)+];

            /// The public code that comes closest.
            pub const fn nearest(self) -> Code {
                match self {
                    $(Self::$code => Code::$code,)+
                    $(Self::$extra => Code::$nearest,)+
                }
            }

            const fn row(self) -> Row {
                match self {
                    $(Self::$code => Row {
                        status: $status,
                        name: $name,
                        retry: Retry::$retry$(($seconds))?,
                        title: $title,
                    },)+
                    $(Self::$extra => Row {
                        status: $extra_status,
                        name: $extra_name,
                        retry: Retry::$extra_retry$(($extra_seconds))?,
                        title: $extra_title,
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
    title: &'static str,
}

/// Whether a retry with the same key can get an answer, if no earlier attempt may have run.
enum Retry {
    No,
    Yes,
    /// The answer asks the client to wait for this many seconds.
    After(u16),
}

codes! {
    // code            status name                retry    title
    KeyMissing          400 "key-missing"          No       "The idempotency key is missing"
    KeyInvalid          400 "key-invalid"          No       "The idempotency key is invalid"
    ScopeMissing        400 "scope-missing"        No       "The caller could not be identified"
    BadRequest          400 "bad-request"          No       "The request is malformed or ambiguous"
    RequestTimeout      408 "request-timeout"      Yes      "The request came too slowly"
    RequestTooLarge     413 "request-too-large"    No       "The request body is too large"
    HeadersTooLarge     431 "headers-too-large"    No       "The request head is too large"
    NoRoute             404 "no-route"             No       "No route matches"
    KeyReused           422 "key-reused"           No       "The idempotency key belongs to another request"
    InProgress          409 "in-progress"          After(1) "A request with this key is in progress"
    OutcomeUnknown      409 "outcome-unknown"      No       "The outcome of this key is unknown"
    NotReplayable       409 "not-replayable"       No       "The response was too large to keep"
    LedgerUnavailable   503 "ledger-unavailable"   After(2) "The ledger is unavailable"
    RecordUnreadable    503 "record-unreadable"    After(2) "The key's record is unreadable"
    SessionLost         503 "session-lost"         After(2) "The key's lock was lost"
    AnswerNotStored     503 "answer-not-stored"    After(2) "The response could not be stored"
    Overloaded          503 "overloaded"           After(1) "The gateway is at a limit"
    UpstreamUnreachable 502 "upstream-unreachable" After(1) "The API is unreachable"
    UpstreamInterrupted 502 "upstream-interrupted" No       "The API's response was interrupted"
    UpstreamTimeout     504 "upstream-timeout"     No       "The API did not respond in time"
    ;
    CredentialsInvalid(ScopeMissing) 401 "credentials-invalid"  No       "The credentials are missing or invalid"
    CallerForbidden(ScopeMissing)    403 "caller-forbidden"     No       "The caller may not do this"
    SignatureInvalid(BadRequest)     400 "signature-invalid"    No       "The signature is invalid"
    VerifierUnavailable(Overloaded)  503 "verifier-unavailable" After(2) "The credentials can't be checked"
}

// === impl Row ===

impl Row {
    fn status(&self) -> StatusCode {
        StatusCode::from_u16(self.status).expect("the table has valid statuses")
    }
}

// === impl ErrorCode ===

impl ErrorCode {
    pub const fn as_str(self) -> &'static str {
        self.row().name
    }

    pub fn label(self) -> &'static str {
        static LABELS: LazyLock<Vec<String>> = LazyLock::new(|| {
            ErrorCode::ALL.iter().map(|code| code.as_str().replace('-', "_")).collect()
        });
        &LABELS[self as usize]
    }

    pub fn status(self) -> StatusCode {
        self.row().status()
    }

    pub const fn title(self) -> &'static str {
        self.row().title
    }

    pub const fn retry_after(self) -> Option<u16> {
        match self.row().retry {
            Retry::After(seconds) => Some(seconds),
            Retry::No | Retry::Yes => None,
        }
    }

    pub const fn retry_same_key(self) -> bool {
        !matches!(self.row().retry, Retry::No)
    }
}

impl From<Code> for ErrorCode {
    fn from(code: Code) -> Self {
        code.exact()
    }
}

// === impl Code ===

impl Code {
    const fn exact(self) -> ErrorCode {
        ErrorCode::ALL[self as usize]
    }

    /// Its name in answers, like `key-missing`.
    pub const fn as_str(self) -> &'static str {
        self.exact().as_str()
    }

    /// Its name in metrics and logs, like `key_missing`.
    pub fn label(self) -> &'static str {
        self.exact().label()
    }

    pub fn status(self) -> StatusCode {
        self.exact().status()
    }

    pub const fn title(self) -> &'static str {
        self.exact().title()
    }

    /// How long a client should wait before it tries again, in whole seconds.
    pub const fn retry_after(self) -> Option<u16> {
        self.exact().retry_after()
    }

    /// Whether a retry with the same key can get an answer, if no earlier attempt may have run.
    pub const fn retry_same_key(self) -> bool {
        self.exact().retry_same_key()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn the_documentation_has_a_row_for_each_error_code_and_no_other() {
        let page = include_str!("../../../../docs/answers.md");
        let mut listed = BTreeSet::new();
        for row in page.lines().filter(|line| line.starts_with("| ")) {
            let cells: Vec<&str> = row.trim_matches('|').split('|').map(str::trim).collect();
            let [_, status, code, retry_after, retry, key] = cells[..] else { continue };
            let Ok(status) = status.parse::<u16>() else { continue };
            let name = code.trim_matches('`');
            let code = ErrorCode::ALL.iter().find(|code| code.as_str() == name);
            let code = code.unwrap_or_else(|| unreachable!("there is no code {name}"));
            let word = |it| if it { "yes" } else { "no" };
            assert_eq!(status, code.status().as_u16(), "{name}");
            // Only a person can settle an unknown key, unless the route has settings for that.
            let can_retry = code.retry_same_key() && key != "unknown";
            assert_eq!(retry, word(can_retry), "{name}: retry same key");
            let wait = code.retry_after().filter(|_| can_retry);
            let wait = wait.map_or("–".to_owned(), |seconds| format!("{seconds} s"));
            assert_eq!(retry_after, wait, "{name}: retry after");
            listed.insert(name.to_owned());
        }
        let all: BTreeSet<String> =
            ErrorCode::ALL.iter().map(|code| code.as_str().to_owned()).collect();
        assert_eq!(listed, all);
    }
}
