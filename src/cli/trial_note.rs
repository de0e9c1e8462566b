//! Shows someone who is only trying the gateway how to get past changed key rules.

use oncegate_ledger::{
    Inventory,
    backend::{Backend, OpenError},
};

use crate::{app::RunError, config::Setup};

/// A ledger with more keys is taken to be in real use.
const MAX_TRIAL_KEYS: u64 = 50;

/// A ledger that may only have been tried.
pub(super) struct Trial(Box<dyn Backend>);

// === impl Trial ===

impl Trial {
    /// `None` for a shared ledger, and for one that `ledger.id` pins.
    pub(super) fn of(config: &Setup) -> Option<Self> {
        let backend = config.plan().backend();
        (!backend.is_shared() && config.ledger_id.is_none()).then_some(Self(backend))
    }

    /// The note that follows `error`. `None` unless the file has few keys, and no unknown one.
    pub(super) async fn note(&self, error: &RunError) -> Option<String> {
        let RunError::Ledger(OpenError::Keys { file: Some(file), .. }) = error else { return None };
        // Reads stored totals, and no key. Fails if another gateway has the file.
        let Inventory { keys, unknown, .. } = self.0.inventory().await.ok()?;
        let forgotten = match keys {
            _ if unknown > 0 => return None,
            1 => "its 1 key and the stored response".to_owned(),
            2..=MAX_TRIAL_KEYS => format!("its {keys} keys and their stored responses"),
            _ => return None,
        };
        Some(format!(
            "note: if you are only trying oncegate, delete {} to start afresh, and run \
             `oncegate ledger init`. That forgets {forgotten}, so retries of earlier requests run \
             again. Keep the file if it has a real payment.\n",
            file.display()
        ))
    }
}
