//! Reserves ports for the servers that a test starts, among the hundreds of `tests/servers/ports.sh`.

use std::{
    collections::VecDeque,
    net::SocketAddr,
    sync::{LazyLock, Mutex},
};

use tokio::sync::{Semaphore, SemaphorePermit};

/// An ensemble uses the ports 1 to 3, 11 to 13 and 21 to 23 above its base. The shared one is at
/// offset 0, and PostgreSQL is at 90.
static ENSEMBLES: LazyLock<Pool> =
    LazyLock::new(|| Pool::new("ONCEGATE_ZK_PORT", 22180, &[3, 6, 30, 33, 36, 60, 63, 66]));

/// Bases for the ports of servers.
#[derive(Debug)]
pub struct Pool {
    free: Mutex<VecDeque<u16>>,
    available: Semaphore,
}

/// The ports of one set of servers, until this is dropped.
#[derive(Debug)]
pub struct Ports {
    base: u16,
    pool: &'static Pool,
    _permit: SemaphorePermit<'static>,
}

// === impl Pool ===

impl Pool {
    /// Counts the offsets from the port in the environment variable, or else from `default`.
    pub fn new(variable: &str, default: u16, offsets: &[u16]) -> Self {
        let first = std::env::var(variable).map_or(default, |port| port.parse().unwrap());
        let free = Mutex::new(offsets.iter().map(|offset| first + offset).collect());
        Self { free, available: Semaphore::new(offsets.len()) }
    }

    /// Takes the ports that have been free the longest.
    pub async fn reserve(&'static self) -> Ports {
        let permit = self.available.acquire().await.unwrap();
        Ports { base: self.free.lock().unwrap().pop_front().unwrap(), pool: self, _permit: permit }
    }
}

// === impl Ports ===

impl Ports {
    /// Takes the ports for an ensemble.
    pub async fn reserve() -> Self {
        ENSEMBLES.reserve().await
    }

    pub fn base(&self) -> u16 {
        self.base
    }

    /// Where clients reach the server with this number.
    pub fn server(&self, number: u16) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], self.base + number))
    }
}

impl Drop for Ports {
    fn drop(&mut self) {
        self.pool.free.lock().unwrap().push_back(self.base);
    }
}
