//! An operator decides while a holder, another operator or a failed request gets in the way.

use oncegate_core::domain::{FencingToken, ProbeResult, Probed, Timestamp};
use oncegate_ledger::{
    DecideError, EraseError, KeyState, Operator as _,
    suite::{
        operator::left_unknown,
        requests::{answer, begin, completed, executing, owner, request},
    },
};
use tokio::{join, time::sleep};

use super::{ACCIDENTS, Accident, BUSY, Gateways, MOMENT, soon};
use crate::{
    memory::{
        Fault,
        traps::{Mishap, Verb},
    },
    tests::rig::paths,
};

#[derive(Clone, Copy, Debug)]
enum Decision {
    Resolve,
    Release,
}

// === impl Gateways ===

impl Gateways {
    /// Decides about key 1 through the first gateway.
    async fn decide(&self, decision: Decision, token: FencingToken) -> Result<(), DecideError> {
        let key = request(1).key;
        match decision {
            Decision::Resolve => self.ledger.resolve(key, token, answer("by hand")).await.map(drop),
            Decision::Release => self.ledger.release(key, token).await,
        }
    }

    /// How many nodes are in the queue of key 1, which must have a record.
    fn locks(&self) -> i32 {
        self.servers.node(&paths(1).node).expect("the key has a node").1.num_children - 1
    }

    /// Lets the first gateway release key 1, and runs `meanwhile` just before it joins the key's queue.
    async fn release_after<T>(
        &self,
        token: FencingToken,
        meanwhile: impl Future<Output = T>,
    ) -> (Result<(), DecideError>, T) {
        let trap = self.servers.trap(0, Mishap::HoldRequest, |it| it.has(Verb::Create, "-lock-"));
        join!(soon(self.decide(Decision::Release, token)), async {
            soon(trap.sprung()).await;
            let result = meanwhile.await;
            drop(trap);
            result
        })
    }
}

/// The holder doesn't hear that its session has ended, so only the end of its lease stops it.
#[tokio::test(start_paused = true)]
async fn a_key_is_not_released_while_its_vanished_holder_can_still_send_it() {
    let gateways = Gateways::start().await;
    let hold = owner(begin(&gateways.first, request(1)).await);
    gateways.servers.cause(Fault::CutOff { host: 0 });
    gateways.servers.expire(0);

    gateways.operator.release(request(1).key, hold.token()).await.unwrap();

    let _retry = executing(&gateways.second, request(1)).await;
    assert!(hold.gate().open().is_err(), "both gateways send the payment");
}

#[tokio::test(start_paused = true)]
async fn a_release_that_waits_for_a_vanished_holder_ends_if_the_probe_finds_something_meanwhile() {
    let gateways = Gateways::start().await;
    let hold = executing(&gateways.first, request(1)).await;
    let (key, token) = (request(1).key, hold.token());
    gateways.servers.cause(Fault::CutOff { host: 0 });
    gateways.servers.expire(0);
    let find = async {
        sleep(MOMENT).await;
        let note = Probed::after(None, ProbeResult::NoAnswerFits, Timestamp::from_millis(1));
        gateways.operator.note(key, token, note).await.unwrap();
    };

    let (released, ()) = join!(gateways.operator.release(key, token), find);

    assert!(matches!(released, Err(DecideError::KeyChanged { .. })), "{released:?}");
    assert_eq!(gateways.operator.show(key).await.unwrap().unwrap().state, KeyState::Unknown);
    // A finding from before the release doesn't stop it.
    gateways.operator.release(key, token).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_release_does_not_delete_a_response_that_was_stored_just_before_its_lock() {
    let gateways = Gateways::start().await;
    let token = left_unknown(&gateways.second, 1).await;
    let resolve = async { gateways.operator.resolve(request(1).key, token, answer("paid")).await };

    let (released, resolved) = gateways.release_after(token, resolve).await;

    assert!(matches!(released, Err(DecideError::Completed)), "{released:?}");
    assert_eq!(gateways.locks(), 0);
    assert_eq!(completed(begin(&gateways.second, request(1)).await), resolved.unwrap());
}

#[tokio::test(start_paused = true)]
async fn a_release_does_not_free_an_attempt_that_began_just_before_its_lock() {
    let gateways = Gateways::start().await;
    let token = left_unknown(&gateways.second, 1).await;
    let run_again = async {
        gateways.operator.release(request(1).key, token).await.unwrap();
        executing(&gateways.second, request(1)).await
    };

    let (released, hold) = gateways.release_after(token, run_again).await;

    assert!(matches!(released, Err(DecideError::KeyChanged { .. })), "{released:?}");
    assert_eq!(gateways.locks(), 1, "only the holder is in the queue");
    hold.commit(answer("paid")).await.unwrap();
    assert_eq!(completed(begin(&gateways.first, request(1)).await).response, answer("paid"));
}

/// Lets `accident` happen to the request after `spared` others. Returns whether the decision has that many.
async fn decide_despite(decision: Decision, accident: &Accident, spared: usize) -> bool {
    let gateways = Gateways::start().await;
    let token = left_unknown(&gateways.second, 1).await;
    let trap = gateways.trap_after(spared, accident, vec![paths(1).node]);

    let result = gateways.suffer(accident, &trap, gateways.decide(decision, token)).await;

    let has_failed = trap.caught() > 0;
    drop(trap);
    sleep(MOMENT).await;
    let state = gateways.show(1).await.map(|entry| entry.state);
    let case = format!("{decision:?}, {accident:?} after {spared}: {result:?}, {state:?}");
    let is_made = match decision {
        Decision::Resolve => state == Some(KeyState::Completed),
        Decision::Release => state.is_none(),
    };
    match result {
        Ok(()) => assert!(is_made, "{case}"),
        Err(DecideError::NotStored { .. }) => assert!(accident.ends_session, "{case}"),
        Err(error) => assert!(matches!(error, DecideError::Ledger(_)) && !is_made, "{case}"),
    }
    if !is_made {
        assert_eq!((state, gateways.locks()), (Some(KeyState::Unknown), 0), "{case}");
    }
    has_failed
}

async fn tells_the_truth_whichever_request_fails(decision: Decision) {
    for accident in ACCIDENTS {
        let mut spared = 0;
        while decide_despite(decision, &accident, spared).await {
            spared += 1;
        }
        assert!(spared > 3, "a decision reads, locks, reads again and writes");
    }
}

#[tokio::test(start_paused = true)]
async fn a_release_says_whether_it_was_made_and_leaves_no_lock_whichever_request_fails() {
    tells_the_truth_whichever_request_fails(Decision::Release).await;
}

#[tokio::test(start_paused = true)]
async fn a_resolve_says_whether_it_was_made_and_leaves_no_lock_whichever_request_fails() {
    tells_the_truth_whichever_request_fails(Decision::Resolve).await;
}

#[tokio::test(start_paused = true)]
async fn a_decision_that_is_lost_and_then_refused_leaves_no_lock() {
    let gateways = Gateways::start().await;
    let token = left_unknown(&gateways.second, 1).await;
    let _traps = [Mishap::LoseRequest, BUSY].map(|mishap| {
        gateways.servers.trap(0, mishap, |it| it.has(Verb::Delete, &paths(1).record))
    });

    let released = gateways.decide(Decision::Release, token).await;

    assert!(matches!(released, Err(DecideError::NotStored { .. })), "{released:?}");
    assert_eq!(gateways.locks(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_refused_erasure_leaves_no_lock() {
    let gateways = Gateways::start().await;
    left_unknown(&gateways.second, 1).await;

    let erased = gateways.ledger.erase(request(1).key).await;

    assert!(matches!(erased, Err(EraseError::NotCompleted)), "{erased:?}");
    assert_eq!(gateways.locks(), 0);
}
