//! A ledger in memory that has the quirks of the other ledgers, and requests that have several ids.

use std::future::ready;

use oncegate_core::{
    BoxError,
    domain::{AttemptId, Record},
};
use oncegate_ledger::{
    self as ledger, Aliases, Begin, Begun, BoxFuture, Candidates, End, EndError, Ended, Gate, Held,
    Hold, Lease, Ledger, LedgerError, Sealing, Side,
    lifecycle::begin::{Opening, Stamp},
};
use tokio::time::timeout;

use super::*;
use crate::arbiter::{Granted, KeyedCall};

/// How the ledger differs from an embedded one.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Quirks {
    /// The time between a look at a key and the reply.
    pub(super) reply_delay: Duration,
    /// The lease of this key is over by the time that the gateway gets it.
    pub(super) lapsed: Option<KeyId>,
    /// Whether new keys get their previous id, as they do until all gateways know the new rules.
    pub(super) is_before_switch: bool,
    /// Whether `completed` leaves the body out, as it may for a large one.
    pub(super) omits_bodies: bool,
    /// Whether `completed` and `may_have` fail, as they do if an outage begins after the last write.
    pub(super) fails_look_ups: bool,
}

#[derive(Debug)]
struct Tampered(Arc<Embedded>, Quirks);

/// Ends its attempt in the real ledger.
struct Relayed(Hold);

#[derive(Debug)]
struct Over;

/// Starts a gateway with an empty cache on the ledger of `world`. Its aliases follow their keys.
pub(super) fn gateway(world: &World, quirks: Quirks) -> World {
    let ledger = Tampered(Arc::clone(&world.ledger), quirks);
    let sides = (Arc::new(ledger) as _, Some(Arc::new(operator(world)) as _));
    let limits =
        Limits { max_waiters_per_key: 100, replay_cache: 1 << 20, stored: StoredLimits::default() };
    let arbiter = Arbiter::sealing(sides, Sealing::default(), limits, world.clock.clone());
    World { arbiter, ..world.clone() }
}

/// The ledger as the admin API shows it.
pub(super) fn operator(world: &World) -> Aliases {
    Aliases::new(Arc::clone(&world.ledger) as _, Arc::clone(&world.ledger) as _, Sealing::default())
}

/// The request `a` with this key.
pub(super) fn keyed(world: &World, key: &str) -> KeyedCall {
    world.call(key, "a")
}

/// Sends `call` to an API that works for a moment, and then ends as `ends` says.
pub(super) async fn send(
    world: &World,
    call: impl Into<Arc<KeyedCall>>,
    ends: fn(u32) -> Execution<u32>,
) -> Verdict<u32> {
    let executions = Arc::clone(&world.executions);
    let execute = move |granted: Granted| async move {
        granted.attempt.gate.open().unwrap();
        let number = executions.fetch_add(1, Ordering::SeqCst) + 1;
        sleep(WORK).await;
        ends(number)
    };
    let call = call.into();
    let judging = world.arbiter.judge_or_return(&call, execute);
    timeout(10 * WAIT, judging).await.expect("the request ends").verdict
}

pub(super) fn paid(number: u32) -> Execution<u32> {
    answered(number, 201)
}

pub(super) fn broken(_number: u32) -> Execution<u32> {
    Execution::Interrupted
}

pub(super) fn unavailable() -> LedgerError {
    LedgerError::Unavailable { reason: "no server responds".to_owned(), source: None }
}

fn without_lease(begin: &Begin, hold: Hold) -> Hold {
    let stamp = Stamp {
        attempt_id: AttemptId::random(),
        token: hold.token(),
        now: START,
        earliest: START,
        longest_lease: None,
    };
    let intent = Opening::first(begin).intent(begin, stamp);
    Hold::new(&intent, Gate::new(Some(Arc::new(Over))), Box::new(Relayed(hold)))
}

// === impl Tampered ===

impl Tampered {
    fn look_up(&self) -> Result<(), LedgerError> {
        if self.1.fails_look_ups { Err(unavailable()) } else { Ok(()) }
    }
}

impl Ledger for Tampered {
    fn begin(&self, begin: Begin) -> BoxFuture<'_, Result<Begun, LedgerError>> {
        Box::pin(async move {
            let mut reply = self.0.begin(begin.clone()).await?;
            if self.1.lapsed == Some(begin.key)
                && let Begun::Owner(hold) = reply
            {
                reply = Begun::Owner(without_lease(&begin, hold));
            }
            sleep(self.1.reply_delay).await;
            Ok(reply)
        })
    }

    fn begin_either(&self, ids: Candidates) -> BoxFuture<'_, Result<(Side, Begun), LedgerError>> {
        Box::pin(async move {
            for (side, begin) in ids.sides() {
                if ids.previous.is_some() && self.0.may_have(begin.key).await? {
                    return Ok((side, self.begin(begin.clone()).await?));
                }
            }
            Ok(match ids.previous.filter(|_| self.1.is_before_switch) {
                Some(previous) => (Side::Previous, self.begin(previous).await?),
                None => (Side::Current, self.begin(ids.current).await?),
            })
        })
    }

    fn completed(&self, key: KeyId) -> BoxFuture<'_, Result<Option<Arc<Record>>, LedgerError>> {
        Box::pin(async move {
            self.look_up()?;
            let mut record = self.0.completed(key).await?;
            if let Some(record) = record.as_mut().filter(|_| self.1.omits_bodies) {
                Arc::make_mut(record).response.body = StoredBody::Dropped;
            }
            Ok(record)
        })
    }

    fn may_have(&self, key: KeyId) -> BoxFuture<'_, Result<bool, LedgerError>> {
        Box::pin(async move {
            self.look_up()?;
            let is_stored = self.0.may_have(key).await;
            sleep(self.1.reply_delay).await;
            is_stored
        })
    }

    fn remaining(&self, record: &Record) -> Duration {
        self.0.remaining(record)
    }

    fn change_rules(
        &self,
        _rules: Arc<dyn ledger::KeyRules>,
    ) -> BoxFuture<'_, Result<(), BoxError>> {
        Box::pin(ready(Ok(())))
    }

    fn health(&self) -> Result<(), LedgerError> {
        self.0.health()
    }

    fn close(&self) -> BoxFuture<'_, ()> {
        self.0.close()
    }
}

// === impl Relayed ===

impl Held for Relayed {
    fn end(self: Box<Self>, end: End) -> BoxFuture<'static, Result<Ended, EndError>> {
        match end {
            End::Commit(response) => Box::pin(self.0.commit(response)),
            End::Release => Box::pin(self.0.release()),
            End::Abandon(cause) => Box::pin(self.0.abandon(cause)),
        }
    }

    fn lost(&self) -> BoxFuture<'static, ()> {
        self.0.lost()
    }
}

// === impl Over ===

impl Lease for Over {
    fn is_running(&self) -> bool {
        false
    }
}
