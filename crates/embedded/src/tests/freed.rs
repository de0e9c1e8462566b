//! A key becomes free when it should, and not before, however its value got into the store.

use std::{sync::Arc, time::Duration};

use oncegate_core::domain::{Annex, Clock, FencingToken, Intent, KeyId, Sighting};
use oncegate_ledger::{
    Amendment, DecideError, EraseError, Ledger as _, Operator as _,
    suite::{
        operator::{CALL, left_unknown},
        requests::{COMPLETED, UNKNOWN, answer, completed, executing, owner, request, unknown},
    },
};

use super::{
    disk::Disk,
    harness::{START, on_disk, settings},
};
use crate::{
    Durability, Embedded,
    store::{Change, Kind, Place},
};

const KEY: KeyId = KeyId::from_bytes([1; 32]);

/// One ledger in memory, and one in a file.
fn ledgers(clock: &Clock) -> [Arc<Embedded>; 2] {
    let in_memory = Embedded::open(&settings(clock, Durability::Memory)).unwrap();
    [Arc::new(in_memory), on_disk(&Disk::default(), clock)]
}

fn apply(ledger: &Embedded, change: &Change) {
    ledger.core.store.apply(&mut std::iter::once(change), ledger.core.mark()).unwrap();
}

/// An intent as this ledger writes them. It is taken from another key.
async fn some_intent(ledger: &Arc<Embedded>) -> Intent {
    left_unknown(&(Arc::clone(ledger) as _), 2).await;
    unknown(ledger.begin(request(2)).await.unwrap())
}

/// In the ledger that the key comes from, its gateway had lost the lock, and let the call go on.
#[tokio::test]
async fn an_imported_key_is_released_only_once_its_call_has_ended() {
    let (clock, control) = Clock::manual(START);
    let ledger = on_disk(&Disk::default(), &clock);
    let annex = Annex { sighting: Some(Sighting::Unseen("".into())), ..Annex::default() }.shared();
    let intent = Intent { settles_within: Some(CALL), annex, ..some_intent(&ledger).await };
    let place = Place { expires_at: START.after(UNKNOWN), token: FencingToken::new(0) };
    let value = ledger.core.codec().encode_intent(&KEY, &intent, None);
    apply(&ledger, &Change::Settle { key: KEY, place, kind: Kind::Unknown, value });
    control.advance(CALL / 2);

    let by_hand = ledger.release(KEY, intent.token).await;
    let by_probe = ledger.amend(KEY, intent.token, Amendment::ReleaseUnseen(Duration::ZERO)).await;

    assert!(matches!(by_hand, Err(DecideError::CallOpen { .. })), "{by_hand:?}");
    assert!(
        matches!(by_probe, Err(EraseError::Decide(DecideError::CallOpen { .. }))),
        "{by_probe:?}"
    );
    unknown(ledger.begin(request(1)).await.unwrap());
    control.advance(CALL / 2);
    ledger.release(KEY, intent.token).await.unwrap();
    owner(ledger.begin(request(1)).await.unwrap());
}

#[tokio::test]
async fn a_decision_about_an_intent_that_was_left_without_an_end_takes_effect() {
    for ledger in ledgers(&Clock::manual(START).0) {
        let left = some_intent(&ledger).await;
        let intent = ledger.core.codec().encode_intent(&KEY, &left, None);
        apply(&ledger, &Change::Begin { key: KEY, intent, replaces: None });

        ledger.resolve(KEY, left.token, answer("by hand")).await.unwrap();

        assert_eq!(completed(ledger.begin(request(1)).await.unwrap()).response, answer("by hand"));
    }
}

/// If the file's index still named the old response, the key would be unreadable, and refused for good.
#[tokio::test]
async fn an_expired_key_is_free_after_its_sweep_and_after_an_attempt_that_sent_nothing() {
    let (clock, control) = Clock::manual(START);
    for ledger in ledgers(&clock) {
        for key in [1, 2] {
            let hold = executing(&(Arc::clone(&ledger) as _), request(key)).await;
            hold.commit(answer("old")).await.unwrap();
        }
        // This pass keeps the next from coming while key 1 begins.
        control.advance(COMPLETED.saturating_sub(Duration::from_secs(1)));
        ledger.core.sweep().unwrap();
        control.advance(Duration::from_secs(1));
        owner(ledger.begin(request(1)).await.unwrap()).release().await.unwrap();
        control.advance(Duration::from_mins(10));

        ledger.core.sweep().unwrap();

        assert_eq!(ledger.between(KEY, request(2).key).await.unwrap(), []);
    }
}
