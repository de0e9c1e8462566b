//! Decides from a key's nodes what a request may do with it, without asking the servers.

use oncegate_ledger::{
    Begin, Begun,
    codec::Stored,
    lifecycle::{
        begin::{KeyStatus, judge},
        state::State,
    },
};

use crate::{attempt::stored::Found, core::Core, session::time::ServerTime};

/// Returns what `request` may do with the key. `children` are those of the key's node, and `found` is its
/// record. `Found::into_state` says how the two must be read.
pub(super) fn key_status(
    request: &Begin,
    children: &[String],
    found: Option<&Found>,
    time: &ServerTime,
) -> KeyStatus {
    let state = found.map_or(State::Absent, |found| {
        let mut found = found.clone();
        found.is_expired = found.is_expired && found.is_expired_for(request.waited(), time);
        found.into_state(children)
    });
    judge(request, state, |_| found.map_or_default(|it| it.min_age(time)))
}

/// Whether the gateway that wrote the record may still come back to it. It may if the record is an intent
/// that has not ended. If that gateway has lost its session, and has sent nothing or still waits for the
/// response, it queues for the lock again with another session.
pub(super) fn may_return(found: Option<&Found>) -> bool {
    matches!(found, Some(Found { stored: Stored::Intent { ended_at: None, .. }, .. }))
}

/// Whether it is too early to report an unknown outcome, because the gateway of the attempt may have
/// had no chance to return yet.
pub(super) fn is_premature(status: &KeyStatus, found: Option<&Found>, core: &Core) -> bool {
    matches!(status, KeyStatus::Closed(Begun::Unknown(_)))
        && may_return(found)
        && core.sessions.recovery.is_under_way()
}
