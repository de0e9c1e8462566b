//! What an operator sees of keys.

use std::collections::BTreeSet;

use oncegate_core::domain::{Cause, KeyId, ProbeResult, Probed, Timestamp};

use super::{
    operator::{OperatorHarness, left_unknown, start},
    requests::{COMPLETED, UNKNOWN, answer, begin, executing, request, takeover},
};
use crate::{Begun, Entry, KeyState, Operator, Query};

const KEY: KeyId = KeyId::from_bytes([1; 32]);

pub async fn a_key_is_shown_as_it_is<H: OperatorHarness>() {
    let (_harness, ledger, operator) = start::<H>().await;
    let shown = async || operator.show(KEY).await.unwrap();
    assert_eq!(shown().await, None);

    let hold = executing(&ledger, request(1)).await;
    let entry = shown().await.unwrap();
    assert_eq!((entry.state, entry.attempt, entry.token), (KeyState::InProgress, 1, hold.token()));
    assert_eq!((&*entry.origin.route, entry.expires_at), ("charges", None));
    assert_eq!(entry.request, request(1).client_request);

    hold.abandon(Cause::TimedOut).await.unwrap();
    let entry = shown().await.unwrap();
    assert_eq!((entry.state, entry.cause), (KeyState::Unknown, Some(Cause::TimedOut)));
    assert_eq!(entry.request, request(1).client_request);
    assert_eq!(entry.expires_at, Some(entry.since.after(UNKNOWN)));
    assert_eq!(entry.answer, None);

    executing(&ledger, takeover(1, 2)).await.commit(answer("receipt")).await.unwrap();
    let entry = shown().await.unwrap();
    assert_eq!((entry.state, entry.attempt), (KeyState::Completed, 2));
    assert_eq!(entry.expires_at, Some(entry.since.after(COMPLETED)));
    let answer = entry.answer.unwrap();
    assert_eq!((answer.status.as_u16(), answer.body), (201, Some(7)));
    assert_eq!(answer.headers.len(), 3);
}

pub async fn what_the_upstream_said_is_shown_with_its_attempt_only<H: OperatorHarness>() {
    let (harness, ledger, operator) = start::<H>().await;
    let first = left_unknown(&ledger, 1).await;
    let expires_at = operator.show(KEY).await.unwrap().unwrap().expires_at;
    harness.advance(UNKNOWN / 2).await;
    let probed = Probed::after(None, ProbeResult::NotFound, Timestamp::from_millis(5));
    operator.note(KEY, first, probed).await.unwrap();

    let entry = operator.show(KEY).await.unwrap().unwrap();
    assert_eq!((entry.probed, entry.expires_at), (Some(probed), expires_at));
    let query = Query { state: Some(KeyState::Unknown), limit: 9, ..Query::default() };
    assert_eq!(listed(&*operator, query).await, [entry]);
    let Begun::Unknown(intent) = begin(&ledger, request(1)).await else { panic!() };
    assert_eq!(intent.token, first);

    let hold = executing(&ledger, takeover(1, 2)).await;
    assert_eq!(operator.show(KEY).await.unwrap().unwrap().probed, None);
    hold.abandon(Cause::TimedOut).await.unwrap();
    assert_eq!(operator.show(KEY).await.unwrap().unwrap().probed, None);
}

pub async fn every_key_is_listed_once_over_all_pages<H: OperatorHarness>() {
    let (_harness, ledger, operator) = start::<H>().await;
    let mut holds = Vec::new();
    for key in 0..12 {
        match key % 3 {
            0 => holds.push(executing(&ledger, request(key)).await),
            1 => drop(left_unknown(&ledger, key).await),
            _ => {
                let hold = executing(&ledger, request(key)).await;
                hold.commit(answer("receipt")).await.unwrap();
            }
        }
    }
    let states = [KeyState::InProgress, KeyState::Unknown, KeyState::Completed];
    for limit in [1, 2, 3, 100] {
        let all = listed(&*operator, Query { limit, ..Query::default() }).await;
        assert_eq!(all.len(), 12, "{limit} a page");
        for (number, state) in (0..).zip(states) {
            let query = Query { state: Some(state), limit, ..Query::default() };
            let keys = listed(&*operator, query).await;
            assert!(keys.iter().all(|entry| entry.state == state));
            let numbers: BTreeSet<u8> = keys.iter().map(|key| key.key.as_bytes()[0]).collect();
            let wanted: BTreeSet<u8> = (0..12).filter(|key| key % 3 == number).collect();
            assert_eq!(numbers, wanted, "{state:?}, {limit} a page");
        }
        let route = Some("elsewhere".to_owned());
        assert!(listed(&*operator, Query { route, limit, ..Query::default() }).await.is_empty());
        let route = Some("charges".to_owned());
        assert_eq!(listed(&*operator, Query { route, limit, ..Query::default() }).await.len(), 12);
    }
    let query = Query { limit: 1, after: Some("nonsense".into()), ..Query::default() };
    operator.list(query).await.unwrap_err();
}

pub async fn a_scan_sees_every_key_while_keys_complete<H: OperatorHarness>() {
    let (_harness, ledger, operator) = start::<H>().await;
    let mut holds = Vec::new();
    for key in 0..9 {
        match key % 3 {
            0 => holds.push(executing(&ledger, request(key)).await),
            1 => drop(left_unknown(&ledger, key).await),
            _ => drop(executing(&ledger, request(key)).await.commit(answer("paid")).await.unwrap()),
        }
    }
    for (state, wanted) in [(Some(KeyState::Unknown), vec![1, 4, 7]), (None, (0..9).collect())] {
        let (mut numbers, mut after) = (BTreeSet::new(), None);
        loop {
            let query = Query { state, limit: 2, after, ..Query::default() };
            let page = operator.scan(query).await.unwrap();
            numbers.extend(page.entries.iter().map(|entry| entry.key.as_bytes()[0]));
            if let Some(hold) = holds.pop_if(|_| state.is_none()) {
                hold.commit(answer("paid")).await.unwrap();
            }
            after = page.next;
            if after.is_none() {
                break;
            }
        }
        assert_eq!(Vec::from_iter(numbers), wanted, "{state:?}");
    }
}

pub async fn unknown_keys_are_listed_by_their_age_in_both_directions<H: OperatorHarness>() {
    let (harness, ledger, operator) = start::<H>().await;
    let order = [7, 3, 9, 1, 5];
    for key in order {
        left_unknown(&ledger, key).await;
        harness.advance(UNKNOWN / 100).await;
    }
    executing(&ledger, request(2)).await.commit(answer("receipt")).await.unwrap();
    assert_eq!(operator.unknown_ids().await.unwrap().count, 5);
    for limit in [1, 2, 5, 100] {
        for oldest_first in [true, false] {
            let state = Some(KeyState::Unknown);
            let query = Query { state, oldest_first, limit, ..Query::default() };
            let mut keys: Vec<_> = listed(&*operator, query).await;
            if !oldest_first {
                keys.reverse();
            }
            let keys: Vec<u8> = keys.iter().map(|entry| entry.key.as_bytes()[0]).collect();
            assert_eq!(keys, order, "{limit} a page, oldest first: {oldest_first}");
        }
    }
}

pub async fn a_completed_key_is_found_by_the_beginning_of_its_id<H: OperatorHarness>() {
    let (_harness, ledger, operator) = start::<H>().await;
    executing(&ledger, request(1)).await.commit(answer("receipt")).await.unwrap();
    let (first, last) = KeyId::range("0101").unwrap();
    assert_eq!(operator.between(first, last).await.unwrap(), [KEY]);
    let (first, last) = KeyId::range("0102").unwrap();
    assert_eq!(operator.between(first, last).await.unwrap(), []);
}

pub async fn what_is_over_or_released_is_not_listed<H: OperatorHarness>() {
    let (harness, ledger, operator) = start::<H>().await;
    executing(&ledger, request(1)).await.commit(answer("receipt")).await.unwrap();
    let second = left_unknown(&ledger, 2).await;
    let third = left_unknown(&ledger, 3).await;
    left_unknown(&ledger, 4).await;
    harness.advance(COMPLETED).await;
    operator.release(KeyId::from_bytes([2; 32]), second).await.unwrap();
    operator.resolve(KeyId::from_bytes([3; 32]), third, answer("by hand")).await.unwrap();

    let all = listed(&*operator, Query { limit: 10, ..Query::default() }).await;

    let mut all: Vec<_> = all.iter().map(|entry| (entry.key.as_bytes()[0], entry.state)).collect();
    all.sort_unstable_by_key(|(key, _)| *key);
    assert_eq!(all, [(3, KeyState::Completed), (4, KeyState::Unknown)]);
}

/// Reads all pages. No key is on two of them.
async fn listed(operator: &dyn Operator, mut query: Query) -> Vec<Entry> {
    let mut entries: Vec<Entry> = Vec::new();
    loop {
        let page = operator.list(query.clone()).await.unwrap();
        assert!(page.entries.len() <= query.limit && page.unreadable.is_empty());
        entries.extend(page.entries);
        let Some(next) = page.next else { break };
        query.after = Some(next);
    }
    let keys: BTreeSet<_> = entries.iter().map(|entry| entry.key).collect();
    assert_eq!(keys.len(), entries.len());
    entries
}
