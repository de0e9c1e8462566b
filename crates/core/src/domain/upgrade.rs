//! Keeps an upgraded connection counted by the listener that accepted it.

use std::convert::Infallible;

use tokio::sync::mpsc;

/// Travels in the extensions of a request that asks for another protocol. The task that takes over
/// the connection holds it until the connection ends; until then the connection keeps its place
/// among the listener's connections.
#[derive(Clone, Debug)]
pub struct UpgradeGuard(mpsc::Sender<Infallible>);

/// The listener's end of an [`UpgradeGuard`]. Dropping it asks the holder to close the connection.
#[derive(Debug)]
pub struct UpgradeWatch(mpsc::Receiver<Infallible>);

// === impl UpgradeGuard ===

impl UpgradeGuard {
    pub fn new() -> (Self, UpgradeWatch) {
        let (sender, receiver) = mpsc::channel(1);
        (Self(sender), UpgradeWatch(receiver))
    }

    /// Resolves when the connection must be closed. Cancel safe.
    pub async fn closed(&self) {
        self.0.closed().await;
    }
}

// === impl UpgradeWatch ===

impl UpgradeWatch {
    /// Resolves when every clone of the [`UpgradeGuard`] is dropped, which is at once if no task
    /// took one. Cancel safe.
    pub async fn released(&mut self) {
        // The channel never carries a value, so this returns only when all senders are gone.
        self.0.recv().await;
    }
}
