//! Servers that refuse the writes of a key for an hour get at most one request a second for it, and the gateway
//! keeps a fixed number of tasks.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use oncegate_core::domain::Cause;
use oncegate_ledger::{
    Hold, KeyState, Operator,
    suite::requests::{answer, begin, executing, owner, request},
};
use tokio::time::{sleep, timeout};
use zookeeper_client::Error;

use super::{BUSY, Gateways, MOMENT, until};
use crate::memory::traps::{Mishap, Operations, Trap, Verb};

/// What the gateway repeats in the background.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Work {
    Hint,
    End,
    /// An end after the session was lost, which needs a new lock first.
    LateEnd,
    Undo,
}

/// Which writes the servers refuse. Heartbeats pass, because a gateway without a lease repeats nothing.
#[derive(Clone, Copy, Debug)]
enum Refused {
    Hints,
    Records,
    /// The gateway can take a lock, but can't delete it.
    RecordsAndDeletions,
    All,
}

const CASES: [(Work, Refused); 7] = [
    (Work::LateEnd, Refused::All),
    (Work::LateEnd, Refused::Records),
    (Work::Undo, Refused::All),
    (Work::Undo, Refused::Records),
    (Work::Undo, Refused::RecordsAndDeletions),
    (Work::Hint, Refused::Hints),
    (Work::End, Refused::All),
];

// === impl Work ===

impl Work {
    async fn begin(self, gateways: &Gateways, key: u8) -> Hold {
        match self {
            Self::Hint | Self::End | Self::LateEnd => {
                executing(&gateways.first, request(key)).await
            }
            Self::Undo => owner(begin(&gateways.first, request(key)).await),
        }
    }

    async fn end(self, hold: Hold) {
        drop(match self {
            Self::Hint => hold.abandon(Cause::TimedOut).await,
            Self::End | Self::LateEnd => hold.commit(answer("paid")).await,
            Self::Undo => hold.release().await,
        });
    }

    /// The state of the key once the servers accept the work.
    fn result(self) -> Option<KeyState> {
        match self {
            Self::Hint => Some(KeyState::Unknown),
            Self::End | Self::LateEnd => Some(KeyState::Completed),
            Self::Undo => None,
        }
    }
}

// === impl Refused ===

impl Refused {
    fn covers(self, request: &Operations<'_>, key: &str) -> bool {
        let writes = |part: &str| {
            [Verb::Create, Verb::Set, Verb::Delete].iter().any(|verb| request.has(*verb, part))
        };
        let writes_record = writes(&format!("{key}/record"));
        match self {
            Self::Hints => writes(&format!("/unknown/{key}")),
            Self::Records => writes_record,
            Self::RecordsAndDeletions => writes_record || request.has(Verb::Delete, key),
            Self::All => writes(key),
        }
    }
}

/// Lets the `refused` writes of `key` meet `mishap` at both gateways, and counts all requests about that key.
fn refuse(
    gateways: &Gateways,
    key: u8,
    refused: Refused,
    mishap: &Mishap,
) -> ([Trap; 2], Arc<AtomicUsize>) {
    let requests = Arc::new(AtomicUsize::new(0));
    let traps = [0, 1].map(|host| {
        let (requests, key) = (Arc::clone(&requests), request(key).key.to_string());
        gateways.servers.trap_each(host, mishap.clone(), move |request| {
            requests.fetch_add(usize::from(request.touch(&key)), Ordering::Relaxed);
            refused.covers(request, &key)
        })
    });
    (traps, requests)
}

/// Each case has a key of its own, and all share the hour.
#[tokio::test(start_paused = true)]
#[ignore = "is slow: run tests/run.sh"]
async fn an_hour_of_refused_writes_costs_at_most_a_request_a_second_for_each_key() {
    let gateways = Gateways::start().await;
    let mishaps = [BUSY, Mishap::Refuse(Error::NoAuth)];
    let cases = CASES.iter().flat_map(|case| mishaps.iter().map(move |mishap| (*case, mishap)));
    let (mut holds, mut has_expired) = (Vec::<(_, _, Hold)>::new(), false);
    for (key, case @ ((work, _), _)) in (1..).zip(cases) {
        // The attempts before this one lose their session.
        if work == Work::Hint && !has_expired {
            gateways.expire(&holds[0].2).await;
            has_expired = true;
        }
        holds.push((key, case, work.begin(&gateways, key).await));
    }
    let (mut traps, mut counted) = (Vec::new(), Vec::new());
    for (key, case @ ((work, refused), mishap), hold) in holds {
        let (refusal, requests) = refuse(&gateways, key, refused, mishap);
        tokio::spawn(work.end(hold));
        traps.push(refusal);
        counted.push((key, case, requests));
    }

    for _ in 0..60 {
        sleep(60 * MOMENT).await;
        assert!(gateways.ledger.core.ends.len() <= 2 * counted.len());
    }

    assert!(traps.iter().all(|[trap, _]| trap.caught() > 0));
    for (_, case, requests) in &counted {
        let requests = requests.load(Ordering::Relaxed);
        assert!(requests <= 3600, "{case:?}: {requests} requests");
    }
    drop(traps);
    sleep(60 * MOMENT).await;
    assert_eq!(gateways.ledger.core.ends.len(), 0);
    for (key, case @ ((work, _), _), _) in counted {
        assert_eq!(gateways.show(key).await.map(|entry| entry.state), work.result(), "{case:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn reads_of_a_key_whose_hint_is_refused_share_one_task() {
    let gateways = Gateways::start().await;
    let _refusal = refuse(&gateways, 1, Refused::Hints, &BUSY);
    executing(&gateways.first, request(1)).await.abandon(Cause::TimedOut).await.unwrap();

    for _ in 0..50 {
        gateways.ledger.show(request(1).key).await.unwrap();
    }
    sleep(MOMENT).await;

    assert_eq!(gateways.ledger.core.ends.len(), 1);
}

/// The pauses have grown long by then. They must not delay the stop, or outlast it and leave the key unknown.
#[tokio::test(start_paused = true)]
async fn a_gateway_that_stops_just_after_a_repair_finishes_its_work_at_once() {
    for (work, refused, mishap) in [
        (Work::Undo, Refused::All, BUSY),
        (Work::Undo, Refused::Records, BUSY),
        (Work::Undo, Refused::Records, Mishap::Refuse(Error::NoAuth)),
        (Work::LateEnd, Refused::All, BUSY),
        (Work::LateEnd, Refused::Records, BUSY),
    ] {
        let gateways = Gateways::start().await;
        let hold = work.begin(&gateways, 1).await;
        gateways.expire(&hold).await;
        let (traps, _) = refuse(&gateways, 1, refused, &mishap);
        tokio::spawn(work.end(hold));
        sleep(30 * MOMENT).await;
        // The repair comes at the start of a pause.
        let caught = traps[0].caught();
        until(async || traps[0].caught() > caught).await;
        drop(traps);

        let closed = timeout(2 * MOMENT, gateways.first.close()).await;

        assert!(closed.is_ok(), "{work:?}, {refused:?}, {mishap:?}");
        assert_eq!(gateways.show(1).await.map(|entry| entry.state), work.result());
    }
}
