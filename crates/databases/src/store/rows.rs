//! The names, ranks and values of a ledger's rows. All of this is a stored format.

use std::{fmt, time::Duration};

use bytes::{BufMut, Bytes};
use oncegate_core::domain::{KeyId, Timestamp, random_id};
use oncegate_ledger::{
    Day,
    transfer::{Phase, Standing},
};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{Change, Expect, Range, Row, Status};
use crate::trouble::Trouble;

/// The row that every batch guards, as JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Head {
    pub(crate) format: u32,
    pub(crate) id: Uuid,
    pub(crate) created_at: Timestamp,
    pub(crate) phase: Phase,
    /// Why the ledger waits for `accept-loss`.
    pub(crate) stopped: Option<String>,
    /// The last server that has passed a roll call.
    pub(crate) server: String,
    pub(crate) lineage: Option<String>,
    /// Added to versions to make tokens. A higher one voids all sessions, holds and caches.
    pub(crate) token_base: u64,
    /// Grows with each write of the rules.
    pub(crate) generation: u64,
    /// When and why an operator last accepted a loss.
    pub(crate) accepted_loss: Option<String>,
    /// The last servers before `server`, oldest first. Older builds drop this and the next fields.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) earlier: Vec<String>,
    /// The address of the ledger, in the head of an old primary. `stopped` is set too, for older builds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) replaced_by: Option<String>,
    /// Set with `replaced_by`, if the old primary had passed a roll call of its own, but had no key of its own.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) was_idle: bool,
}

/// Random, and never used again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct SessionId(pub(crate) u64);

/// The row of a session, as JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SessionRow {
    pub(crate) gateway: String,
    /// A digest of the key ids that the gateway wants.
    pub(crate) wants: Option<u64>,
    /// Grows with each batch.
    pub(crate) counter: u64,
    /// The server that the session has checked last.
    pub(crate) server: String,
    pub(crate) timeout_ms: u64,
    /// The gateway's wall clock.
    pub(crate) clock: Timestamp,
    pub(crate) is_ended: bool,
    /// How many new keys the lane had stored before this batch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) keys: Option<u64>,
    /// When the lane sent its first batch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) began_at: Option<Timestamp>,
    /// The counter of the session's last batch that may have changed a key, up to this one. 0 if none has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) changed: Option<u64>,
}

/// The first bytes of a key's value. The codec's value follows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Holder {
    None,
    /// The first write of an intent. Its token lacks the row's version, which was not known yet.
    Beginning(SessionId),
    Session(SessionId),
}

const FORMAT: u32 = 1;

/// How many earlier servers a head names.
const MAX_EARLIER: usize = 4;

pub(crate) const HEAD: Bytes = Bytes::from_static(b"h");
pub(crate) const RULES: Bytes = Bytes::from_static(b"r");
/// Takes the place of a session during an import.
pub(crate) const IMPORTER: Bytes = Bytes::from_static(b"i");
/// Gets a random value whenever a response is erased.
pub(crate) const ERASED: Bytes = Bytes::from_static(b"e");

/// The first bytes of the other names.
pub(crate) const KEYS: u8 = b'k';
pub(crate) const NOTES: u8 = b'n';
pub(crate) const COUNTS: u8 = b'c';
pub(crate) const SESSIONS: u8 = b's';
pub(crate) const LOSSES: u8 = b'l';

/// How long an ended session keeps its counter.
pub(crate) const SESSION_KEPT: Duration = Duration::from_hours(7 * 24);

/// How long a note stays after it was last written.
pub(crate) const NOTE_KEPT: Duration = Duration::from_hours(30 * 24);

pub(crate) fn name(kind: u8, rest: &[u8]) -> Bytes {
    [&[kind], rest].concat().into()
}

pub(crate) fn key_name(key: &KeyId) -> Bytes {
    name(KEYS, key.as_bytes())
}

pub(crate) fn note_name(key: &KeyId) -> Bytes {
    name(NOTES, key.as_bytes())
}

/// `None` for the name of any other row.
pub(crate) fn key_of(name: &[u8]) -> Option<KeyId> {
    Some(KeyId::from_bytes(name.strip_prefix(&[KEYS])?.try_into().ok()?))
}

/// A long id loses its start, because its end is random.
pub(crate) fn counts_name(day: &Day, gateway: &str) -> Bytes {
    let gateway = &gateway[gateway.ceil_char_boundary(gateway.len().saturating_sub(200))..];
    name(COUNTS, format!("{day}-{gateway}").as_bytes())
}

/// The day and the gateway in the name of counts.
pub(crate) fn counted_by(name: &[u8]) -> Option<(Day, &str)> {
    let name = str::from_utf8(name.strip_prefix(&[COUNTS])?).ok()?;
    let day = Day::at_start_of(name)?;
    let gateway = name.strip_prefix(&format!("{day}-"))?;
    Some((day, gateway))
}

/// All names of one kind.
pub(crate) fn all(kind: u8) -> Range {
    Range::Names { from: name(kind, b""), to: name(kind + 1, b"") }
}

/// Rows that are deleted after a time have a positive rank.
pub(crate) fn expiry_rank(expires_at: Timestamp) -> i64 {
    i64::try_from(expires_at.as_millis()).unwrap_or(i64::MAX).clamp(1, i64::MAX - 1)
}

/// Intents have a negative rank, so the newest comes first.
pub(crate) fn intent_rank(since: Timestamp) -> i64 {
    -expiry_rank(since)
}

pub(crate) fn ranks(from: i64, to: i64, descending: bool) -> Range {
    Range::Ranks { from: (from, Bytes::new()), to: (to, Bytes::new()), descending }
}

pub(crate) fn intents(descending: bool) -> Range {
    ranks(-i64::MAX, 0, descending)
}

pub(crate) fn live_sessions() -> Range {
    let (from, to) = ((0, name(SESSIONS, b"")), (0, name(SESSIONS + 1, b"")));
    Range::Ranks { from, to, descending: false }
}

/// Replaces a row of rank 0, whatever its version. A guard must protect it.
pub(crate) fn overwrite(name: Bytes, value: Option<Bytes>) -> Change {
    Change { name, expect: Expect::Any { rank: 0 }, put: value.map(|value| (0, value)) }
}

/// Makes all gateways empty their replay caches, if the row is still as it was `found`.
pub(crate) fn announcement(found: Option<&Row>, now: Timestamp) -> Change {
    let value = Bytes::copy_from_slice(random_id().as_bytes());
    let put = Some((expiry_rank(now.after(NOTE_KEPT)), value));
    Change { name: ERASED, expect: Expect::of(found), put }
}

pub(crate) fn json(value: &impl Serialize) -> Bytes {
    serde_json::to_vec(value).expect("a vector takes all, and the keys are text").into()
}

// === impl Head ===

impl Head {
    /// No server has passed a roll call yet.
    pub(crate) fn new(phase: Phase, lineage: Option<String>, now: Timestamp) -> Self {
        Self {
            format: FORMAT,
            id: random_id(),
            created_at: now,
            phase,
            stopped: None,
            server: String::new(),
            lineage,
            token_base: 0,
            generation: 0,
            accepted_loss: None,
            earlier: Vec::new(),
            replaced_by: None,
            was_idle: false,
        }
    }

    /// The head once this server has passed its roll call.
    pub(crate) fn verified(&self, status: Status) -> Self {
        let earlier = self.earlier.iter().chain([&self.server]);
        let mut earlier: Vec<_> =
            earlier.filter(|it| !it.is_empty() && **it != status.server).cloned().collect();
        earlier.drain(..earlier.len().saturating_sub(MAX_EARLIER));
        Self { server: status.server, lineage: status.lineage, earlier, ..self.clone() }
    }

    /// Whether it comes from `other`, with a roll call between them.
    pub(crate) fn follows(&self, other: &Self) -> bool {
        self.id == other.id
            && self.token_base >= other.token_base
            && self.earlier.contains(&other.server)
    }

    /// Whether the last accepted loss came before `time`. An acceptance raises the token base to at least its
    /// time in microseconds.
    pub(crate) fn was_accepted_before(&self, time: Timestamp) -> bool {
        time.as_millis() > self.token_base / 1000
    }

    pub(crate) fn ensure_not_replaced(&self) -> Result<(), Trouble> {
        self.replaced_by.clone().map_or(Ok(()), |address| Err(Trouble::Elsewhere(address)))
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, Trouble> {
        #[derive(Deserialize)]
        struct Format {
            format: u32,
        }
        let corrupt = |_| Trouble::Corrupt("head");
        match serde_json::from_slice(bytes).map_err(corrupt)? {
            Format { format: FORMAT } => serde_json::from_slice(bytes).map_err(corrupt),
            Format { format } => Err(Trouble::NewerFormat(format)),
        }
    }

    pub(crate) fn encode(&self) -> Bytes {
        json(self)
    }

    pub(crate) fn standing(&self) -> Standing {
        Standing { id: self.id, phase: self.phase }
    }

    pub(crate) fn ensure_whole(&self) -> Result<(), Trouble> {
        self.ensure_not_replaced()?;
        self.stopped.clone().map_or(Ok(()), |reason| Err(Trouble::Stopped(reason)))
    }

    pub(crate) fn ensure_open(&self) -> Result<(), Trouble> {
        self.standing().ensure_open()?;
        self.ensure_whole()
    }
}

// === impl SessionId ===

impl SessionId {
    pub(crate) fn random() -> Self {
        let (high, low) = random_id().as_u64_pair();
        Self((high ^ low) >> 1)
    }

    pub(crate) fn name(self) -> Bytes {
        name(SESSIONS, self.to_string().as_bytes())
    }

    pub(crate) fn of(name: &[u8]) -> Option<Self> {
        u64::from_str_radix(str::from_utf8(name.get(1..)?).ok()?, 16).ok().map(Self)
    }
}

impl fmt::Display for SessionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

// === impl SessionRow ===

impl SessionRow {
    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, Trouble> {
        serde_json::from_slice(bytes).map_err(|_malformed| Trouble::Corrupt("list of sessions"))
    }

    pub(crate) fn timeout(&self) -> Duration {
        Duration::from_millis(self.timeout_ms)
    }

    /// A placeholder for a session that a new server lacks, so that the roll call waits for it.
    pub(crate) fn missing(&self) -> Self {
        Self { counter: 0, server: String::new(), is_ended: false, keys: None, ..self.clone() }
    }

    /// The rank and the value.
    pub(crate) fn encode(&self, now: Timestamp) -> (i64, Bytes) {
        let kept_until = now.max(self.clock).after(SESSION_KEPT);
        (if self.is_ended { expiry_rank(kept_until) } else { 0 }, json(self))
    }
}

// === impl Holder ===

impl Holder {
    pub(crate) fn session(self) -> Option<SessionId> {
        match self {
            Self::None => None,
            Self::Beginning(session) | Self::Session(session) => Some(session),
        }
    }

    pub(crate) fn before(self, value: &[u8]) -> Bytes {
        let mut bytes = Vec::with_capacity(9 + value.len());
        bytes.push(match self {
            Self::None => 0,
            Self::Beginning(_) => 1,
            Self::Session(_) => 2,
        });
        if let Some(SessionId(session)) = self.session() {
            bytes.put_u64(session);
        }
        bytes.extend_from_slice(value);
        bytes.into()
    }

    /// Also returns the codec's value.
    pub(crate) fn strip(bytes: &Bytes) -> Option<(Self, Bytes)> {
        let (kind, rest) = bytes.split_first()?;
        let session = || rest.first_chunk().map(|id| SessionId(u64::from_be_bytes(*id)));
        Some(match kind {
            0 => (Self::None, bytes.slice(1..)),
            1 => (Self::Beginning(session()?), bytes.slice(9..)),
            2 => (Self::Session(session()?), bytes.slice(9..)),
            _ => return None,
        })
    }
}
