//! Gives an attempt the UUID that replaces its key, and notes if the upstream declines it.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use oncegate_core::domain::Intent;
use uuid::Uuid;

/// Shared by a [`Hold`](super::Hold) and the code that calls the upstream.
#[derive(Debug)]
pub struct Replacement {
    pub uuid: Uuid,
    covers_all_attempts: bool,
    is_declined: AtomicBool,
}

// === impl Replacement ===

impl Replacement {
    pub(super) fn of(intent: &Intent) -> Option<Arc<Self>> {
        let key = intent.annex.as_ref()?.replaced?;
        let covers_all_attempts = key.attempts == intent.attempt;
        Some(Arc::new(Self { uuid: key.uuid, covers_all_attempts, is_declined: false.into() }))
    }

    /// Whether each attempt of the key was sent under this UUID.
    pub fn covers_all_attempts(&self) -> bool {
        self.covers_all_attempts
    }

    /// Notes that nothing was paid under the UUID. Returns whether a release now frees the key.
    pub fn decline(&self) -> bool {
        self.is_declined.store(self.covers_all_attempts, Ordering::SeqCst);
        self.covers_all_attempts
    }

    pub(super) fn is_declined(&self) -> bool {
        self.is_declined.load(Ordering::SeqCst)
    }
}
