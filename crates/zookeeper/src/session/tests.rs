//! A lease ends before the servers can end the session, whatever pauses or fails.

use std::time::Duration;

use oncegate_core::domain::{BootInstant, Clock, Timestamp};
use proptest::prelude::*;
use tokio_util::sync::CancellationToken;
use zookeeper_client::{Error, MultiWriteResult, Stat};

use super::{
    lease::{Beats, Terms},
    op::Op,
    request_error::{RequestError, ServerError},
    standing::Standing,
    witness::{Fence, Witness},
};

const TERMS: Terms = Terms { timeout: Duration::from_secs(12), tick: Duration::from_secs(2) };

fn zero() -> BootInstant {
    Clock::manual(Timestamp::from_millis(0)).0.boot()
}

fn at(millis: u64) -> BootInstant {
    zero().after(Duration::from_millis(millis))
}

fn left(beats: &Beats, now: u64) -> Duration {
    beats.lease_until().since(at(now))
}

#[test]
fn the_lease_of_a_new_session_begins_when_it_is_requested() {
    assert_eq!(left(&Beats::new(TERMS, at(0)), 0), Duration::from_secs(10));
}

#[test]
fn a_single_write_does_not_renew_the_lease() {
    let mut beats = Beats::new(TERMS, at(0));
    beats.acknowledged(at(5_000), at(5_001));
    assert_eq!(left(&beats, 0), Duration::from_secs(10));
}

#[test]
fn a_write_counts_once_a_later_one_proves_that_the_leader_knows() {
    let mut beats = Beats::new(TERMS, at(0));
    beats.acknowledged(at(1_000), at(1_010));
    // Too early: the leader's ping may not have been due in between.
    beats.acknowledged(at(2_509), at(2_520));
    assert_eq!(left(&beats, 0), Duration::from_secs(10));
    beats.acknowledged(at(2_620), at(2_630));
    assert_eq!(left(&beats, 0), Duration::from_secs(11));
}

/// A session that was requested at zero, and is open at `now`.
fn opened(now: u64) -> Standing {
    let mut standing = Standing::new(TERMS, at(0), at(now), CancellationToken::new());
    standing.review(at(now));
    standing
}

fn write(standing: &mut Standing, sent: u64, acknowledged: u64) {
    standing.acknowledged(at(sent), at(acknowledged));
    standing.review(at(acknowledged));
}

#[test]
fn a_late_heartbeat_does_not_revive_a_lease_that_has_ended() {
    for (reply, left) in [(9_999, 1_001), (10_000, 0), (10_001, 0)] {
        let mut standing = opened(0);
        write(&mut standing, 1_000, 1_010);
        write(&mut standing, 3_000, reply);
        assert_eq!(standing.lease_left(at(reply)), Duration::from_millis(left), "{reply}");
    }
}

#[test]
fn a_session_that_has_survived_gets_another_lease_and_the_first_stays_ended() {
    let mut standing = opened(0);
    let first = standing.lease();
    write(&mut standing, 11_000, 11_010);
    assert_eq!(standing.lease_left(at(11_010)), Duration::ZERO);
    write(&mut standing, 12_510, 12_520);
    assert_eq!(standing.lease_left(at(12_520)), Duration::from_millis(8_480));
    assert!(first.is_cancelled() && !standing.lease().is_cancelled());

    standing.outdate();
    write(&mut standing, 14_020, 14_030);
    assert_eq!(standing.lease_left(at(14_030)), Duration::ZERO);
}

#[test]
fn a_new_session_is_used_only_once_it_has_its_shortest_lease_left() {
    assert_eq!(opened(3_000).lease_left(at(3_000)), TERMS.shortest_lease());
    let mut standing = opened(8_600);
    assert_eq!(standing.lease_left(at(8_600)), Duration::ZERO);
    write(&mut standing, 8_600, 8_610);
    assert_eq!(standing.lease_left(at(8_610)), Duration::ZERO);
    write(&mut standing, 10_110, 10_120);
    assert!(standing.lease_left(at(10_120)) >= TERMS.shortest_lease());
}

/// Sends a heartbeat every 1.5 seconds after a lapse. Returns the number of the one that begins a lease.
fn first_lease(delay: impl Fn(u64) -> u64) -> Option<(u64, Duration)> {
    let mut standing = opened(0);
    (0..20).find_map(|number| {
        let sent = 11_000 + number * 1_500;
        write(&mut standing, sent, sent + delay(number));
        let left = standing.lease_left(at(sent + delay(number)));
        (!left.is_zero()).then_some((number, left))
    })
}

#[test]
fn after_one_try_slow_writes_begin_a_shorter_lease_that_ends_no_later() {
    // The third heartbeat proves the first, which would leave 6.2 seconds. The fourth proves the second.
    assert_eq!(first_lease(|_| 800), Some((3, Duration::from_millis(10_000 - 3_000 - 800))));
    assert_eq!(first_lease(|_| 1_600), Some((4, Duration::from_millis(10_000 - 4_500 - 1_600))));
}

#[test]
fn no_lease_begins_that_would_lapse_at_the_measured_delay() {
    assert_eq!(first_lease(|_| 2_100), None);
    assert_eq!(first_lease(|number| if number % 3 == 0 { 2_900 } else { 1_500 }), None);

    // The process froze, so the writes that would renew the lease are missing.
    for (woken, is_in_time) in [(17_800, true), (18_000, false), (19_000, false)] {
        let mut standing = opened(0);
        for sent in [11_000, 12_500, woken] {
            write(&mut standing, sent, sent + 800);
        }
        assert_eq!(!standing.lease_left(at(woken + 800)).is_zero(), is_in_time, "{woken}");
    }
}

// A busy session proves its writes sooner, but the lease must also last once only heartbeats are left.
#[test]
fn frequent_writes_begin_a_lease_only_if_heartbeats_alone_would_sustain_it() {
    for (delay, expected) in [(1_900, true), (2_200, false)] {
        let mut standing = opened(0);

        let gets_a_lease = (11_000..30_000).step_by(100).any(|sent| {
            write(&mut standing, sent, sent + delay);
            !standing.lease_left(at(sent + delay)).is_zero()
        });

        assert_eq!(gets_a_lease, expected, "{delay}");
    }
}

#[test]
fn a_session_is_given_up_a_whole_timeout_after_its_connection_was_lost() {
    let mut standing = opened(0);
    write(&mut standing, 1_000, 1_010);
    for failed in [2_000, 5_000] {
        standing.set_connected(false, at(failed));
        assert_eq!(standing.give_up_at(), at(14_000));
    }
    // A connection proves nothing until a write is acknowledged.
    standing.set_connected(true, at(13_000));
    assert_eq!(standing.give_up_at(), at(1_000 + 8_000 + 12_000));
    standing.set_connected(false, at(20_000));
    assert_eq!(standing.give_up_at(), at(21_000));
}

// A gateway pauses for 8 s and sends one heartbeat. Then its follower loses the leader.
#[test]
fn after_a_pause_the_lease_is_short() {
    let mut beats = Beats::new(TERMS, at(0));
    for beat in [0, 1_600, 3_200] {
        beats.acknowledged(at(beat), at(beat + 5));
    }
    beats.acknowledged(at(11_200), at(11_205));
    // The newest write that is proved is the one before the pause.
    assert_eq!(beats.lease_until(), at(3_200 + 10_000));
}

#[test]
fn in_normal_operation_most_of_the_lease_is_left() {
    let mut beats = Beats::new(TERMS, at(0));
    let mut now = 0;
    for _ in 0..50 {
        beats.acknowledged(at(now), at(now + 3));
        now += 3 + 1_500;
    }
    let last = now - 1_503;
    assert!(left(&beats, last) >= Duration::from_millis(8_400), "{:?}", left(&beats, last));
    let latency = Duration::from_millis(6);
    assert!(left(&beats, now) + latency >= TERMS.shortest_lease());
}

/// The first transaction id after an election.
const NEXT_EPOCH: i64 = 2 << 32;

fn stat(version: i32, mzxid: i64) -> Stat {
    Stat {
        czxid: 1,
        mzxid,
        ctime: 0,
        mtime: 0,
        version,
        cversion: 0,
        aversion: 0,
        ephemeral_owner: 0,
        data_length: 0,
        num_children: 0,
        pzxid: 1,
    }
}

fn fence(witness: Witness) -> Fence {
    Fence::new(witness.into(), Op::Check { path: "/".to_owned() })
}

#[test]
fn a_session_ends_if_its_witness_went_back_whatever_the_transaction_id() {
    for (before, after, is_lost) in [
        (7, 8, false),
        (7, 20, false),
        (i32::MAX, i32::MIN, false),
        (7, 7, true),
        (i32::MIN, i32::MAX, true),
    ] {
        let witness = Witness::new("/witness".to_owned(), 0);
        witness.record(&stat(before, 100));
        let fence = fence(witness);
        let written = MultiWriteResult::SetData { stat: stat(after, NEXT_EPOCH) };
        let reply = fence.verify(fence.witness.newest(), 0, Ok(vec![written]), || "zk".to_owned());
        assert_eq!([reply.is_err(), fence.lost.is_cancelled()], [is_lost; 2], "{before}, {after}");
        let sighting = fence.witness.went_back().map(|it| (&*it.server, it.acknowledged, it.found));
        assert_eq!(sighting, is_lost.then_some(("zk", Some(before), Some(after.wrapping_sub(1)))));
    }
}

/// Whether a transaction ends its session, although its own reply shows no loss. The servers have applied it, so
/// it must then fail as in doubt, and not as unsent.
fn stops_payments(witness: Witness) -> bool {
    let fence = fence(witness);
    let written = MultiWriteResult::SetData { stat: stat(1, NEXT_EPOCH) };
    let reply = fence.verify(None, 0, Ok(vec![written]), || "zk".to_owned());
    matches!(reply, Err(RequestError::InDoubt(_))) && fence.lost.is_cancelled()
}

#[test]
fn a_new_connection_notices_a_restore_however_old_the_backup_is() {
    // The version has wrapped around since the gateway started.
    const NEWEST: i32 = i32::MIN + 10;
    for (found, is_lost) in [
        (Some(stat(NEWEST, 100)), false),
        (Some(stat(NEWEST + 1, 101)), false),
        (Some(stat(NEWEST - 1, 99)), true),
        // This version is so old that it seems to be a later one.
        (Some(stat(7, 8)), true),
        (None, true),
    ] {
        let witness = Witness::new("/witness".to_owned(), 0);
        witness.record(&stat(NEWEST, 100));

        witness.compare(witness.newest().unwrap(), found, "zk");

        assert_eq!(stops_payments(witness), is_lost, "{found:?}");
    }
}

#[test]
fn the_loss_of_the_newest_write_is_noticed_in_whichever_order_two_sessions_got_their_replies() {
    let (kept, lost) = (stat(7, 100), stat(8, 101));
    for replies in [[kept, lost], [lost, kept]] {
        let witness = Witness::new("/witness".to_owned(), 0);
        for reply in &replies {
            witness.record(reply);
        }

        witness.compare(witness.newest().unwrap(), Some(kept), "zk");

        assert!(stops_payments(witness), "{replies:?}");
    }
}

#[test]
fn a_refusal_ends_the_session_only_if_the_history_has_changed_or_the_witness_is_gone() {
    // The transaction has two operations of its own. The history and the witness follow them.
    for (index, error, is_lost) in [
        (1, ServerError::BadVersion, false),
        (2, ServerError::BadVersion, true),
        (3, ServerError::NoNode, true),
        (3, ServerError::Other(Error::QuotaExceeded), false),
    ] {
        let fence = fence(Witness::new("/witness".to_owned(), 0));
        let refusal = RequestError::Refused { index, error: error.clone() };

        let reply = fence.verify(None, 2, Err(refusal), || "zk".to_owned());

        assert_eq!(fence.lost.is_cancelled(), is_lost, "{index}, {error}");
        assert_eq!(reply.unwrap_err().is_refused_with(&error), !is_lost, "{index}, {error}");
    }
}

proptest! {
    /// Models the servers. While a follower is connected to the leader, its answer to the leader's
    /// ping renews the session every half tick. The leader ends a session one timeout later.
    ///
    /// Heartbeats go out whether or not the ones before are answered, and the answers keep their
    /// order.
    #[test]
    fn a_lease_ends_before_the_servers_end_the_session(
        beats in prop::collection::vec((1_u64..6_000, prop_oneof![0_u64..900, 0_u64..6_000]), 1..40),
        cut_after in 0_usize..40,
        phase in 0_u64..1_000,
    ) {
        let mut lease = Beats::new(TERMS, at(0));
        // When the session was last renewed at the leader. Its creation counts, too.
        let mut touched = 0_u64;
        let (mut sent, mut answered) = (0_u64, 0_u64);
        let mut seen = Vec::new();
        // After the cut, the follower forwards nothing.
        for (gap, latency) in beats.into_iter().take(cut_after) {
            sent += gap;
            answered = answered.max(sent + latency);
            seen.push((sent, answered));
            // The follower may have received a write only a moment before its answer. It was still
            // connected when this one was sent.
            let ping = (sent.saturating_sub(phase) / 1_000) * 1_000 + phase;
            let renewing = seen.iter().filter(|(_, answered)| *answered <= ping && ping <= sent);
            if let Some((newest, _)) = renewing.max() {
                touched = touched.max(*newest);
            }
            lease.acknowledged(at(sent), at(answered));
        }
        let ended = at(touched).after(TERMS.timeout);
        prop_assert!(lease.lease_until() <= ended);
    }
}
