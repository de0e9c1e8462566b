//! The rules allow the transitions in `docs/internals/protocol.md`, and no others.

mod doubts;
mod ends;
mod holds;

use std::{collections::BTreeSet, time::Duration};

use super::{
    begin::{KeyStatus, Stamp, judge},
    decide::{
        decidable, ensure_forceable, ensure_releasable, ensure_repeatable, ensure_unseen, sighted,
    },
    end::Ending,
    expiry,
    state::{Seen, State},
};
use crate::{
    Begin, Begun, DecideError, End, Takeover,
    codec::Stored,
    suite::requests::{COMPLETED, UNKNOWN, answer, other, request, takeover, unseen, with_receipt},
};
use Event::{
    Abandon, Commit, Die, Fail, Force, Free, Other, Receipted, Reject, Release, ReleaseCompleted,
    ReleaseUnseen, Request, Resolve, Retry, Sight, Tracked, Wait,
};
use oncegate_core::domain::{AttemptId, Cause, FencingToken, Intent, StoredResponse, Timestamp};

const CALL: Duration = Duration::from_secs(30);
const SESSION: Duration = Duration::from_secs(12);
const LATEST_END: Duration = CALL.saturating_add(SESSION);
const RELEASE_AFTER: Duration = Duration::from_mins(10);
const MOMENT: Duration = Duration::from_millis(1);

#[derive(Clone, Copy, Debug)]
enum Event {
    Request,
    /// A request that may be the second attempt.
    Retry,
    /// The same with another fingerprint.
    Other,
    /// A request of a route with `receipts`.
    Receipted,
    /// A request of a route with `release_after`, which may be the second attempt.
    Tracked,
    Commit,
    /// Stores a 500.
    Fail,
    /// Stores a 400.
    Reject,
    /// The attempt ends, and did not run.
    Free,
    Abandon,
    Die,
    Wait(Duration),
    Resolve,
    Release,
    Force,
    Sight,
    ReleaseUnseen,
    ReleaseCompleted,
}

/// Who makes a transition, words from its row, the events before it, and its own events.
const TRANSITIONS: &[(&str, &str, &[Event], &[Event])] = &[
    ("a request", "intent is stored", &[], &[Request]),
    ("the attempt", "is stored", &[Request], &[Commit]),
    ("the attempt", "Nothing was sent", &[Request], &[Free]),
    ("the attempt", "call failed", &[Request], &[Abandon]),
    ("the attempt", "sent nothing", &[Request, Die, Wait(LATEST_END), Retry], &[Free]),
    ("–", "died", &[Request], &[Die]),
    ("an operator", "--force", &[Request, Wait(CALL), Wait(SESSION)], &[Force]),
    ("a retry", "unknown_outcome", &[Request, Abandon], &[Retry]),
    ("a request", "expired", &[Request, Commit], &[Wait(COMPLETED), Other]),
    ("a request", "expired", &[Request, Abandon], &[Wait(UNKNOWN), Other]),
    ("the sweeper", "expired", &[Request, Commit], &[Wait(COMPLETED)]),
    ("the sweeper", "expired", &[Request, Abandon], &[Wait(UNKNOWN)]),
    ("the probe", "operation", &[Request, Abandon], &[Resolve]),
    ("an operator", "resolve", &[Request, Die], &[Resolve]),
    ("an operator", "release", &[Request, Abandon], &[Release]),
    ("a retry", "receipts", &[Receipted, Abandon, Receipted, Die, Wait(LATEST_END)], &[Receipted]),
    ("the probe", "has seen", &[Tracked, Abandon], &[Sight]),
    ("the probe", "release_after", &[Tracked, Abandon, Wait(RELEASE_AFTER)], &[ReleaseUnseen]),
    ("an operator", "--completed", &[Request, Fail], &[ReleaseCompleted]),
];

/// The events before, the events that then change nothing, and their result.
const REFUSALS: &[(&[Event], &[Event], &str)] = &[
    (&[], &[Resolve, Release], "key-absent"),
    (&[Request], &[Request, Retry], "wait"),
    (&[Request, Wait(UNKNOWN), Wait(UNKNOWN)], &[Request, Retry], "wait"),
    (&[Request], &[Other], "mismatch"),
    (&[Request], &[Resolve, Release], "key-in-progress"),
    (&[Request, Wait(CALL)], &[Force], "force-refused"),
    (&[Request, Commit], &[Request, Retry], "replay"),
    (&[Request, Commit, Wait(COMPLETED.saturating_sub(MOMENT))], &[Request], "replay"),
    (&[Request, Commit], &[Other], "mismatch"),
    (&[Request, Commit], &[Resolve, Release], "key-completed"),
    (&[Request, Abandon], &[Other], "mismatch"),
    (&[Request, Abandon, Wait(UNKNOWN.saturating_sub(MOMENT))], &[Request], "unknown"),
    (&[Request, Abandon, Retry, Abandon], &[Request, Retry], "unknown"),
    (&[Request, Abandon, Wait(UNKNOWN)], &[Resolve, Release], "key-absent"),
    (&[Request, Die, Wait(LATEST_END.saturating_sub(MOMENT))], &[Release, Retry], "call-open"),
    (&[Receipted, Die, Wait(CALL)], &[Receipted], "call-open"),
    (&[Request, Die], &[Request], "unknown"),
    (&[Request, Die, Wait(CALL), Wait(UNKNOWN)], &[Request], "unknown"),
    (&[Request, Abandon], &[Receipted], "unknown"),
    (&[Receipted, Abandon, Retry, Abandon], &[Receipted], "unknown"),
    (&[Receipted, Die, Wait(LATEST_END), Receipted, Die, Wait(UNKNOWN)], &[Receipted], "unknown"),
    (&[Tracked, Abandon, Wait(CALL)], &[ReleaseUnseen], "call-open"),
    (
        &[Tracked, Abandon, Sight, Tracked, Abandon, Wait(RELEASE_AFTER)],
        &[ReleaseUnseen],
        "key-changed",
    ),
    (&[Request, Abandon, Tracked, Abandon, Wait(RELEASE_AFTER)], &[ReleaseUnseen], "key-changed"),
    (&[Request, Commit], &[ReleaseCompleted], "final"),
    (&[Request, Abandon, Retry, Reject], &[ReleaseCompleted], "final"),
    (&[Request, Abandon], &[ReleaseCompleted], "final"),
];

/// A ledger of one key, which leaves every decision to the rules.
#[derive(Default)]
struct Key {
    stored: Option<Stored>,
    is_held: bool,
    earlier_cause: Option<Cause>,
    token: u64,
    elapsed: Duration,
}

impl Key {
    fn after(events: &[Event]) -> Self {
        let mut key = Self::default();
        for &event in events {
            assert_eq!(key.apply(event), Ok(()), "{event:?} in {events:?}");
        }
        key
    }

    fn now(&self) -> Timestamp {
        Timestamp::from_millis(0).after(self.elapsed)
    }

    fn intent(&self) -> Intent {
        let Some(Stored::Intent { intent, .. }) = &self.stored else { panic!("no intent") };
        intent.clone()
    }

    fn age(&self) -> Duration {
        self.now().since(self.intent().begun_at)
    }

    fn state(&self) -> State {
        let Some(stored) = self.stored.clone() else { return State::Absent };
        let expires_at = match &stored {
            Stored::Completed(record) => record.expires_at,
            Stored::Intent { intent, ended_at } => {
                expiry::of_intent(intent, *ended_at, intent.begun_at, SESSION)
            }
        };
        State::of(stored, Seen { is_held: self.is_held, is_expired: expires_at <= self.now() })
    }

    fn state_name(&self) -> &'static str {
        match self.state() {
            State::Absent => "absent",
            State::InProgress(_) => "in progress",
            State::Unknown(_) => "unknown",
            State::Completed(_) => "completed",
        }
    }

    fn apply(&mut self, event: Event) -> Result<(), &'static str> {
        let code = |error: DecideError| error.code();
        let unknown = decidable(self.state(), Some(FencingToken::new(self.token))).map_err(code);
        match event {
            Request => self.begin(request(1))?,
            Retry => self.begin(takeover(1, 2))?,
            Other => self.begin(Begin { takeover: Takeover::UpTo(2), ..other(1) })?,
            Commit => self.end(End::Commit(answer("receipt"))),
            Receipted => self.begin(with_receipt(1, self.now()))?,
            Tracked => self.begin(Begin { takeover: Takeover::UpTo(2), ..unseen(1) })?,
            Fail => {
                let status = http::StatusCode::INTERNAL_SERVER_ERROR;
                self.end(End::Commit(StoredResponse { status, ..answer("oops") }));
            }
            Reject => {
                let status = http::StatusCode::BAD_REQUEST;
                self.end(End::Commit(StoredResponse { status, ..answer("invalid") }));
            }
            Sight => {
                let unknown = unknown?;
                self.stored = Some(Stored::Intent {
                    intent: sighted(unknown.intent),
                    ended_at: unknown.ended_at,
                });
            }
            ReleaseUnseen => {
                ensure_unseen(&unknown?, self.age(), RELEASE_AFTER).map_err(code)?;
                self.stored = None;
            }
            ReleaseCompleted => {
                ensure_repeatable(self.state(), FencingToken::new(self.token), false)
                    .map_err(|_| "final")?;
                self.stored = None;
            }
            Free => self.end(End::Release),
            Abandon => self.end(End::Abandon(Cause::TimedOut)),
            Die => self.is_held = false,
            Wait(time) => self.elapsed += time,
            Resolve => {
                let record = unknown?.intent.complete(answer("receipt"), self.now());
                self.stored = Some(Stored::Completed(record));
            }
            Release => {
                ensure_releasable(&unknown?, self.age()).map_err(code)?;
                self.stored = None;
            }
            Force => {
                ensure_forceable(self.age(), CALL, SESSION).map_err(code)?;
                self.is_held = false;
            }
        }
        Ok(())
    }

    fn begin(&mut self, request: Begin) -> Result<(), &'static str> {
        let request = Begin { settles_within: Some(CALL), ..request };
        let opening = match judge(&request, self.state(), |_| self.age()) {
            KeyStatus::Open(opening) => opening,
            KeyStatus::Held => return Err("wait"),
            KeyStatus::Closed(Begun::Completed(_)) => return Err("replay"),
            KeyStatus::Closed(Begun::InProgress) => return Err("call-open"),
            KeyStatus::Closed(Begun::Unknown(_)) => return Err("unknown"),
            KeyStatus::Closed(Begun::FingerprintMismatch(..)) => return Err("mismatch"),
            KeyStatus::Closed(begun) => panic!("only a ledger returns {begun:?}"),
        };
        self.token += 1;
        let stamp = Stamp {
            attempt_id: AttemptId::random(),
            token: FencingToken::new(self.token),
            now: self.now(),
            earliest: self.now(),
            longest_lease: Some(SESSION),
        };
        self.stored =
            Some(Stored::Intent { intent: opening.intent(&request, stamp), ended_at: None });
        (self.is_held, self.earlier_cause) = (true, opening.earlier_cause);
        Ok(())
    }

    fn end(&mut self, end: End) {
        let now = self.now();
        self.is_held = false;
        self.stored = match Ending::of(end, self.intent(), self.earlier_cause, now) {
            Ending::Complete(record) => Some(Stored::Completed(*record)),
            Ending::Abandon(intent) => {
                Some(Stored::Intent { intent: *intent, ended_at: Some(now) })
            }
            Ending::Free => None,
        };
    }
}

/// The rows of the table, once for each state that they start from.
fn documented() -> BTreeSet<[&'static str; 4]> {
    let page = include_str!("../../../../../docs/internals/protocol.md");
    let lines = page.lines().skip_while(|line| !line.starts_with("| from | to |")).skip(2);
    let rows = lines.take_while(|line| line.starts_with('|')).flat_map(|line| {
        let cells: Vec<_> = line.trim_matches('|').split('|').map(str::trim).collect();
        let [from, to, actor, when] = cells[..] else { panic!("expected four cells: {line}") };
        from.split(", ").map(move |from| [from, to, actor, when])
    });
    rows.collect()
}

#[test]
fn each_documented_transition_has_a_case_and_each_case_a_row() {
    let mut rows = documented();
    for &(actor, words, before, events) in TRANSITIONS {
        let from = Key::after(before).state_name();
        let to = Key::after(&[before, events].concat()).state_name();
        let count = rows.len();
        rows.retain(|row| !(row[..3] == [from, to, actor] && row[3].contains(words)));
        assert_eq!(count - rows.len(), 1, "rows from {from} to {to} by {actor} with {words:?}");
    }
    assert!(rows.is_empty(), "add a case to TRANSITIONS for {rows:#?}");
}

#[test]
fn other_events_leave_a_key_as_it_is() {
    for &(before, events, result) in REFUSALS {
        for &event in events {
            assert_eq!(Key::after(before).apply(event), Err(result), "{event:?} after {before:?}");
        }
    }
}

#[test]
fn a_takeover_that_sends_nothing_keeps_the_earlier_cause() {
    for (end, cause) in [(Abandon, Cause::TimedOut), (Die, Cause::HolderGone)] {
        let intent = Key::after(&[Request, end, Wait(LATEST_END), Retry, Free]).intent();
        assert_eq!((intent.attempt, intent.may_have_run, intent.cause), (2, true, Some(cause)));
    }
}

#[test]
fn a_decision_about_an_earlier_attempt_is_refused_in_every_state() {
    for last in [Wait(MOMENT), Commit, Abandon] {
        let key = Key::after(&[Request, Abandon, Release, Request, last]);
        let error = decidable(key.state(), Some(FencingToken::new(1))).unwrap_err();
        assert_eq!(error.code(), "key-changed");
    }
}

#[test]
fn the_retention_of_a_vanished_holder_begins_after_its_session_and_its_call() {
    let written_at = Timestamp::from_millis(5);
    for (settles_within, delay) in [(None, SESSION), (Some(CALL + SESSION), CALL + SESSION)] {
        let intent = Intent { settles_within, ..Key::after(&[Request]).intent() };
        let expires_at = expiry::of_intent(&intent, None, written_at, SESSION);
        assert_eq!(expires_at, written_at.after(delay + UNKNOWN));
    }
}
