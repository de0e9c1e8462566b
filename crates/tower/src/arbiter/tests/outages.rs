//! A ledger that fails is never taken for one that lacks the key, and what is in memory is still replayed.

use std::future::ready;

use oncegate_ledger::LedgerError;

use super::{
    tampered::{Quirks, broken, gateway, keyed, paid, send, unavailable},
    *,
};
use crate::arbiter::NotSent;

fn without_look_ups() -> World {
    gateway(&World::new(), Quirks { fails_look_ups: true, ..Quirks::default() })
}

/// A retired route, an open circuit breaker and a redirect make these look-ups before a replay.
#[tokio::test(start_paused = true)]
async fn a_look_up_finds_a_response_in_memory_without_the_ledger() {
    let world = without_look_ups();
    send(&world, keyed(&world, "k"), paid).await;
    let retry = keyed(&world, "k");

    assert_eq!(world.arbiter.may_have(&retry).await, Ok(true));
    assert!(world.arbiter.completed(retry.key, &retry).await.unwrap().is_some());
}

/// A retired route would forward a payment that may have run.
#[tokio::test(start_paused = true)]
async fn a_look_up_that_fails_refuses_its_request() {
    let world = without_look_ups();
    let (call, refusal) = (keyed(&world, "k"), Refusal::from(NotSent::LedgerUnavailable));

    assert_eq!(world.arbiter.may_have(&call).await, Err(refusal));
    assert_eq!(world.arbiter.completed(call.key, &call).await.err(), Some(refusal));
}

#[tokio::test(start_paused = true)]
async fn an_alias_stays_if_the_ledger_cannot_say_whether_its_key_is_free() {
    let world = without_look_ups();
    let mut odd = keyed(&world, "odd");
    odd.set_alias(keyed(&world, "plain"));
    send(&world, odd, broken).await;

    let plain = send(&world, keyed(&world, "plain"), paid).await;

    assert_eq!((refusal_of(&plain), world.executions()), (Refusal::OutcomeUnknown, 1));
}

#[tokio::test(start_paused = true)]
async fn each_failure_of_the_ledger_has_its_own_refusal() {
    for (error, expected) in [
        (unavailable(), NotSent::LedgerUnavailable.into()),
        // Another request has the key, so this client must not be told that nothing was sent.
        (LedgerError::SessionLost, Refusal::SessionLostWaiting),
        (LedgerError::SessionLostBeginning, NotSent::SessionLost.into()),
        (LedgerError::RecordUnreadable { reason: "too new".to_owned() }, Refusal::RecordUnreadable),
        (LedgerError::Overloaded { what: "locks" }, Refusal::LedgerOverloaded),
    ] {
        let world = World::new().with_begin(move |_, _| Box::pin(ready(Err(error.clone()))));

        let verdict = world.request("a").await;

        assert_eq!((refusal_of(&verdict), world.executions()), (expected, 0));
    }
}
