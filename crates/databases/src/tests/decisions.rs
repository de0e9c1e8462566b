//! An operator's decision changes only the attempt that it has read, and never a call that may still run.

use std::{assert_matches, time::Duration};

use oncegate_core::domain::{Annex, FencingToken, KeyId, Sighting};
use oncegate_ledger::{
    Amendment, Begin, Begun, DecideError, EraseError, Operator,
    suite::{
        operator::CALL,
        requests::{answer, begin, executing, patient, request, takeover, unknown},
    },
};
use tokio::{join, time::sleep};

use super::{
    harness::{Gateway, SECOND, World},
    memory::Fault,
};

const KEY: KeyId = KeyId::from_bytes([1; 32]);

/// Two gateways, and the token of an attempt whose outcome is unknown.
async fn with_unknown_key() -> (Gateway, Gateway, FencingToken) {
    let world = World::new().await;
    let (one, other) = join!(world.gateway(), world.gateway());
    one.give_up(1).await;
    let token = unknown(begin(&one.ledger, request(1)).await).token;
    (one, other, token)
}

#[tokio::test(start_paused = true)]
async fn a_release_that_a_resend_has_overtaken_is_judged_again() {
    let (one, other, token) = with_unknown_key().await;
    one.link.plan().faults = vec![Some(Fault::SlowReply(2 * SECOND))];

    let (released, resent) = join!(one.shared.release(KEY, token), async {
        sleep(SECOND).await;
        executing(&other.ledger, takeover(1, 2)).await
    });

    assert!(
        matches!(released, Err(DecideError::KeyChanged { now }) if now == resent.token()),
        "{released:?}"
    );
    assert_matches!(begin(&one.ledger, request(1)).await, Begun::InProgress);
}

#[tokio::test(start_paused = true)]
async fn a_release_whose_reply_was_lost_leaves_the_next_attempt_alone() {
    let (one, other, token) = with_unknown_key().await;
    // The read succeeds. The release is applied, but the gateway gives up on its reply.
    one.link.plan().faults = vec![None, Some(Fault::SlowReply(30 * SECOND))];

    let (released, _running) = join!(one.shared.release(KEY, token), async {
        sleep(SECOND).await;
        executing(&other.ledger, request(1)).await
    });

    assert!(matches!(released, Err(DecideError::NotStored { .. })), "{released:?}");
    assert_matches!(begin(&one.ledger, request(1)).await, Begun::InProgress);
}

#[tokio::test(start_paused = true)]
async fn a_decision_in_doubt_gives_way_to_a_response_that_was_stored_first() {
    let (one, other, token) = with_unknown_key().await;
    one.link.plan().faults = vec![Some(Fault::SlowReply(2 * SECOND)), Some(Fault::LostRequest)];

    let (slow, quick) = join!(one.shared.resolve(KEY, token, answer("slow")), async {
        sleep(SECOND).await;
        other.shared.resolve(KEY, token, answer("quick")).await
    });

    assert!(matches!(slow, Err(DecideError::Completed)), "{slow:?}");
    assert_eq!(one.replay(1).await, quick.unwrap());
}

#[tokio::test(start_paused = true)]
async fn the_probe_frees_no_key_whose_call_may_still_run() {
    let world = World::new().await;
    let (one, other) = join!(world.gateway(), world.gateway());
    let annex = Annex { sighting: Some(Sighting::Unseen("".into())), ..Annex::default() }.shared();
    let call = Begin { annex, settles_within: Some(CALL), ..request(1) };
    let hold = executing(&one.ledger, call).await;
    one.cut();
    unknown(begin(&other.ledger, patient(1)).await);
    let release =
        || other.shared.amend(KEY, hold.token(), Amendment::ReleaseUnseen(Duration::ZERO));

    let early = release().await;

    assert!(matches!(early, Err(EraseError::Decide(DecideError::CallOpen { .. }))), "{early:?}");
    other.shared.core.time.skip(2 * CALL);
    release().await.unwrap();
}
