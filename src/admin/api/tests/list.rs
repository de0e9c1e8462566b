//! Long lists, and their share of the gateway's time.

use std::{sync::Arc, time::Duration};

use axum::body::Body;
use http::Method;
use oncegate_core::domain::{FencingToken, KeyId, Probed, Record, StoredResponse};
use oncegate_ledger::{BoxFuture, DecideError, LedgerStatus, Operator};
use tokio::time::{Instant, sleep};
use tower::ServiceExt;

use super::support::{Harness, local};

#[tokio::test(start_paused = true)]
async fn the_later_pages_of_all_lists_take_turns() {
    const PAGE: Duration = Duration::from_millis(100);
    let mut harness = Harness::new(None);
    harness.api.operator = Arc::new(Slow(Arc::clone(&harness.ledger) as _, PAGE));
    let router = harness.router();
    let time_for_two = async |target| {
        let get =
            || router.clone().oneshot(local(Method::GET, target).body(Body::empty()).unwrap());
        let began = Instant::now();
        let (one, other) = tokio::join!(get(), get());
        assert!(one.unwrap().status() == 200 && other.unwrap().status() == 200);
        began.elapsed()
    };

    assert_eq!(time_for_two("/api/v1/keys").await, PAGE);
    assert!(time_for_two("/api/v1/keys?after=s").await >= 2 * PAGE);
}

/// Takes this long for each question.
#[derive(Debug)]
struct Slow(Arc<dyn Operator>, Duration);

impl Slow {
    fn ask<'a, T: Send + 'a>(
        &'a self,
        ask: impl FnOnce(&'a dyn Operator) -> BoxFuture<'a, T>,
    ) -> BoxFuture<'a, T> {
        let asking = ask(&*self.0);
        Box::pin(async move {
            sleep(self.1).await;
            asking.await
        })
    }
}

impl Operator for Slow {
    oncegate_ledger::forward_operator!();

    fn resolve(
        &self,
        key: KeyId,
        attempt: FencingToken,
        answer: StoredResponse,
    ) -> BoxFuture<'_, Result<Arc<Record>, DecideError>> {
        self.0.resolve(key, attempt, answer)
    }

    fn describe(&self) -> BoxFuture<'_, LedgerStatus> {
        self.0.describe()
    }
}
