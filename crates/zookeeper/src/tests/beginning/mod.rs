//! From a request's first look at its key to its hold, its replay or its refusal, on servers in memory.

mod departures;
mod key_rules;
mod lagging;
mod lost_replies;
mod other_locks;
mod patience;
mod replays;
mod unreadable;
mod wrong_clocks;

use std::time::Duration;

use oncegate_core::domain::AttemptId;
use tokio::{join, time::timeout};

use super::rig::Rig;
use crate::{
    Settings, ZooKeeper,
    memory::traps::{Mishap, Trap, Verb},
};

/// Waits until `trap` has caught a request.
async fn sprung(trap: &Trap) {
    timeout(Duration::from_mins(1), trap.sprung()).await.expect("the request is sent");
}

/// Awaits a `request` to the `gateway` on host 0, which gives its sessions up when the request first reads a
/// record. Their connections stay open for a while, because other attempts still use them.
async fn losing_sessions<T>(rig: &Rig, gateway: &ZooKeeper, request: impl Future<Output = T>) -> T {
    let sessions = gateway.core.sessions.all();
    let _attempts: Vec<_> = sessions.iter().map(|it| it.register(AttemptId::random())).collect();
    let read = rig.servers.trap(0, Mishap::HoldRequest, |it| it.has(Verb::Get, "/record"));
    let (result, ()) = join!(request, async {
        sprung(&read).await;
        for session in &sessions {
            session.lost.cancel();
        }
        drop(read);
    });
    result
}

/// The settings of a gateway on `host` that only knows the server with the same number.
fn at_own_server(rig: &Rig, host: usize) -> Settings {
    let mut settings = rig.settings(host);
    settings.ensemble.servers = vec![settings.ensemble.servers[host].clone()];
    settings
}
