//! A page of the file that can never be read.

use std::{
    ops::ControlFlow,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
};

use bytes::Bytes;
use oncegate_core::domain::{Clock, FencingToken, KeyId};
use oncegate_ledger::{
    Ledger, LedgerError,
    suite::requests::{begin, owner, request},
};

use super::harness::{START, settings};
use crate::{
    Durability, Embedded,
    core::Opened,
    store::{
        Change, Expired, Found, Mark, Place, Row, Store, StoreError, Totals, Walk,
        memory::MemoryStore,
    },
    time::LedgerTime,
};

/// The engine panics at the page of key 1.
#[derive(Debug, Default)]
struct PanickingStore {
    sound: MemoryStore,
    reopened: Arc<AtomicUsize>,
}

impl Store for PanickingStore {
    fn find(&self, key: &KeyId) -> Result<Found, StoreError> {
        if key.as_bytes() == &[1; 32] { Err(StoreError::Panicked) } else { self.sound.find(key) }
    }

    fn between(&self, first: &KeyId, last: &KeyId) -> Result<Vec<KeyId>, StoreError> {
        self.sound.between(first, last)
    }

    fn apply(
        &self,
        changes: &mut dyn Iterator<Item = &Change>,
        mark: Mark,
    ) -> Result<(), StoreError> {
        self.sound.apply(changes, mark)
    }

    fn sweep(&self, expired: &Expired, mark: Mark) -> Result<(), StoreError> {
        self.sound.sweep(expired, mark)
    }

    fn walk(
        &self,
        walk: Walk,
        visit: &mut dyn FnMut(Row<'_>) -> ControlFlow<()>,
    ) -> Result<bool, StoreError> {
        self.sound.walk(walk, visit)
    }

    fn rules(&self) -> Result<Vec<u8>, StoreError> {
        self.sound.rules()
    }

    fn note(&self, place: Place) -> Result<Bytes, StoreError> {
        self.sound.note(place)
    }

    fn reopen(&self) -> Result<(), StoreError> {
        self.reopened.fetch_add(1, SeqCst);
        self.sound.reopen()
    }

    fn close(&self) {
        self.sound.close();
    }

    fn totals(&self) -> Totals {
        self.sound.totals()
    }
}

#[tokio::test]
async fn an_unreadable_page_blocks_only_its_key_and_reopens_the_file_once() {
    let (store, clock) = (PanickingStore::default(), Clock::manual(START).0);
    let reopened = Arc::clone(&store.reopened);
    let time = LedgerTime::starting(clock.clone(), None);
    let settings = settings(&clock, Durability::Memory);
    let opened =
        Opened { store: Box::new(store), time, token: FencingToken::new(1), rules: Vec::new() };
    let ledger: Arc<dyn Ledger> = Arc::new(Embedded::with_writer(&settings, opened).unwrap());

    for _ in 0..20 {
        let error = ledger.begin(request(1)).await.unwrap_err();
        assert!(matches!(error, LedgerError::RecordUnreadable { .. }), "{error:?}");
        owner(begin(&ledger, request(2)).await).release().await.unwrap();
    }

    assert!(ledger.health().is_ok());
    assert_eq!(reopened.load(SeqCst), 1);
}
