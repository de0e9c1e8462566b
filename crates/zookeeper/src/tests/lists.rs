//! Lists of all keys: their order, their round trips, and the keys that they can't read.

use std::{sync::Arc, time::Duration};

use oncegate_core::domain::{Cause, Clock, KeyId, StatusRange, StoredResponse, Timestamp};
use oncegate_ledger::{
    Begin, KeyState, Operator, Page, Query,
    suite::requests::{answer, executing, request},
};
use tokio::time::Instant;

use super::{
    harness::{TICK, settings_with},
    records::{BY_HAND, Gateway, start},
};
use crate::{
    Settings,
    memory::{Fault, Servers},
    record_store::memory::Memory,
};

/// The ids rise with their numbers, and 500 of them share a shard.
fn numbered(number: u16) -> Begin {
    let mut id = [0; 32];
    id[0] = u8::try_from(number / 500).unwrap();
    id[1..3].copy_from_slice(&number.to_be_bytes());
    Begin { key: KeyId::from_bytes(id), ..request(0) }
}

fn ids(numbers: impl IntoIterator<Item = u16>) -> Vec<KeyId> {
    numbers.into_iter().map(|number| numbered(number).key).collect()
}

async fn open(store: Option<&Arc<Memory>>) -> (Servers, Gateway) {
    let clock = Clock::following_tokio(Timestamp::from_millis(1_800_000_000_000));
    let servers = Servers::start(1, clock.clone(), TICK, Duration::ZERO);
    let records = store.map(|store| (Arc::clone(store) as _, BY_HAND));
    let settings = Settings { records, ..settings_with("/dedup", Servers::addresses(0), clock) };
    (servers, start(settings).await)
}

/// Each hundredth key gets a 500.
async fn complete(gateway: &Gateway, numbers: impl IntoIterator<Item = u16>) {
    for number in numbers {
        let status: u16 = if number % 100 == 0 { 500 } else { 201 };
        let response = StoredResponse { status: status.try_into().unwrap(), ..answer("receipt") };
        executing(&gateway.any, numbered(number)).await.commit(response).await.unwrap();
    }
}

/// Joins all pages.
async fn list(gateway: &Gateway, mut query: Query) -> Page {
    let mut all = Page::default();
    loop {
        let page = gateway.ledger.list(query.clone()).await.unwrap();
        assert!(page.entries.len() <= query.limit);
        all.entries.extend(page.entries);
        all.unreadable.extend(page.unreadable);
        query.after = page.next;
        if query.after.is_none() {
            return all;
        }
    }
}

fn listed(page: &Page) -> Vec<KeyId> {
    page.entries.iter().map(|entry| entry.key).collect()
}

fn pages_of(limit: usize) -> Query {
    Query { limit, ..Query::default() }
}

#[tokio::test(start_paused = true)]
async fn a_list_needs_at_most_twice_the_round_trips_of_a_search() {
    let (servers, gateway) = open(None).await;
    complete(&gateway, 0..1000).await;
    servers.cause(Fault::Slow { host: 0, by: Duration::from_millis(10) });
    let (began, mut query) = (Instant::now(), pages_of(512));
    while let Some(next) = gateway.ledger.scan(query.clone()).await.unwrap().next {
        query.after = Some(next);
    }
    let search = began.elapsed();
    let (state, status) = (Some(KeyState::Completed), StatusRange::read("5xx"));
    let failures = Query { state, status, ..pages_of(11) };

    for (query, wanted) in [(pages_of(300), ids(0..1000)), (failures, ids((0..1000).step_by(100)))]
    {
        let began = Instant::now();
        assert_eq!(listed(&list(&gateway, query).await), wanted);
        assert!(began.elapsed() <= 2 * search, "{:?}, and a search {search:?}", began.elapsed());
    }
}

#[tokio::test(start_paused = true)]
async fn pages_of_any_size_have_each_key_once_wherever_it_is_stored() {
    let store = Arc::new(Memory::new());
    let (_servers, mut gateway) = open(Some(&store)).await;
    complete(&gateway, (0..520).step_by(2)).await;
    gateway.round().await;
    complete(&gateway, (5..520).step_by(2)).await;
    executing(&gateway.any, numbered(1)).await.abandon(Cause::TimedOut).await.unwrap();
    let _running = executing(&gateway.any, numbered(3)).await;

    for limit in [7, 200, 1000] {
        let only = |state| Query { state: Some(state), ..pages_of(limit) };
        let all = list(&gateway, pages_of(limit)).await;
        assert_eq!(listed(&all), ids(0..520));
        assert_eq!(all.entries[1].state, KeyState::Unknown);
        assert_eq!(listed(&list(&gateway, only(KeyState::InProgress)).await), ids([3]));
        let completed = ids([0, 2].into_iter().chain(4..520));
        assert_eq!(listed(&list(&gateway, only(KeyState::Completed)).await), completed);
    }
}

#[tokio::test(start_paused = true)]
async fn a_list_names_the_unreadable_keys_of_both_stores() {
    let store = Arc::new(Memory::new());
    let (_servers, mut gateway) = open(Some(&store)).await;
    complete(&gateway, 0..2).await;
    gateway.round().await;
    complete(&gateway, 2..4).await;
    store.damage(numbered(1).key);
    let record = gateway.ledger.core.layout.key(&numbered(2).key).record;
    gateway.session().client.replace(&record, b"damaged", -1).await.unwrap();

    for limit in [1, 1000] {
        let all = list(&gateway, pages_of(limit)).await;
        assert_eq!((listed(&all), all.unreadable), (ids([0, 3]), ids([1, 2])));
    }
}
