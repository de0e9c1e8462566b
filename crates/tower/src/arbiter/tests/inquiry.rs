//! Retries of an unknown key while the upstream can be asked about it.

use std::{assert_matches, sync::Mutex};

use oncegate_ledger::{BoxFuture, Operator};

use super::*;
use crate::arbiter::{Inquired, Inquiry, Unanswered};

/// Needs this long for an answer, and settles the key with it.
#[derive(Debug)]
struct Upstream {
    ledger: Arc<Embedded>,
    takes: Duration,
    answer: Mutex<Option<StoredResponse>>,
    asked: AtomicU32,
}

impl Inquiry for Upstream {
    fn inquire(&self, key: KeyId, _caller: &HeaderMap) -> BoxFuture<'_, Inquired> {
        self.asked.fetch_add(1, Ordering::SeqCst);
        Box::pin(async move {
            sleep(self.takes).await;
            let Some(answer) = self.answer.lock().unwrap().take() else { return Inquired::Open };
            let entry = self.ledger.show(key).await.unwrap().unwrap();
            self.ledger.resolve(key, entry.token, answer).await.unwrap();
            Inquired::Settled
        })
    }
}

/// A world with an unknown key, and the upstream that knows the outcome after `takes`.
async fn lost(takes: Duration, answer: Option<&'static str>) -> (World, Arc<Upstream>) {
    let world = World::new();
    let answer = answer.map(|body| {
        StoredResponse::new(
            StatusCode::CREATED,
            HeaderMap::new(),
            StoredBody::Kept(Bytes::from_static(body.as_bytes())),
        )
    });
    let (ledger, asked) = (Arc::clone(&world.ledger), AtomicU32::new(0));
    let upstream = Arc::new(Upstream { ledger, takes, answer: Mutex::new(answer), asked });
    let refusal = refusal_of(&send(&world, &upstream, Execution::Interrupted).await);
    let reason = Unanswered::Interrupted;
    assert_eq!(refusal, Refusal::Unanswered { reason, can_settle: true });
    (world, upstream)
}

async fn send(world: &World, upstream: &Arc<Upstream>, ends: Execution<u32>) -> Verdict<u32> {
    let call = KeyedCall {
        stored_key: Some(HeaderValue::from_static("k")),
        inquiry: Some(Arc::clone(upstream) as _),
        ..world.call("k", "a")
    };
    let executions = Arc::clone(&world.executions);
    let execute = move |attempt: Attempt| async move {
        attempt.gate.open().unwrap();
        executions.fetch_add(1, Ordering::SeqCst);
        ends
    };
    world.arbiter.judge(call, execute).await
}

async fn retry(world: &World, upstream: &Arc<Upstream>) -> Verdict<u32> {
    send(world, upstream, Execution::NotSent).await
}

#[tokio::test(start_paused = true)]
async fn all_retries_get_the_answer_that_the_upstream_still_has() {
    let (world, upstream) = lost(WORK, Some("7")).await;

    let (first, second) = tokio::join!(retry(&world, &upstream), retry(&world, &upstream));

    assert_eq!([answer_of(&first), answer_of(&second)], [7, 7]);
    assert_eq!(answer_of(&retry(&world, &upstream).await), 7);
    assert_eq!((world.executions(), upstream.asked.load(Ordering::SeqCst)), (1, 1));
}

#[tokio::test(start_paused = true)]
async fn a_retry_is_told_to_come_back_if_the_upstream_does_not_know_yet() {
    let (world, upstream) = lost(WORK, None).await;
    assert_eq!(refusal_of(&retry(&world, &upstream).await), Refusal::AskingUpstream);
    assert_eq!(world.executions(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_client_whose_call_panics_is_told_to_come_back() {
    let (world, upstream) = lost(WORK, None).await;
    let call = KeyedCall { inquiry: Some(upstream), ..world.call("panics", "a") };
    let execute = async |attempt: Attempt| -> Execution<u32> {
        attempt.gate.open().unwrap();
        panic!("a bug in the handler")
    };

    let refusal = refusal_of(&world.arbiter.judge(call, execute).await);

    assert_eq!(refusal, Refusal::Unanswered { reason: Unanswered::Interrupted, can_settle: true });
}

#[tokio::test(start_paused = true)]
async fn a_retry_waits_for_the_upstream_no_longer_than_for_another_request() {
    let (world, upstream) = lost(2 * WAIT, Some("7")).await;
    let started = Instant::now();
    assert_eq!(refusal_of(&retry(&world, &upstream).await), Refusal::AskingUpstream);
    assert_eq!(started.elapsed(), WAIT);
    assert_eq!(world.executions(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_stop_does_not_wait_until_the_api_has_been_asked() {
    let (world, upstream) = lost(2 * WAIT, Some("7")).await;
    let started = Instant::now();
    let stop = async {
        sleep(WAIT / 2).await;
        world.arbiter.abort();
    };

    let (verdict, ()) = tokio::join!(retry(&world, &upstream), stop);

    assert_eq!((refusal_of(&verdict), started.elapsed()), (Refusal::AskingUpstream, WAIT / 2));
}

/// Always has the same result, and changes no key.
#[derive(Debug)]
pub(super) struct Always(pub(super) Inquired);

impl Inquiry for Always {
    fn inquire(&self, _key: KeyId, _caller: &HeaderMap) -> BoxFuture<'_, Inquired> {
        Box::pin(std::future::ready(self.0))
    }
}

#[tokio::test(start_paused = true)]
async fn a_retry_is_told_to_come_back_only_if_the_api_can_be_asked_about_its_key() {
    for (inquired, expected) in [
        (Inquired::Never, Refusal::OutcomeUnknown),
        // The key was freed, and another attempt has left it unknown again.
        (Inquired::Settled, Refusal::AskingUpstream),
    ] {
        let (world, _) = lost(WORK, None).await;
        let call = KeyedCall { inquiry: Some(Arc::new(Always(inquired))), ..world.call("k", "a") };

        let verdict = world.arbiter.judge(call, |_| async { answered(2, 201) }).await;

        assert_eq!(refusal_of(&verdict), expected, "{inquired:?}");
    }
}

/// Its first attempt began before the route had a probe.
#[tokio::test(start_paused = true)]
async fn nobody_asks_about_a_key_that_is_not_stored() {
    let (world, upstream) = lost(WORK, Some("7")).await;
    let lost = world.request_ending("b", |_| Execution::Interrupted).await;
    assert_matches!(refusal_of(&lost), Refusal::KeyReused(..));

    let other = World::new();
    other.request_ending("a", |_| Execution::Interrupted).await;
    assert_eq!(refusal_of(&retry(&other, &upstream).await), Refusal::OutcomeUnknown);
    assert_eq!((other.executions(), upstream.asked.load(Ordering::SeqCst)), (1, 0));
}
