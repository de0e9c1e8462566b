//! What a ledger without room does for routes in shadow mode.

use std::future::Future;

use super::requests::{COMPLETED, other, request};
use crate::{Begin, Ledger, LedgerError, Operator, Watch, WatchedRequest};

/// A ledger that can run out of room.
pub trait FullHarness: Sized {
    type Subject: Ledger + Operator + Watch;

    /// Starts a new ledger that has room.
    fn with_room() -> impl Future<Output = Self>;

    fn subject(&self) -> &Self::Subject;

    /// Returns once the ledger refuses new keys.
    fn fill(&self) -> impl Future<Output = ()>;
}

fn watched(request: Begin) -> WatchedRequest {
    let Begin { key, fingerprint, origin, .. } = request;
    WatchedRequest { key, fingerprint, origin, retention: COMPLETED }
}

/// Starts a ledger, lets it remember key 1, and fills it.
async fn full_after_one_request<H: FullHarness>() -> H {
    let harness = H::with_room().await;
    let earlier = harness.subject().remember(watched(request(1)), None).await.unwrap();
    assert!(earlier.is_none(), "{earlier:?}");

    harness.fill().await;
    let payment = harness.subject().begin(request(9)).await;
    assert!(matches!(payment, Err(LedgerError::Overloaded { .. })), "{payment:?}");
    harness
}

pub async fn a_full_ledger_stores_no_watched_request<H: FullHarness>() {
    let harness = full_after_one_request::<H>().await;
    let ledger = harness.subject();

    let remembered = ledger.remember(watched(request(2)), None).await;

    assert!(matches!(remembered, Err(LedgerError::Overloaded { .. })), "{remembered:?}");
    assert!(ledger.show(request(2).key).await.unwrap().is_none());
}

pub async fn a_full_ledger_still_finds_an_earlier_watched_request<H: FullHarness>() {
    let harness = full_after_one_request::<H>().await;

    let earlier = harness.subject().remember(watched(other(1)), None).await.unwrap();

    assert_eq!(earlier.map(|first| first.fingerprint.digest), Some(request(1).fingerprint.digest));
}
