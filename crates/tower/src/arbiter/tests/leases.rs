//! Leases that end while the upstream works.

use std::future::{pending, ready};

use oncegate_core::{domain::Intent, telemetry::Happened};
use oncegate_ledger::{BoxFuture, End, EndError, Ended, Gate, Held, Hold, Lease};

use super::*;
use crate::arbiter::Unanswered;

const LEASE: Duration = Duration::from_secs(10);

/// Ends at this time.
#[derive(Debug)]
struct Until(Instant);

impl Lease for Until {
    fn is_running(&self) -> bool {
        Instant::now() < self.0
    }
}

/// The lock of a process that was paused: it is lost, but nothing has reported that yet.
struct Unreported {
    intent: Intent,
    lease: Arc<Until>,
    is_anothers: bool,
}

// === impl Unreported ===

impl Unreported {
    fn new(intent: Intent, is_anothers: bool) -> Self {
        Self { intent, lease: Arc::new(Until(Instant::now() + LEASE)), is_anothers }
    }

    fn into_hold(self, gate: Gate) -> Hold {
        let gate = gate.with_lease(Arc::clone(&self.lease) as _);
        Hold::new(&self.intent.clone(), gate, Box::new(self))
    }
}

impl Held for Unreported {
    fn end(self: Box<Self>, end: End) -> BoxFuture<'static, Result<Ended, EndError>> {
        Box::pin(ready(match end {
            End::Commit(response) if self.lease.is_running() => {
                Ok(Ended::Completed(Arc::new(self.intent.complete(response, START))))
            }
            End::Commit(_) | End::Release | End::Abandon(_) => Err(EndError::LockLost),
        }))
    }

    fn lost(&self) -> BoxFuture<'static, ()> {
        Box::pin(pending())
    }

    fn reacquire(self: Box<Self>, gate: Gate) -> BoxFuture<'static, Result<Hold, EndError>> {
        let Self { intent, is_anothers, .. } = *self;
        Box::pin(ready(if is_anothers {
            Err(EndError::LockLost)
        } else {
            Ok(Self::new(intent, is_anothers).into_hold(gate))
        }))
    }
}

fn leased(intent: &Intent) -> Hold {
    Unreported::new(intent.clone(), false).into_hold(Gate::new(None))
}

/// Once its lease is over, an operator decides about the key.
fn decided(intent: &Intent) -> Hold {
    Unreported::new(intent.clone(), true).into_hold(Gate::new(None))
}

// === impl World ===

impl World {
    /// Loses the lock of a call that has sent a part of its request. Returns how often the rest was
    /// sent.
    async fn rest_sent_without_lock(&self) -> u32 {
        let executions = Arc::clone(&self.executions);
        let execute = |attempt: Attempt| async move {
            attempt.gate.open().unwrap();
            sleep(LEASE).await;
            executions.fetch_add(1, Ordering::SeqCst);
            answered(1, 201)
        };
        let verdict = self.arbiter.judge(self.call("k", "a"), execute).await;
        let refused = Refusal::Unanswered { reason: Unanswered::SessionLost, can_settle: true };
        assert_eq!(refusal_of(&verdict), refused);
        self.arbiter.idle().await;
        self.executions()
    }
}

/// The client must know that its key was lost, and not only that the upstream was slow.
#[tokio::test(start_paused = true)]
async fn a_call_that_times_out_after_its_lease_ends_as_a_lost_session() {
    let world = World::new().with_holds(leased);
    let execute = |attempt: Attempt| async move {
        attempt.gate.open().unwrap();
        sleep(2 * LEASE).await;
        Execution::<u32>::TimedOut
    };
    let verdict = world.arbiter.judge(world.call("k", "a"), execute).await;
    assert_eq!(refusal_of(&verdict), Unanswered::SessionLost.into());
}

/// From then on, an operator may free the key.
#[tokio::test(start_paused = true)]
async fn a_call_that_goes_on_without_its_lock_is_aborted_at_its_time_limit() {
    let limit = 3 * LEASE;
    let mut world = World::new().with_holds(leased);
    world.policy.settles_within = Some(limit);
    let started = Instant::now();
    let execute = |attempt: Attempt| async move {
        attempt.gate.open().unwrap();
        sleep(LEASE).await;
        pending::<Execution<u32>>().await
    };
    let verdict = world.arbiter.judge(world.call("k", "a"), execute).await;
    // If the gateway gets the lock back, a retry gets the answer.
    let refused = Refusal::Unanswered { reason: Unanswered::SessionLost, can_settle: true };
    assert_eq!((refusal_of(&verdict), started.elapsed()), (refused, LEASE));
    world.arbiter.idle().await;
    assert_eq!(started.elapsed(), limit);
}

/// Timers don't count the time of a suspended machine.
#[tokio::test(start_paused = true)]
async fn a_call_without_its_lock_sends_nothing_after_a_suspend_beyond_its_time_limit() {
    for (suspended, sent) in [(Duration::ZERO, 1), (3 * LEASE, 0)] {
        let (clock, control) = Clock::manual(START);
        let mut world = World::at(clock, 1).with_holds(leased);
        world.policy.settles_within = Some(3 * LEASE);
        let suspend = async {
            sleep(LEASE / 2).await;
            control.advance(suspended);
        };
        let (rest, ()) = tokio::join!(world.rest_sent_without_lock(), suspend);
        assert_eq!(rest, sent, "suspended for {suspended:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_call_without_its_lock_sends_nothing_once_the_key_is_anothers() {
    for (hold, sent) in [(leased as fn(&Intent) -> Hold, 1), (decided, 0)] {
        let mut world = World::new().with_holds(hold);
        world.policy.settles_within = Some(3 * LEASE);
        assert_eq!(world.rest_sent_without_lock().await, sent);
    }
}

#[tokio::test(start_paused = true)]
async fn an_answer_that_comes_after_a_second_lease_has_ended_is_stored() {
    if alone::has_passed_alone() {
        return;
    }
    let mut world = World::new().with_holds(leased);
    world.policy.settles_within = Some(5 * LEASE);
    let execute = |attempt: Attempt| async move {
        attempt.gate.open().unwrap();
        sleep(LEASE).await;
        sleep(2 * LEASE).await;
        answered(1, 201)
    };
    let call = world.call("second-lease", "a");
    let key = call.key;
    let verdict = world.arbiter.judge(call, execute).await;
    assert!(matches!(refusal_of(&verdict), Refusal::Unanswered { .. }), "{verdict:?}");
    world.arbiter.idle().await;
    let last = events_of(&key).pop().map(|event| event.what);
    assert_eq!(last, Some(Happened::Answered(StatusCode::CREATED)));
}

/// A lock that is lost like an [`Unreported`] one, in a ledger that still has its intent.
struct Unchanged(Intent);

impl Held for Unchanged {
    fn end(self: Box<Self>, end: End) -> BoxFuture<'static, Result<Ended, EndError>> {
        Box::pin(ready(Ok(match end {
            End::Commit(response) => Ended::Completed(Arc::new(self.0.complete(response, START))),
            End::Release | End::Abandon(_) => Ended::Unknown,
        })))
    }

    fn lost(&self) -> BoxFuture<'static, ()> {
        Box::pin(pending())
    }
}

fn unchanged(intent: &Intent) -> Hold {
    let gate = Gate::new(Some(Arc::new(Until(Instant::now() + LEASE))));
    Hold::new(intent, gate, Box::new(Unchanged(intent.clone())))
}

#[tokio::test(start_paused = true)]
async fn after_its_lease_only_a_call_that_cannot_write_anymore_reads_its_response() {
    for obeys in [true, false] {
        let world = World::new().with_holds(unchanged);
        let executions = Arc::clone(&world.executions);
        let execute = move |attempt: Attempt| async move {
            attempt.gate.open().unwrap();
            assert!(!obeys || attempt.gate.may_write());
            sleep(2 * LEASE).await;
            if !obeys || attempt.gate.may_write() {
                executions.fetch_add(1, Ordering::SeqCst);
            }
            answered(1, 201)
        };
        let verdict = world.arbiter.judge(world.call("k", "a"), execute).await;
        assert_eq!((matches!(verdict, Verdict::Executed { .. }), world.executions()), (obeys, 0));
    }
}

#[tokio::test(start_paused = true)]
async fn a_call_without_its_lock_reads_its_response_after_a_suspend_beyond_its_time_limit() {
    if alone::has_passed_alone() {
        return;
    }
    let (clock, control) = Clock::manual(START);
    let mut world = World::at(clock, 1).with_holds(leased);
    world.policy.settles_within = Some(3 * LEASE);
    let execute = move |attempt: Attempt| async move {
        attempt.gate.open().unwrap();
        assert!(attempt.gate.may_write());
        control.advance(3 * LEASE);
        sleep(LEASE).await;
        assert!(!attempt.gate.may_write());
        answered(1, 201)
    };
    let call = world.call("suspended", "a");
    let key = call.key;
    drop(world.arbiter.judge(call, execute).await);
    world.arbiter.idle().await;
    let last = events_of(&key).pop().map(|event| event.what);
    assert_eq!(last, Some(Happened::Answered(StatusCode::CREATED)));
}
