//! What a gateway may do while its session is slow, full, without a lease or lost, on servers in memory.

mod ends;
mod leases;
mod reloads;
mod room;

use std::{sync::Arc, time::Duration};

use oncegate_core::domain::{Clock, Timestamp};
use oncegate_ledger::{
    Begin, Hold, Ledger,
    suite::requests::{executing, request},
};
use tokio::time::{Instant, sleep, timeout};
use zookeeper_client::Error;

use super::rig::{ROOT, Rig, open};
use crate::{
    Settings,
    memory::{
        Servers,
        traps::{Mishap, Operations, Trap, Verb},
    },
    paths::Layout,
    session::Session,
};

/// The default `session_timeout`, for which the manual gives its figures.
const TIMEOUT: Duration = Duration::from_secs(12);

/// The default `tick_time`.
const TICK: Duration = Duration::from_secs(2);

const SECOND: Duration = Duration::from_secs(1);

/// The time between two looks at a gateway.
const STEP: Duration = Duration::from_millis(100);

fn rig_with(tick: Duration) -> Rig {
    let clock = Clock::following_tokio(Timestamp::from_millis(1_800_000_000_000));
    Rig { servers: Servers::start(1, clock.clone(), tick, Duration::ZERO), clock }
}

/// The default times, and only one session, so that no other session hides what happens to it.
fn settings(rig: &Rig, host: usize) -> Settings {
    let mut settings = Settings { timeout: 5 * SECOND, ..rig.settings(host) };
    settings.ensemble.session_timeout = TIMEOUT;
    settings.ensemble.tick_time = TICK;
    settings.ensemble.sessions = 1;
    settings
}

/// Starts a gateway, and also returns its first session.
async fn gateway(settings: Settings) -> (Arc<dyn Ledger>, Arc<Session>) {
    let ledger = timeout(10 * TIMEOUT, open(settings)).await.expect("a session opens");
    let session = ledger.core.sessions.all().remove(0);
    (ledger, session)
}

/// Begins a long call of a route with `on_session_loss: pause`.
async fn pausing_call(ledger: &Arc<dyn Ledger>, key: u8) -> Hold {
    let long = Begin { settles_within: Some(Duration::from_hours(1)), ..request(key) };
    let mut hold = executing(ledger, long).await;
    hold.set_pausing(true);
    hold
}

fn is_heartbeat(operations: &Operations<'_>) -> bool {
    operations.has(Verb::Set, &Layout::new(ROOT).gateways())
}

/// Until the trap is dropped, no heartbeat renews the lease, but the session and its connection stay.
fn refuse_heartbeats(rig: &Rig, host: usize) -> Trap {
    rig.servers.trap_each(host, Mishap::Refuse(Error::Throttled), is_heartbeat)
}

/// Refuses heartbeats, and returns once the gateway has noticed that its lease is over.
async fn lapse(rig: &Rig, host: usize, ledger: &Arc<dyn Ledger>) -> Trap {
    let refusal = refuse_heartbeats(rig, host);
    assert!(within(TIMEOUT, || ledger.health().is_err()).await, "the lease lapses");
    sleep(2 * STEP).await;
    refusal
}

/// Whether `condition` holds at some moment before `limit` has passed.
async fn within(limit: Duration, condition: impl Fn() -> bool) -> bool {
    let until = Instant::now() + limit;
    while Instant::now() < until {
        if condition() {
            return true;
        }
        sleep(STEP).await;
    }
    false
}

/// Whether the servers still have the session, and so its locks.
fn is_open(rig: &Rig, session: &Session) -> bool {
    rig.servers.node(&session.heartbeat_path).is_some()
}
