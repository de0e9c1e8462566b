//! How an operator erases responses, and how a ledger keeps encrypted ones.

use std::assert_matches;

use oncegate_core::domain::{KeyId, Record};

use super::{
    operator::{OperatorHarness, left_unknown, start},
    requests::{COMPLETED, MARGIN, answer, begin, completed, executing, other, owner, request},
};
use crate::{Begun, DecideError, EraseError, KeyState, codec::AnswerSecrets};

const KEY: KeyId = KeyId::from_bytes([1; 32]);

pub async fn an_erased_key_stays_used_as_long_as_before<H: OperatorHarness>() {
    let (harness, ledger, operator) = start::<H>().await;
    executing(&ledger, request(1)).await.commit(answer("personal")).await.unwrap();
    let stored = completed(begin(&ledger, request(1)).await);
    let tombstone = Record { response: stored.response.erased(), ..Record::clone(&stored) };
    harness.advance(COMPLETED / 2).await;

    for _ in 0..2 {
        let generation = ledger.generation();
        let erased = operator.erase(KEY).await.unwrap();

        assert_ne!(ledger.generation(), generation);
        assert_eq!(Some(erased), operator.show(KEY).await.unwrap());
        assert_eq!(*completed(begin(&ledger, request(1)).await), tombstone);
        let another = begin(&ledger, other(1)).await;
        assert_matches!(another, Begun::FingerprintMismatch(KeyState::Completed, _));
    }
    harness.advance(COMPLETED / 2 + MARGIN).await;
    assert_eq!(owner(begin(&ledger, request(1)).await).attempt(), 1);
}

pub async fn an_erasure_outlives_a_crash<H: OperatorHarness>() {
    let (harness, ledger, operator) = start::<H>().await;
    if !harness.is_durable() {
        return;
    }
    executing(&ledger, request(1)).await.commit(answer("personal")).await.unwrap();
    operator.erase(KEY).await.unwrap();
    drop((ledger, operator));

    let harness = harness.crash().await;

    assert!(completed(begin(&harness.ledger(), request(1)).await).response.is_erased());
}

pub async fn a_key_without_a_response_is_not_erased<H: OperatorHarness>() {
    let (_harness, ledger, operator) = start::<H>().await;
    let absent = operator.erase(KEY).await;
    assert!(matches!(absent, Err(EraseError::Decide(DecideError::Absent))), "{absent:?}");
    let hold = executing(&ledger, request(1)).await;
    left_unknown(&ledger, 2).await;

    for (key, state) in [(KEY, KeyState::InProgress), (request(2).key, KeyState::Unknown)] {
        let erased = operator.erase(key).await;
        assert!(matches!(erased, Err(EraseError::NotCompleted)), "{erased:?}");
        assert_eq!(operator.show(key).await.unwrap().unwrap().state, state);
    }
    hold.commit(answer("paid")).await.unwrap();
    assert_eq!(completed(begin(&ledger, request(1)).await).response, answer("paid"));
}

/// The token is a part of the encryption, so a record must have that of its hold or its decision.
pub async fn an_encrypted_response_can_be_opened<H: OperatorHarness>() {
    let (_harness, ledger, operator) = start::<H>().await;
    let secrets = AnswerSecrets::new(&[Some([7; 32])]);
    let seal = |key, token| secrets.seal(&request(key).key, token, &answer("paid")).unwrap();
    let hold = executing(&ledger, request(1)).await;
    let sealed = seal(1, hold.token());
    hold.commit(sealed).await.unwrap();
    let token = left_unknown(&ledger, 2).await;
    operator.resolve(request(2).key, token, seal(2, token)).await.unwrap();

    for key in [1, 2] {
        let stored = completed(begin(&ledger, request(key)).await);
        assert!(stored.response.is_sealed());
        assert_eq!(secrets.open(&request(key).key, stored).unwrap().response, answer("paid"));
    }
}
