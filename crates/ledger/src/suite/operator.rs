//! How an operator decides about unknown keys.

use std::{assert_matches, sync::Arc, time::Duration};

use oncegate_core::domain::{Cause, FencingToken, KeyId, Retention};
use tokio::task::JoinSet;
use tokio_test::task;

use super::{
    Harness,
    requests::{
        COMPLETED, MARGIN, UNKNOWN, answer, begin, completed, executing, other, owner, patient,
        request, takeover, unknown,
    },
};
use crate::{Begin, Begun, DecideError, Ended, KeyState, Ledger, Operator};

/// A harness whose ledger has an operator's side.
pub trait OperatorHarness: Harness {
    const HAS_RECORD_STORE: bool = false;

    fn operator(&self) -> Arc<dyn Operator>;
}

/// The longest time that a call of the upstream takes.
pub const CALL: Duration = Duration::from_secs(30);

const KEY: KeyId = KeyId::from_bytes([1; 32]);

/// Leaves key number `key` unknown. Returns the token of its attempt.
pub async fn left_unknown(ledger: &Arc<dyn Ledger>, key: u8) -> FencingToken {
    let hold = executing(ledger, request(key)).await;
    let token = hold.token();
    assert_matches!(hold.abandon(Cause::TimedOut).await, Ok(Ended::Unknown));
    token
}

pub async fn start<H: OperatorHarness>() -> (H, Arc<dyn Ledger>, Arc<dyn Operator>) {
    let harness = H::start().await;
    let (ledger, operator) = (harness.ledger(), harness.operator());
    (harness, ledger, operator)
}

pub async fn a_resolved_key_gives_the_operators_answer<H: OperatorHarness>() {
    let (_harness, ledger, operator) = start::<H>().await;
    let token = left_unknown(&ledger, 1).await;

    let record = operator.resolve(KEY, token, answer("by hand")).await.unwrap();

    assert_eq!((record.attempt, record.token), (1, token));
    for _ in 0..2 {
        assert_eq!(completed(begin(&ledger, request(1)).await), record);
        assert_eq!(completed(begin(&ledger, takeover(1, 9)).await).response, answer("by hand"));
        let another = begin(&ledger, other(1)).await;
        assert_matches!(another, Begun::FingerprintMismatch(KeyState::Completed, _));
    }
}

pub async fn a_resolved_key_is_kept_from_the_decision_on<H: OperatorHarness>() {
    let (harness, ledger, operator) = start::<H>().await;
    // The decision expires in the same millisecond as the attempt would have.
    let retention = Retention { completed: COMPLETED, unknown: Some(COMPLETED) };
    let hold = executing(&ledger, Begin { retention, ..request(1) }).await;
    let first = hold.token();
    hold.abandon(Cause::TimedOut).await.unwrap();
    let second = left_unknown(&ledger, 2).await;
    harness.advance(COMPLETED / 2).await;

    for (key, token) in [(1, first), (2, second)] {
        let key = KeyId::from_bytes([key; 32]);
        let record = operator.resolve(key, token, answer("by hand")).await.unwrap();
        assert_eq!(record.expires_at, record.completed_at.after(COMPLETED));
    }

    harness.advance(COMPLETED.saturating_sub(MARGIN)).await;
    completed(begin(&ledger, request(1)).await);
    completed(begin(&ledger, request(2)).await);
    harness.advance(MARGIN).await;
    assert_eq!(owner(begin(&ledger, other(1)).await).attempt(), 1);
}

pub async fn a_released_key_begins_a_new_life<H: OperatorHarness>() {
    let (_harness, ledger, operator) = start::<H>().await;
    let token = left_unknown(&ledger, 1).await;

    operator.release(KEY, token).await.unwrap();

    assert_eq!(operator.show(KEY).await.unwrap(), None);
    // A different request may use the key, and the former attempt does not delay it.
    let hold = executing(&ledger, other(1)).await;
    assert_eq!(hold.attempt(), 1);
    assert!(hold.token() > token);
    assert_matches!(hold.release().await, Ok(Ended::Released));
    let hold = executing(&ledger, request(1)).await;
    hold.commit(answer("receipt")).await.unwrap();
    assert_eq!(completed(begin(&ledger, request(1)).await).response, answer("receipt"));
}

pub async fn a_held_key_is_not_decided_about<H: OperatorHarness>() {
    let (_harness, ledger, operator) = start::<H>().await;
    let hold = executing(&ledger, request(1)).await;

    let resolved = operator.resolve(KEY, hold.token(), answer("by hand")).await;
    let released = operator.release(KEY, hold.token()).await;
    let forced = operator.force(KEY, Some(hold.token()), CALL).await;

    assert!(matches!(resolved, Err(DecideError::InProgress)), "{resolved:?}");
    assert!(matches!(released, Err(DecideError::InProgress)), "{released:?}");
    assert!(matches!(forced, Err(DecideError::NotForced { .. })), "{forced:?}");
    hold.commit(answer("receipt")).await.unwrap();
    assert_eq!(completed(begin(&ledger, request(1)).await).response, answer("receipt"));
}

pub async fn a_takeover_under_way_is_not_decided_about<H: OperatorHarness>() {
    let (_harness, ledger, operator) = start::<H>().await;
    left_unknown(&ledger, 1).await;
    let hold = executing(&ledger, takeover(1, 2)).await;

    let token = hold.token();
    assert_matches!(operator.release(KEY, token).await, Err(DecideError::InProgress));
    hold.abandon(Cause::Interrupted).await.unwrap();

    operator.release(KEY, token).await.unwrap();
}

/// Somebody looked at the first attempt. Then it was released, or taken over, and another one ran.
pub async fn a_decision_about_an_earlier_attempt_is_refused<H: OperatorHarness>() {
    let (_harness, ledger, operator) = start::<H>().await;
    let changed = async |looked_at| {
        let resolved = operator.resolve(KEY, looked_at, answer("by hand")).await.map(drop);
        for refused in [
            resolved,
            operator.release(KEY, looked_at).await,
            operator.force(KEY, Some(looked_at), CALL).await,
        ] {
            let Err(DecideError::KeyChanged { now }) = refused else { panic!("{refused:?}") };
            assert_eq!(operator.show(KEY).await.unwrap().unwrap().token, now);
        }
    };
    let first = left_unknown(&ledger, 1).await;
    operator.release(KEY, first).await.unwrap();
    let second = left_unknown(&ledger, 1).await;
    changed(first).await;

    let hold = executing(&ledger, takeover(1, 2)).await;
    changed(second).await;
    let third = hold.token();
    hold.abandon(Cause::TimedOut).await.unwrap();
    changed(second).await;
    operator.resolve(KEY, third, answer("by hand")).await.unwrap();
    changed(second).await;

    assert_eq!(completed(begin(&ledger, request(1)).await).response, answer("by hand"));
}

pub async fn a_completed_key_is_not_decided_about<H: OperatorHarness>() {
    let (_harness, ledger, operator) = start::<H>().await;
    let hold = executing(&ledger, request(1)).await;
    let first = hold.token();
    hold.commit(answer("receipt")).await.unwrap();
    let token = left_unknown(&ledger, 2).await;
    let second = KeyId::from_bytes([2; 32]);
    operator.resolve(second, token, answer("by hand")).await.unwrap();

    for (key, token, said) in [(KEY, first, "receipt"), (second, token, "by hand")] {
        let resolved = operator.resolve(key, token, answer("another")).await;
        assert!(matches!(resolved, Err(DecideError::Completed)), "{resolved:?}");
        assert_matches!(operator.release(key, token).await, Err(DecideError::Completed));
        assert_matches!(operator.force(key, Some(token), CALL).await, Err(DecideError::Completed));
        let number = key.as_bytes()[0];
        assert_eq!(completed(begin(&ledger, request(number)).await).response, answer(said));
    }
}

pub async fn an_absent_key_is_not_decided_about<H: OperatorHarness>() {
    let (harness, ledger, operator) = start::<H>().await;
    let token = left_unknown(&ledger, 1).await;
    operator.release(KEY, token).await.unwrap();
    left_unknown(&ledger, 2).await;
    executing(&ledger, request(3)).await.commit(answer("receipt")).await.unwrap();
    harness.advance(UNKNOWN).await;

    for key in [1, 2, 3, 4] {
        let key = KeyId::from_bytes([key; 32]);
        assert_eq!(operator.show(key).await.unwrap(), None);
        let resolved = operator.resolve(key, token, answer("by hand")).await;
        assert!(matches!(resolved, Err(DecideError::Absent)), "{resolved:?}");
        assert_matches!(operator.release(key, token).await, Err(DecideError::Absent));
        assert_matches!(operator.force(key, None, CALL).await, Err(DecideError::Absent));
    }
}

pub async fn a_key_that_is_unknown_is_not_forced<H: OperatorHarness>() {
    let (_harness, ledger, operator) = start::<H>().await;
    let token = left_unknown(&ledger, 1).await;

    assert_matches!(operator.force(KEY, Some(token), CALL).await, Err(DecideError::NotHeld));

    unknown(begin(&ledger, request(1)).await);
}

pub async fn only_one_of_concurrent_decisions_is_made<H: OperatorHarness>() {
    let (_harness, ledger, operator) = start::<H>().await;
    let token = left_unknown(&ledger, 1).await;

    let (resolved, released, again) = tokio::join!(
        operator.resolve(KEY, token, answer("by hand")),
        operator.release(KEY, token),
        operator.release(KEY, token),
    );

    let made = [resolved.is_ok(), released.is_ok(), again.is_ok()];
    assert_eq!(made.into_iter().filter(|made| *made).count(), 1, "{made:?}");
    if resolved.is_ok() {
        completed(begin(&ledger, request(1)).await);
    } else {
        owner(begin(&ledger, request(1)).await);
    }
}

pub async fn a_retry_that_meets_a_resolve_never_runs<H: OperatorHarness>() {
    let (_harness, ledger, operator) = start::<H>().await;
    for key in 0..20 {
        let token = left_unknown(&ledger, key).await;

        let (retried, resolved) = tokio::join!(
            begin(&ledger, patient(key)),
            operator.resolve(request(key).key, token, answer("by hand"))
        );

        resolved.unwrap();
        assert!(matches!(retried, Begun::Unknown(_) | Begun::Completed(_)), "{retried:?}");
        completed(begin(&ledger, request(key)).await);
    }
}

pub async fn a_takeover_that_meets_a_decision_excludes_it<H: OperatorHarness>() {
    let (_harness, ledger, operator) = start::<H>().await;
    // A decision that loses waits for the lock until its timeout, so the rounds overlap.
    let mut rounds = JoinSet::new();
    for key in 0..20 {
        let first = left_unknown(&ledger, key).await;
        rounds.spawn(take_over_and_resolve(Arc::clone(&ledger), Arc::clone(&operator), key, first));
    }
    rounds.join_all().await;
}

async fn take_over_and_resolve(
    ledger: Arc<dyn Ledger>,
    operator: Arc<dyn Operator>,
    key: u8,
    first: FencingToken,
) {
    let (taken, resolved) = tokio::join!(
        begin(&ledger, takeover(key, 2)),
        operator.resolve(request(key).key, first, answer("by hand"))
    );

    match taken {
        Begun::Owner(hold) => {
            assert!(
                matches!(resolved, Err(DecideError::InProgress | DecideError::KeyChanged { .. })),
                "{resolved:?}"
            );
            assert_eq!(hold.attempt(), 2);
            hold.gate().open().unwrap();
            hold.commit(answer("receipt")).await.unwrap();
            assert_eq!(completed(begin(&ledger, request(key)).await).response, answer("receipt"));
        }
        Begun::Completed(record) => {
            assert_eq!(resolved.unwrap(), record);
        }
        // The decision was first in the queue for the lock.
        Begun::InProgress => drop(resolved.unwrap()),
        Begun::FingerprintMismatch(..) | Begun::Unknown(_) => {
            panic!("{taken:?} beside {resolved:?}")
        }
    }
}

pub async fn a_decision_that_was_dropped_is_made_or_not<H: OperatorHarness>() {
    let (_harness, ledger, operator) = start::<H>().await;
    let token = left_unknown(&ledger, 1).await;

    let mut resolving = task::spawn(operator.resolve(KEY, token, answer("by hand")));
    drop(resolving.poll());
    drop(resolving);

    match begin(&ledger, patient(1)).await {
        Begun::Completed(record) => assert_eq!(record.response, answer("by hand")),
        // The dropped decision may still be made.
        Begun::Unknown(_) => match operator.resolve(KEY, token, answer("by hand")).await {
            Ok(_) | Err(DecideError::Completed) => {
                let record = completed(begin(&ledger, request(1)).await);
                assert_eq!(record.response, answer("by hand"));
            }
            Err(error) => panic!("{error:?}"),
        },
        begun @ (Begun::Owner(_) | Begun::FingerprintMismatch(..) | Begun::InProgress) => {
            panic!("{begun:?}")
        }
    }
}

pub async fn decisions_outlive_a_crash<H: OperatorHarness>() {
    let (harness, ledger, operator) = start::<H>().await;
    if !harness.is_durable() {
        return;
    }
    let first = left_unknown(&ledger, 1).await;
    let token = left_unknown(&ledger, 2).await;
    let record = operator.resolve(KEY, first, answer("by hand")).await.unwrap();
    operator.release(KeyId::from_bytes([2; 32]), token).await.unwrap();

    let harness = harness.crash().await;

    assert_eq!(completed(begin(&harness.ledger(), request(1)).await), record);
    let hold = owner(begin(&harness.ledger(), request(2)).await);
    assert_eq!(hold.attempt(), 1);
    assert!(hold.token() > token);
}

pub async fn a_key_whose_holder_crashed_can_be_released<H: OperatorHarness>() {
    let harness = H::start().await;
    if !harness.is_durable() {
        return;
    }
    let hold = executing(&harness.ledger(), request(1)).await;

    let harness = harness.crash().await;
    let entry = harness.operator().show(KEY).await.unwrap().unwrap();
    assert_eq!((entry.state, entry.cause), (KeyState::Unknown, Some(Cause::HolderGone)));
    harness.operator().release(KEY, entry.token).await.unwrap();

    assert!(owner(begin(&harness.ledger(), request(1)).await).token() > hold.token());
}
