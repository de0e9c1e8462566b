//! Decides whether the retry of an unknown key is sent, to an upstream that recognises it.

use std::{fmt, sync::Arc, time::Duration};

use http::HeaderValue;

use super::{Cause, Timestamp};

/// If a first attempt lies further in the future, a clock is wrong.
const MAX_CLOCK_SKEW: Duration = Duration::from_mins(5);

/// How, and for how long, the upstream recognises a request.
///
/// Each request gets a mark from its route. The intent keeps that of the first attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResendMark {
    /// No later than the start of the attempt.
    pub since: Timestamp,
    pub length: Duration,
    pub forwarded: Forwarded,
    /// `None` if a release up to 0.12.0 stored the mark for `receipts: true`.
    pub limit: Option<AttemptLimit>,
}

/// By what the upstream recognises a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Forwarded {
    Receipt,
    /// `to` names the upstream and the header. With the key, `form` determines the header's value.
    Key {
        to: Arc<str>,
        form: KeyForm,
    },
}

/// How a request writes its key. These are one key for the gateway, but maybe not for the upstream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyForm {
    Bare,
    Quoted,
    /// Only the body or the query has the key.
    NoHeader,
}

/// How many attempts may reach the upstream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AttemptLimit {
    pub max: u32,
    /// The attempts that certainly sent nothing. They don't count, or a short outage would use up all.
    pub unsent: u32,
}

/// Why the retry of an unknown key is not sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotResent {
    Unmarked,
    ForwardedDifferently,
    NoEcho,
    Suspended,
    TooLate,
    TooManyAttempts,
    WrongClock,
}

// === impl ResendMark ===

impl ResendMark {
    pub fn end(&self) -> Timestamp {
        self.since.after(self.length)
    }

    /// Whether another attempt may follow the one with this number.
    pub fn has_attempts_after(&self, attempt: u32) -> bool {
        self.limit.is_none_or(|limit| attempt.saturating_sub(limit.unsent) < limit.max)
    }

    /// Judges a retry with this mark, after the unknown `attempt` with the `stored` one. Returns the
    /// mark of the next intent, and when resends end.
    pub fn follow(
        &self,
        stored: Option<Self>,
        attempt: u32,
        cause: Option<Cause>,
    ) -> Result<(Self, Timestamp), NotResent> {
        let mut next = stored.ok_or(NotResent::Unmarked)?;
        // If the setting has changed, the upstream may remember the request for either time.
        let length = next.length.min(self.length);
        let (now, end) = (self.since, next.since.after(length));
        let unsent = next.limit.map_or(0, |limit| limit.unsent);
        next.limit = self.limit.map(|limit| AttemptLimit { unsent, ..limit });
        if next.limit.is_some() {
            next.length = length;
        }
        if next.forwarded != self.forwarded {
            Err(NotResent::ForwardedDifferently)
        } else if self.forwarded == Forwarded::Receipt && cause.is_some_and(Cause::voids_receipt) {
            Err(NotResent::NoEcho)
        } else if now >= end || length.is_zero() {
            Err(NotResent::TooLate)
        } else if next.limit.is_some() && next.since.since(now) > MAX_CLOCK_SKEW {
            Err(NotResent::WrongClock)
        } else if !next.has_attempts_after(attempt) {
            Err(NotResent::TooManyAttempts)
        } else {
            Ok((next, end))
        }
    }
}

// === impl KeyForm ===

impl KeyForm {
    /// `header` has a valid key.
    pub fn of(header: Option<&HeaderValue>) -> Self {
        match header {
            Some(line) if line.as_bytes().trim_ascii().starts_with(b"\"") => Self::Quoted,
            Some(_) => Self::Bare,
            None => Self::NoHeader,
        }
    }

    /// A stored format.
    pub(super) const fn word(self) -> &'static str {
        match self {
            Self::Bare => "bare",
            Self::Quoted => "quoted",
            Self::NoHeader => "none",
        }
    }

    pub(super) fn read(word: &str) -> Option<Self> {
        [Self::Bare, Self::Quoted, Self::NoHeader].into_iter().find(|form| form.word() == word)
    }
}

// === impl NotResent ===

impl NotResent {
    /// Its name in the API.
    pub const fn code(self) -> &'static str {
        match self {
            Self::Unmarked => "unmarked",
            Self::ForwardedDifferently => "forwarding",
            Self::NoEcho => "no-echo",
            Self::Suspended => "suspended",
            Self::TooLate => "within",
            Self::TooManyAttempts => "attempts",
            Self::WrongClock => "clock",
        }
    }
}

impl fmt::Display for NotResent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Unmarked => "an attempt ran while neither `receipts` nor `retry.within` was in effect",
            Self::ForwardedDifferently => {
                "the route's upstream, `header`, `forward_key` or `receipts` has changed since the first attempt"
            }
            Self::NoEcho => "a server without the receipt middleware has run the request",
            Self::Suspended => "`receipts` is suspended until a reload",
            Self::TooLate => {
                "the first attempt is older than `within`, so the API or its provider may have forgotten it"
            }
            Self::TooManyAttempts => "the key has used all its `attempts`",
            Self::WrongClock => "the first attempt is dated in the future, so a clock is or was wrong",
        })
    }
}
