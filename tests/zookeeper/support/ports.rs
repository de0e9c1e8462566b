//! Reserves ports for the servers that a test starts, among the hundred of `tests/ports.sh`.

use std::{
    collections::VecDeque,
    net::SocketAddr,
    sync::{LazyLock, Mutex},
};

use tokio::sync::{Semaphore, SemaphorePermit};

/// An ensemble uses the ports 1 to 3, 11 to 13 and 21 to 23 above its base. The shared one is at
/// offset 0, and PostgreSQL is at 90.
const OFFSETS: [u16; 8] = [3, 6, 30, 33, 36, 60, 63, 66];

static FREE: LazyLock<Mutex<VecDeque<u16>>> = LazyLock::new(|| Mutex::new(OFFSETS.into()));
static AVAILABLE: Semaphore = Semaphore::const_new(OFFSETS.len());

/// The ports of one ensemble, until this is dropped.
#[derive(Debug)]
pub(super) struct Ports {
    offset: u16,
    _permit: SemaphorePermit<'static>,
}

impl Ports {
    /// Takes the ports that have been free the longest.
    pub(super) async fn reserve() -> Self {
        let permit = AVAILABLE.acquire().await.unwrap();
        Self { offset: FREE.lock().unwrap().pop_front().unwrap(), _permit: permit }
    }

    pub(super) fn base(&self) -> u16 {
        let shared = std::env::var("ONCEGATE_ZK_PORT").map_or(22180, |port| port.parse().unwrap());
        shared + self.offset
    }

    /// Where clients reach the server with this number, from 1 to 3.
    pub(super) fn server(&self, number: u16) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], self.base() + number))
    }
}

impl Drop for Ports {
    fn drop(&mut self) {
        FREE.lock().unwrap().push_back(self.offset);
    }
}
