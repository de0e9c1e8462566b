//! What each `on_session_loss` means for the client, the API and the key, wherever the lease lapses.
//!
//! Each call sends its first byte at second 10, sends the rest at second 20, and ends at second 30.

use oncegate_ledger::{KeyState, Operator};
use tokio::time::timeout;

use super::{
    session::{
        Script,
        Standing::{Lapsed, Leased, Lost, Overruled},
        WRITE_SECONDS,
    },
    tampered::paid,
    *,
};
use crate::arbiter::{Granted, KeyedCall, NotSent, Unanswered};
use OnSessionLoss::{Abort, Pause, Settle};

const PART: Duration = Duration::from_secs(10);
const LONGEST_CALL: Duration = Duration::from_mins(1);
/// Longer than each script.
const PATIENCE: Duration = Duration::from_mins(5);

const FREE: Option<KeyState> = None;
const UNKNOWN: Option<KeyState> = Some(KeyState::Unknown);
const COMPLETED: Option<KeyState> = Some(KeyState::Completed);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OnSessionLoss {
    Abort,
    Pause,
    Settle,
}

#[derive(Debug, PartialEq, Eq)]
struct Outcome {
    /// What the client gets: the number of the run that has responded, or a refusal.
    client: Result<u32, Refusal>,
    /// When the client gets that.
    second: u64,
    /// How often the API has got the whole request.
    runs: u32,
    /// The state of the key in the end.
    key: Option<KeyState>,
}

fn world(on_loss: OnSessionLoss, script: Script) -> World {
    let mut world = World::new().with_session(script);
    world.wait = Some(PATIENCE);
    world.policy.settles_within = (on_loss == Settle).then_some(LONGEST_CALL);
    world
}

async fn send(
    world: &World,
    on_loss: OnSessionLoss,
    ends: fn(u32) -> Execution<u32>,
) -> (Result<u32, Refusal>, u64) {
    let pauses_within = (on_loss == Pause).then_some(LONGEST_CALL);
    let call = KeyedCall { pauses_within, ..world.call("k", "a") };
    let executions = Arc::clone(&world.executions);
    let execute = move |granted: Granted| async move {
        sleep(PART).await;
        if granted.attempt.gate.open().is_err() {
            return Execution::Lapsed;
        }
        sleep(PART).await;
        let number = executions.fetch_add(1, Ordering::SeqCst) + 1;
        sleep(PART).await;
        ends(number)
    };
    let started = Instant::now();
    let verdict = world.arbiter.judge_or_return(&Arc::new(call), execute).await.verdict;
    let client = if let Verdict::Refused(refusal) = verdict {
        Err(refusal)
    } else {
        Ok(answer_of(&verdict))
    };
    (client, started.elapsed().as_secs())
}

/// Sends a payment and a duplicate, which must get the same at the same time.
async fn pay(world: &World, on_loss: OnSessionLoss, ends: fn(u32) -> Execution<u32>) -> Outcome {
    let both = async { tokio::join!(send(world, on_loss, ends), send(world, on_loss, ends)) };
    let (first, duplicate) = timeout(PATIENCE, both).await.expect("the clients get a response");
    assert_eq!(duplicate, first);

    sleep(PATIENCE).await;
    assert_eq!(world.arbiter.in_flight(), 0);
    let entry = world.ledger.show(world.call("k", "a").key).await.unwrap();
    let (client, second) = first;
    Outcome { client, second, runs: world.executions(), key: entry.map(|entry| entry.state) }
}

fn session_lost(can_settle: bool) -> Refusal {
    Refusal::Unanswered { reason: Unanswered::SessionLost, can_settle }
}

#[tokio::test(start_paused = true)]
async fn a_call_that_keeps_its_lease_gets_its_response() {
    for on_loss in [Abort, Pause, Settle] {
        let outcome = pay(&world(on_loss, &[]), on_loss, paid).await;

        let second = 30 + WRITE_SECONDS;
        let expected = Outcome { client: Ok(1), second, runs: 1, key: COMPLETED };
        assert_eq!(outcome, expected, "{on_loss:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_lease_that_lapses_before_the_first_byte_frees_the_key() {
    for on_loss in [Abort, Pause, Settle] {
        let world = world(on_loss, &[(5, Lapsed), (40, Leased)]);

        let outcome = pay(&world, on_loss, paid).await;

        let client = Err(NotSent::SessionLost.into());
        assert_eq!(outcome, Outcome { client, second: 5, runs: 0, key: FREE }, "{on_loss:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn with_abort_a_lapse_refuses_the_client_at_once_and_nothing_more_is_sent() {
    let cases: [(Script, _, _, _); 2] = [
        (&[(15, Lapsed), (17, Leased)], 15, 0, UNKNOWN),
        (&[(31, Lapsed), (40, Leased)], 31, 1, COMPLETED),
    ];
    for (script, second, runs, key) in cases {
        // Only a route that resends can promise the client a response to its retry.
        for (takeover, can_settle) in [(Takeover::Never, false), (Takeover::UpTo(2), true)] {
            let mut world = world(Abort, script);
            world.policy.takeover = takeover;

            let outcome = pay(&world, Abort, paid).await;

            let client = Err(session_lost(can_settle));
            assert_eq!(outcome, Outcome { client, second, runs, key }, "{script:?}, {takeover:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn with_pause_the_client_gets_its_response_if_the_session_survives() {
    fn in_use(number: u32) -> Execution<u32> {
        let Execution::Answered { stored, live, .. } = answered(number, 409) else { panic!() };
        Execution::InUse { response: stored, live }
    }
    let cases: [(Script, _); 3] = [
        (&[(15, Lapsed), (25, Leased)], 30 + WRITE_SECONDS),
        (&[(15, Lapsed), (40, Leased)], 40),
        (&[(31, Lapsed), (40, Leased)], 40),
    ];
    for (script, second) in cases {
        for (ends, key) in [(paid as fn(u32) -> Execution<u32>, COMPLETED), (in_use, UNKNOWN)] {
            let outcome = pay(&world(Pause, script), Pause, ends).await;

            assert_eq!(outcome, Outcome { client: Ok(1), second, runs: 1, key }, "{script:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn with_pause_a_lost_session_aborts_the_call() {
    let world = world(Pause, &[(15, Lapsed), (17, Lost), (40, Leased)]);

    let outcome = pay(&world, Pause, paid).await;

    let client = Err(session_lost(false));
    assert_eq!(outcome, Outcome { client, second: 17, runs: 0, key: UNKNOWN });
}

/// A client that gave up would never learn that it has paid.
#[tokio::test(start_paused = true)]
async fn with_pause_a_client_is_asked_to_retry_for_a_response_that_is_stored_later() {
    let world = world(Pause, &[(15, Lapsed), (35, Lost), (40, Leased)]);

    let outcome = pay(&world, Pause, paid).await;

    let client = Err(session_lost(true));
    assert_eq!(outcome, Outcome { client, second: 35, runs: 1, key: COMPLETED });
}

#[tokio::test(start_paused = true)]
async fn with_pause_a_client_without_a_response_does_not_wait_for_the_session() {
    let world = world(Pause, &[(15, Lapsed), (40, Leased)]);

    let outcome = pay(&world, Pause, |_| Execution::TimedOut).await;

    let client = Err(Unanswered::TimedOut.into());
    assert_eq!(outcome, Outcome { client, second: 30, runs: 1, key: UNKNOWN });
}

#[tokio::test(start_paused = true)]
async fn with_settle_the_response_is_stored_whenever_the_key_is_taken_back() {
    let scripts: [Script; 3] = [
        &[(12, Lost), (14, Leased)],
        &[(12, Lost), (14, Leased), (16, Lost), (40, Leased)],
        // The store is back only after the time limit of the call.
        &[(12, Lost), (100, Leased)],
    ];
    for script in scripts {
        let outcome = pay(&world(Settle, script), Settle, paid).await;

        let client = Err(session_lost(true));
        assert_eq!(outcome, Outcome { client, second: 12, runs: 1, key: COMPLETED }, "{script:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn with_settle_nothing_more_is_sent_once_the_key_cannot_be_taken_back() {
    let scripts: [Script; 2] =
        [&[(12, Lost), (14, Overruled)], &[(12, Lost), (14, Leased), (16, Overruled)]];
    for script in scripts {
        let world = world(Settle, script);

        let outcome = pay(&world, Settle, paid).await;

        let client = Err(session_lost(true));
        assert_eq!(outcome, Outcome { client, second: 12, runs: 0, key: UNKNOWN }, "{script:?}");
        assert_eq!(world.arbiter.lost_responses(), 1, "{script:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_stop_aborts_each_call_and_frees_its_key_only_before_the_first_byte() {
    let stopped = Unanswered::Stopped.into();
    let lapse: Script = &[(12, Lapsed), (14, Leased)];
    for (on_loss, script, stop, refusal, second, key) in [
        (Abort, &[][..], 5, NotSent::SessionLost.into(), 5 + WRITE_SECONDS, FREE),
        (Settle, &[], 5, NotSent::SessionLost.into(), 5 + WRITE_SECONDS, FREE),
        (Abort, &[], 15, stopped, 15 + WRITE_SECONDS, UNKNOWN),
        (Settle, &[], 15, stopped, 15 + WRITE_SECONDS, UNKNOWN),
        (Pause, lapse, 15, stopped, 15 + WRITE_SECONDS, UNKNOWN),
        (Settle, lapse, 15, session_lost(true), 12, UNKNOWN),
    ] {
        let world = world(on_loss, script);
        let stopping = async {
            sleep(Duration::from_secs(stop)).await;
            world.arbiter.abort();
        };

        let (outcome, ()) = tokio::join!(pay(&world, on_loss, paid), stopping);

        let case = format!("{on_loss:?}, {script:?}, stop at second {stop}");
        assert_eq!(outcome, Outcome { client: Err(refusal), second, runs: 0, key }, "{case}");
        assert_eq!(world.arbiter.lost_responses(), usize::from(key == UNKNOWN), "{case}");
    }
}

/// The API may have run the request, so a retry must not find the key free.
#[tokio::test(start_paused = true)]
async fn with_settle_a_call_that_is_aborted_at_its_time_limit_leaves_its_key_unknown() {
    let mut world = world(Settle, &[(12, Lost), (14, Leased)]);
    world.policy.settles_within = Some(Duration::from_secs(25));

    let outcome = pay(&world, Settle, paid).await;

    let client = Err(session_lost(true));
    assert_eq!(outcome, Outcome { client, second: 12, runs: 1, key: UNKNOWN });
}
