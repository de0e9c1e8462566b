//! Lists of a store whose index has no values.

use std::time::Duration;

use oncegate_core::domain::{Cause, KeyId};
use oncegate_ledger::{
    Begin, KeyState, Operator, Query,
    suite::requests::{answer, executing, request},
};
use tokio::time::{Instant, sleep};

use super::harness::{Gateway, World};

async fn pay(gateway: &Gateway, keys: u16) {
    for number in 0..keys {
        let mut id = [0; 32];
        id[..2].copy_from_slice(&number.to_le_bytes());
        let request = Begin { key: KeyId::from_bytes(id), ..request(0) };
        executing(&gateway.ledger, request).await.commit(answer("paid")).await.unwrap();
    }
}

/// Returns the keys and the cursor of each page.
async fn pages(gateway: &Gateway, limit: usize) -> Vec<(Vec<KeyId>, Option<String>)> {
    let (mut pages, mut after) = (Vec::new(), None);
    loop {
        let page = gateway.shared.list(Query { limit, after, ..Query::default() }).await.unwrap();
        assert_eq!(page.unreadable, []);
        after = page.next.clone();
        pages.push((page.entries.iter().map(|entry| entry.key).collect(), page.next));
        if after.is_none() {
            return pages;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn reading_the_index_ahead_saves_calls_and_changes_no_page() {
    let world = World::new().await;
    let gateway = world.gateway().await;
    pay(&gateway, 1100).await;
    executing(&gateway.ledger, request(5)).await.abandon(Cause::TimedOut).await.unwrap();

    for limit in [100, 300, 1000] {
        let mut lists = Vec::new();
        for has_bare_index in [false, true] {
            gateway.link.plan().has_bare_index = has_bare_index;
            lists.push(pages(&gateway, limit).await);
        }
        assert_eq!(lists[0].iter().map(|(keys, _)| keys.len()).sum::<usize>(), 1101);
        assert_eq!(lists[0], lists[1]);
    }

    // One scan of the index and four reads, in place of eight scans.
    let call = Duration::from_millis(100);
    gateway.link.plan().distance = call;
    let state = Some(KeyState::Completed);
    let began = Instant::now();
    gateway.shared.list(Query { state, limit: 1000, ..Query::default() }).await.unwrap();
    assert!(began.elapsed() < 7 * call, "{:?}", began.elapsed());
}

#[tokio::test(start_paused = true)]
async fn a_key_that_is_released_during_a_list_is_not_unreadable() {
    let world = World::new().await;
    let gateway = world.gateway().await;
    gateway.link.plan().has_bare_index = true;
    pay(&gateway, 1).await;

    for delay in (0..8).map(Duration::from_millis) {
        let hold = executing(&gateway.ledger, request(5)).await;
        let release = async {
            sleep(delay).await;
            hold.release().await.unwrap();
        };
        let list = async {
            sleep(Duration::from_millis(4)).await;
            pages(&gateway, 10).await
        };
        let ((), pages) = tokio::join!(release, list);
        assert!(pages[0].0.contains(&KeyId::from_bytes([0; 32])));
    }
}
