//! Checks the imitation: against real servers, and against what was measured with their faults.

mod faults;
mod operations;
mod traps;

use std::{sync::Arc, time::Duration};

use oncegate_core::domain::{Clock, Timestamp};
use zookeeper_client::{Acls, CreateMode, Error, Stat};

use super::Servers;
use crate::{
    Ensemble,
    session::link::{self, wire::Wire},
};

pub(crate) const TICK: Duration = Duration::from_secs(2);
pub(crate) const TIMEOUT: Duration = Duration::from_secs(12);
const SILENCE: Duration = Duration::from_millis(4_800);

pub(crate) fn start() -> Servers {
    Servers::start(1, Clock::following_tokio(Timestamp::from_millis(1_000)), TICK, Duration::ZERO)
}

/// Opens a new session at a real server, or at one in memory.
pub(crate) async fn dial(address: &str) -> Arc<dyn Wire> {
    let ensemble = Ensemble {
        servers: vec![address.to_owned()],
        root: String::new(),
        session_timeout: TIMEOUT,
        tick_time: TICK,
        sessions: 1,
        tls: None,
        auth: Vec::new(),
    };
    link::dialer(&ensemble, None, None).dial(address, SILENCE).await.unwrap()
}

pub(crate) async fn create(
    wire: &dyn Wire,
    path: &str,
    mode: CreateMode,
) -> Result<(String, Stat), Error> {
    wire.create(path, b"data", mode, &Arc::from(&*Acls::anyone_all())).await
}

/// The leader, and then its followers.
pub(crate) fn roles(servers: &Servers) -> [usize; 3] {
    [0, 1, 2].map(|next| (servers.leader().unwrap() + next) % 3)
}
