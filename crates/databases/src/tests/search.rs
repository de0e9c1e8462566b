//! A search reads the newest keys first, and misses none whose stamp changes meanwhile.

use std::{sync::Arc, time::Duration};

use oncegate_core::domain::{Cause, Record};
use oncegate_ledger::{
    Begin, Ended, Operator, Query,
    lifecycle::{expiry::UnknownRetention, late::Term},
    suite::requests::{COMPLETED, answer, executing, request},
};
use tokio::time::sleep;

use super::harness::{Gateway, SECOND, World};
use crate::{keys::renew, store::value};

async fn pay(gateway: &Gateway, key: u8, retention: Duration) -> Arc<Record> {
    let mut request: Begin = request(key);
    request.retention.completed = retention;
    let ended = executing(&gateway.ledger, request).await.commit(answer("paid")).await.unwrap();
    let Ended::Completed(record) = ended else { panic!("{ended:?}") };
    sleep(60 * SECOND).await;
    record
}

/// Runs `meanwhile` after the first page. Returns the keys of the first pass, and those that were read again.
async fn search(gateway: &Gateway, meanwhile: impl Future<Output = ()>) -> [Vec<u8>; 2] {
    let (mut keys, mut after, mut meanwhile) = ([vec![], vec![]], None::<String>, Some(meanwhile));
    loop {
        let page =
            gateway.shared.scan(Query { limit: 2, after, ..Query::default() }).await.unwrap();
        keys[usize::from(page.is_repeated)]
            .extend(page.entries.iter().map(|it| it.key.as_bytes()[0]));
        if let Some(meanwhile) = meanwhile.take() {
            meanwhile.await;
            sleep(SECOND).await;
        }
        after = page.next;
        if after.is_none() {
            return keys;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_newest_keys_come_first_and_old_ones_are_read_once() {
    let world = World::new().await;
    let gateway = world.gateway().await;
    executing(&gateway.ledger, request(5)).await.abandon(Cause::TimedOut).await.unwrap();
    for key in [7, 3, 9, 1] {
        pay(&gateway, key, COMPLETED).await;
    }

    assert_eq!(search(&gateway, async {}).await, [vec![5, 1, 9, 3, 7], vec![]]);
}

#[tokio::test(start_paused = true)]
async fn a_response_that_gets_a_new_stamp_during_the_search_is_found() {
    // No other key has the second retention, so only the configuration shows it.
    let rare = COMPLETED + 30 * SECOND;
    for (retention, configured) in [(COMPLETED, vec![]), (rare, vec![rare])] {
        let world = World::new().await;
        let gateway = world.gateway().await;
        let core = &gateway.shared.core;
        core.settings.key_rules.set_retention(UnknownRetention::default().beside(configured));
        let (key, record) = (request(1).key, pay(&gateway, 1, retention).await);
        for key in 2..8 {
            pay(&gateway, key, COMPLETED).await;
        }

        let keys = search(&gateway, async {
            let (_, written) = value::of_record(&core.settings, &key, &record);
            renew::if_late(core, key, Term::of_record(&record), &written, Duration::ZERO);
        });

        assert_eq!(keys.await, [vec![7, 6, 5, 4, 3, 2], vec![1]]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_key_that_becomes_unknown_during_the_search_is_found() {
    let world = World::new().await;
    let gateway = world.gateway().await;
    let mut holds = Vec::new();
    for key in 1..6 {
        holds.push(executing(&gateway.ledger, request(key)).await);
        sleep(60 * SECOND).await;
    }

    let oldest = holds.remove(0);
    let keys = search(&gateway, async { drop(oldest.abandon(Cause::TimedOut).await) }).await;

    assert_eq!(keys, [vec![5, 4, 3, 2], vec![1]]);
}
