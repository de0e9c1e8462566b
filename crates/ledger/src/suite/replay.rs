//! Every retry gets the stored answer until its retention ends.

use std::assert_matches;

use oncegate_core::domain::{StoredBody, StoredResponse};

use super::{
    Harness,
    requests::{COMPLETED, MARGIN, answer, begin, completed, executing, other, owner, request},
};
use crate::{Begun, Ended, KeyState};

pub async fn an_answer_is_replayed_byte_for_byte<H: Harness>() {
    let harness = H::start().await;
    let ledger = harness.ledger();
    let hold = executing(&ledger, request(1)).await;
    let (token, attempt) = (hold.token(), hold.attempt());

    let Ended::Completed(told) = hold.commit(answer("receipt")).await.unwrap() else {
        panic!("the key is completed")
    };

    for _ in 0..3 {
        let record = completed(begin(&ledger, request(1)).await);
        assert_eq!(record, told);
        assert_eq!(record.response, answer("receipt"));
        assert_eq!((record.token, record.attempt), (token, attempt));
        assert_eq!(record.expires_at, record.completed_at.after(COMPLETED));
    }
}

pub async fn a_tombstone_is_replayed_as_one<H: Harness>() {
    let harness = H::start().await;
    let ledger = harness.ledger();
    let hold = executing(&ledger, request(1)).await;
    let tombstone = StoredResponse { body: StoredBody::Dropped, ..answer("") };
    hold.commit(tombstone.clone()).await.unwrap();

    assert_eq!(completed(begin(&ledger, request(1)).await).response, tombstone);
}

pub async fn an_answer_is_replayed_until_its_retention_ends<H: Harness>() {
    let harness = H::start().await;
    let ledger = harness.ledger();
    executing(&ledger, request(1)).await.commit(answer("receipt")).await.unwrap();

    harness.advance(COMPLETED.saturating_sub(MARGIN)).await;

    completed(begin(&ledger, request(1)).await);
}

pub async fn another_request_is_refused_by_a_completed_key<H: Harness>() {
    let harness = H::start().await;
    let ledger = harness.ledger();
    executing(&ledger, request(1)).await.commit(answer("receipt")).await.unwrap();

    let begun = begin(&ledger, other(1)).await;

    assert_matches!(begun, Begun::FingerprintMismatch(KeyState::Completed, _));
    completed(begin(&ledger, request(1)).await);
}

pub async fn a_key_can_begin_again_after_its_retention<H: Harness>() {
    let harness = H::start().await;
    let ledger = harness.ledger();
    let hold = executing(&ledger, request(1)).await;
    let token = hold.token();
    hold.commit(answer("first")).await.unwrap();

    harness.advance(COMPLETED).await;

    // A different request may use the key now.
    let hold = executing(&ledger, other(1)).await;
    assert_eq!(hold.attempt(), 1);
    assert!(hold.token() > token);
    hold.commit(answer("second")).await.unwrap();
    assert_eq!(completed(begin(&ledger, other(1)).await).response, answer("second"));
    // The end of the former attempt does not free the new one.
    owner(begin(&ledger, request(2)).await);
    completed(begin(&ledger, other(1)).await);
}
