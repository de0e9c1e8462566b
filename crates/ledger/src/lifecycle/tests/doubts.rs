//! The rules for a ledger that can lag, lose a reply, or lose the holder of a key.

use oncegate_core::domain::{Annex, AttemptLimit, Forwarded, ResendMark};

use super::*;
use crate::{Ended, lifecycle::end::found_completed, suite::requests::annexed};

fn status(key: &Key, request: &Begin) -> KeyStatus {
    judge(request, key.state(), |_| key.age())
}

fn completed_with(response: StoredResponse) -> Key {
    let mut key = Key::after(&[Request]);
    key.end(End::Commit(response));
    key
}

/// A server that lags may still show a key that an operator has released or resolved.
#[test]
fn a_result_after_which_a_client_gives_up_must_be_confirmed() {
    for (what, key, request, is_final) in [
        ("absent", Key::default(), request(1), false),
        ("in progress", Key::after(&[Request]), request(1), false),
        ("call open", Key::after(&[Request, Die]), takeover(1, 2), false),
        ("replay", completed_with(answer("receipt")), request(1), false),
        ("tombstone", completed_with(answer("receipt").into_tombstone()), request(1), true),
        ("mismatch", Key::after(&[Request]), other(1), true),
        ("unknown", Key::after(&[Request, Abandon]), request(1), true),
    ] {
        assert_eq!(status(&key, &request).is_final(), is_final, "{what}");
    }
}

/// A request lets the gateway of such an attempt go first, because that may still have the response.
#[test]
fn a_request_learns_of_an_unknown_attempt_whether_or_not_it_may_follow_it() {
    for (events, request, is_unknown) in [
        (&[][..], request(1), false),
        (&[Request], request(1), false),
        (&[Request, Commit], request(1), false),
        (&[Request, Die], request(1), true),
        (&[Request, Die, Wait(LATEST_END)], takeover(1, 2), true),
    ] {
        assert_eq!(status(&Key::after(events), &request).is_unknown(), is_unknown, "{events:?}");
    }
}

#[test]
fn after_a_lost_reply_a_client_gets_its_own_response_unless_an_operator_has_stored_another() {
    let key = Key::after(&[Request]);
    let record = |response| key.intent().complete(response, key.now());
    let own = answer("receipt");
    let failure = StoredResponse { status: http::StatusCode::BAD_REQUEST, ..answer("declined") };
    for (stored, is_own) in [
        (own.clone(), true),
        (own.erased(), true),
        (answer("decided"), false),
        (failure.erased(), false),
    ] {
        let ended = found_completed(&record(own.clone()), record(stored.clone()));

        let (Ended::Completed(found) | Ended::Decided(found)) = &ended else { panic!("{ended:?}") };
        assert_eq!(found.response, stored);
        assert_eq!(matches!(ended, Ended::Completed(_)), is_own, "{stored:?}");
    }
}

#[test]
fn after_a_failover_an_unsent_attempt_frees_its_key_unless_another_one_may_have_run() {
    let own = Key::after(&[Request]).intent();
    let merged = Intent { attempt: 2, may_have_run: true, ..own.clone() };

    let unchanged = Ending::Free.in_view_of(own);
    let after_another = Ending::Free.in_view_of(merged);

    assert!(matches!(unchanged, Ending::Free), "{unchanged:?}");
    let Ending::Abandon(intent) = after_another else { panic!("{after_another:?}") };
    assert_eq!((intent.may_have_run, intent.cause), (true, Some(Cause::HolderGone)));
}

#[test]
fn after_a_failover_the_end_of_an_attempt_keeps_the_evidence_of_another_one() {
    let key = Key::after(&[Request]);
    let merged = Intent { attempt: 2, may_have_run: true, ..key.intent() };
    let ending = |end| Ending::of(end, key.intent(), None, key.now()).in_view_of(merged.clone());

    let committed = ending(End::Commit(answer("receipt")));
    let abandoned = ending(End::Abandon(Cause::TimedOut));

    let Ending::Complete(record) = committed else { panic!("{committed:?}") };
    assert_eq!((record.attempt, record.response), (2, answer("receipt")));
    let Ending::Abandon(intent) = abandoned else { panic!("{abandoned:?}") };
    assert_eq!((intent.attempt, intent.may_have_run), (2, true));
    assert_eq!(intent.cause, Some(Cause::TimedOut));
}

#[test]
fn the_probe_frees_no_key_whose_call_may_go_on_however_short_release_after_is() {
    let key = Key::after(&[Tracked, Die]);
    let unknown = decidable(key.state(), Some(key.intent().token)).unwrap();
    let release_at = |age| ensure_unseen(&unknown, age, MOMENT).map_err(|error| error.code());

    assert_eq!(release_at(LATEST_END.saturating_sub(MOMENT)), Err("call-open"));
    assert_eq!(release_at(LATEST_END), Ok(()));
}

#[test]
fn an_operator_who_waits_as_long_as_a_refusal_says_can_release_the_key() {
    let key = Key::after(&[Request, Die]);
    let unknown = decidable(key.state(), Some(key.intent().token)).unwrap();

    let refused = ensure_releasable(&unknown, MOMENT);

    let Err(DecideError::CallOpen { left }) = refused else { panic!("{refused:?}") };
    assert!(ensure_releasable(&unknown, MOMENT + left).is_ok());
}

/// The API forgets a key by its own clock, and the ledger can't know which of its clocks is right.
#[test]
fn clocks_that_differ_shorten_the_time_for_resends_but_not_the_life_of_the_key() {
    let behind = Timestamp::from_millis(0);
    let (own, ahead) = (behind.after(CALL), behind.after(2 * CALL));
    let limit = Some(AttemptLimit { max: 2, unsent: 0 });
    let mark = ResendMark { since: own, length: 2 * CALL, forwarded: Forwarded::Receipt, limit };
    let request = annexed(1, &Annex { resend: Some(mark), ..Annex::default() });
    let begin = |state| {
        let status = judge(&request, state, |_| Duration::ZERO);
        let KeyStatus::Open(opening) = status else { panic!("{status:?}") };
        let stamp = Stamp {
            attempt_id: AttemptId::random(),
            token: FencingToken::new(1),
            now: ahead,
            earliest: behind,
            longest_lease: None,
        };
        opening.intent(&request, stamp)
    };

    let first = begin(State::Absent);
    let lost = Stored::Intent { intent: first.clone(), ended_at: None };
    let second = begin(State::of(lost, Seen { is_held: false, is_expired: false }));

    assert_eq!((first.limited_mark().unwrap().since, first.begun_at), (behind, ahead));
    assert_eq!(second.limited_mark().unwrap().length, Duration::ZERO);
}

/// Only with this cause is the client asked to retry for the response that the other attempt may still store.
#[test]
fn an_unsent_first_attempt_that_knows_of_another_one_says_that_its_holder_is_gone() {
    let merged = Intent { may_have_run: true, ..Key::after(&[Request]).intent() };
    let now = merged.begun_at;

    let ending = Ending::of(End::Release, merged, None, now);

    let Ending::Abandon(intent) = ending else { panic!("{ending:?}") };
    assert_eq!(intent.cause, Some(Cause::HolderGone));
}
