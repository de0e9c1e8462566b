//! How a ledger retries with receipts, stores sightings, and frees keys without a person's search.

use std::{assert_matches, sync::Arc, time::Duration};

use http::StatusCode;
use oncegate_core::domain::{
    Annex, AttemptLimit, Cause, FencingToken, Forwarded, KeyForm, KeyId, ResendMark, Sighting,
    StoredKey, StoredResponse, Timestamp,
};

use super::{
    operator::{OperatorHarness, left_unknown, start},
    requests::{
        UNKNOWN, annexed, answer, begin, completed, executing, owner, request, unknown, unseen,
        with_receipt,
    },
};
use crate::{Amendment, Begin, DecideError, EraseError, KeyState, Ledger};

const KEY: KeyId = KeyId::from_bytes([1; 32]);

const AFTER: Duration = Duration::from_hours(1);

async fn left_unseen(ledger: &Arc<dyn Ledger>) -> FencingToken {
    let hold = executing(ledger, unseen(1)).await;
    let token = hold.token();
    hold.abandon(Cause::TimedOut).await.unwrap();
    token
}

#[track_caller]
fn refusal(amended: Result<(), EraseError>) -> &'static str {
    match amended.unwrap_err() {
        EraseError::Decide(error) => error.code(),
        EraseError::NotCompleted => "key-not-completed",
        error @ (EraseError::Unsupported(_) | EraseError::NotAnnounced(_)) => panic!("{error}"),
    }
}

pub async fn a_receipt_is_retried_for_the_retention_of_its_first_attempt<H: OperatorHarness>() {
    let (_harness, ledger, _operator) = start::<H>().await;
    let first = Timestamp::from_millis(5);
    for (attempt, delay) in (1..).zip([Duration::ZERO, UNKNOWN / 2, UNKNOWN / 10 * 9]) {
        let hold = executing(&ledger, with_receipt(1, first.after(delay))).await;
        assert_eq!(hold.attempt(), attempt);
        hold.abandon(Cause::TimedOut).await.unwrap();
    }
    unknown(begin(&ledger, with_receipt(1, first.after(UNKNOWN))).await);
    unknown(begin(&ledger, request(1)).await);
    left_unknown(&ledger, 2).await;
    unknown(begin(&ledger, with_receipt(2, first)).await);
}

/// A request of a route with `retry: { within: 1h, attempts: 2 }`, which arrives at this time.
fn limited(key: u8, since: Timestamp) -> Begin {
    let forwarded = Forwarded::Key { to: "api".into(), form: KeyForm::Bare };
    let limit = Some(AttemptLimit { max: 2, unsent: 0 });
    let resend = Some(ResendMark { since, length: AFTER, forwarded, limit });
    annexed(key, &Annex { resend, ..Annex::default() })
}

async fn time_of(ledger: &Arc<dyn Ledger>) -> Timestamp {
    left_unknown(ledger, 9).await;
    unknown(begin(ledger, request(9)).await).begun_at
}

pub async fn only_resends_that_may_have_left_count_as_attempts<H: OperatorHarness>() {
    let (_harness, ledger, _operator) = start::<H>().await;
    let now = time_of(&ledger).await;
    executing(&ledger, limited(1, now)).await.abandon(Cause::TimedOut).await.unwrap();
    for _ in 0..3 {
        owner(begin(&ledger, limited(1, now.after(AFTER / 2))).await).release().await.unwrap();
    }
    unknown(begin(&ledger, limited(1, now.after(AFTER))).await);
    executing(&ledger, limited(1, now)).await.abandon(Cause::TimedOut).await.unwrap();
    unknown(begin(&ledger, limited(1, now)).await);
}

pub async fn a_wrong_clock_does_not_extend_the_time_for_resends<H: OperatorHarness>() {
    let (_harness, ledger, _operator) = start::<H>().await;
    let now = time_of(&ledger).await;
    let (ahead, behind) = (now.after(AFTER * 2), now.before(AFTER * 2));
    executing(&ledger, limited(1, ahead)).await.abandon(Cause::TimedOut).await.unwrap();
    unknown(begin(&ledger, limited(1, ahead)).await);
    unknown(begin(&ledger, limited(1, behind)).await);

    executing(&ledger, limited(2, behind)).await.abandon(Cause::TimedOut).await.unwrap();
    let late = owner(begin(&ledger, limited(2, behind)).await);
    assert_eq!(late.limited_mark().unwrap().length, Duration::ZERO);
    late.release().await.unwrap();
    unknown(begin(&ledger, limited(2, behind)).await);
}

pub async fn an_unseen_key_is_released_after_its_time_only<H: OperatorHarness>() {
    let (harness, ledger, operator) = start::<H>().await;
    let (token, untracked) = (left_unseen(&ledger).await, left_unknown(&ledger, 2).await);
    let release = |key, token| operator.amend(key, token, Amendment::ReleaseUnseen(AFTER));
    assert_eq!(refusal(release(KEY, token).await), "call-open");
    harness.advance(AFTER * 2).await;

    assert_eq!(refusal(release(KeyId::from_bytes([2; 32]), untracked).await), "key-changed");
    assert_eq!(refusal(release(KEY, FencingToken::new(token.get() + 1)).await), "key-changed");
    release(KEY, token).await.unwrap();

    assert_eq!(owner(begin(&ledger, request(1)).await).attempt(), 1);
}

pub async fn a_sighting_outlives_a_crash_and_keeps_the_key<H: OperatorHarness>() {
    let (mut harness, ledger, operator) = start::<H>().await;
    let token = left_unseen(&ledger).await;

    operator.amend(KEY, token, Amendment::Sighted).await.unwrap();

    drop((ledger, operator));
    if harness.is_durable() {
        harness = harness.crash().await;
    }
    harness.advance(AFTER * 2).await;
    let operator = harness.operator();
    let entry = operator.show(KEY).await.unwrap().unwrap();
    assert_eq!(
        (entry.state, entry.token, entry.cause),
        (KeyState::Unknown, token, Some(Cause::TimedOut))
    );
    assert_eq!(entry.annex().sighting, Some(Sighting::Seen));
    assert_eq!(
        refusal(operator.amend(KEY, token, Amendment::ReleaseUnseen(AFTER)).await),
        "key-changed"
    );
    operator.resolve(KEY, token, answer("by hand")).await.unwrap();
}

pub async fn only_a_stored_failure_or_an_event_is_released<H: OperatorHarness>() {
    let (_harness, ledger, operator) = start::<H>().await;
    let annex =
        Annex { references: Some(StoredKey::Plain([1, b'a', 1, b'7'].into())), ..Annex::default() };
    let release =
        |token, is_event| operator.amend(KEY, token, Amendment::ReleaseCompleted { is_event });
    let mut earlier = FencingToken::new(0);
    for (status, is_event) in [
        (StatusCode::INTERNAL_SERVER_ERROR, false),
        (StatusCode::CONFLICT, false),
        (StatusCode::OK, true),
    ] {
        let hold = executing(&ledger, annexed(1, &annex)).await;
        let token = hold.token();
        assert!(token > earlier && hold.attempt() == 1);
        if H::HAS_RECORD_STORE {
            hold.commit(StoredResponse { status, ..answer("body") }).await.unwrap();
            assert_matches!(release(token, true).await, Err(EraseError::Unsupported(_)));
            completed(begin(&ledger, request(1)).await);
            return;
        }
        assert_eq!(refusal(release(token, true).await), "key-not-completed");
        hold.commit(StoredResponse { status, ..answer("body") }).await.unwrap();
        let has_annex = operator.show(KEY).await.unwrap().unwrap().annex() == &annex;
        assert_eq!(has_annex, status.is_server_error());
        assert_eq!(refusal(release(earlier, true).await), "key-changed");
        if is_event {
            assert_eq!(refusal(release(token, false).await), DecideError::Completed.code());
        }
        completed(begin(&ledger, request(1)).await);

        // The second time changes nothing but the generation.
        for is_first in [true, false] {
            let generation = ledger.generation();
            assert_eq!(release(token, is_event).await.is_ok(), is_first);
            assert_ne!(ledger.generation(), generation);
        }
        assert_eq!(operator.show(KEY).await.unwrap(), None);
        earlier = token;
    }
}

pub async fn the_mark_of_a_client_key_outlives_its_attempt<H: OperatorHarness>() {
    let (_harness, ledger, operator) = start::<H>().await;
    for (number, is_client_key, is_resolved) in
        [(1, true, false), (2, true, true), (3, false, false)]
    {
        let key = KeyId::from_bytes([number; 32]);
        let annex = Annex { is_client_key, ..Annex::default() };
        let hold = executing(&ledger, annexed(number, &annex)).await;
        let token = hold.token();
        if is_resolved {
            hold.abandon(Cause::TimedOut).await.unwrap();
            assert!(operator.show(key).await.unwrap().unwrap().lacks_order());
            operator.resolve(key, token, answer("by hand")).await.unwrap();
        } else {
            hold.commit(answer("body")).await.unwrap();
        }
        assert_eq!(operator.show(key).await.unwrap().unwrap().lacks_order(), is_client_key);
    }
}
