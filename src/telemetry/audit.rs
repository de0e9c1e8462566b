//! The audit log: one event for each decision of an operator about a key, refused ones included.

use super::{Action, Decision, Happened, KeyEvent};
use crate::domain::FencingToken;

/// Events with this target are logged at every level.
pub(super) const TARGET: &str = "audit";

// === impl Decision ===

impl Decision {
    /// Writes the event at level info. `result` is `done` or the code of the error. If it is `done`, the
    /// decision becomes an event of the key.
    pub fn log(self, result: &'static str) {
        tracing::info!(
            target: TARGET,
            action = self.action.label(),
            key_id = %self.key,
            fencing_token = self.attempt.map(FencingToken::get),
            result,
            actor = self.actor.as_deref(),
            peer = self.peer.map(tracing::field::display),
            reason = &*self.reason,
            status = self.status,
            "operator acted"
        );
        if result == "done" {
            let (key, token) = (self.key, self.attempt);
            let event = KeyEvent::now(Happened::Decided(Box::new(self)));
            KeyEvent { token, ..event }.remember(&key);
        }
    }
}

// === impl Action ===

impl Action {
    const fn label(self) -> &'static str {
        match self {
            Self::Resolve => "resolve",
            Self::Release => "release",
            Self::Force => "force",
            Self::Ask => "ask",
        }
    }
}
