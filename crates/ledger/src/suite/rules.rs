//! Finds out by which times a ledger remembers and forgets removed routes.

use std::sync::{Arc, Mutex};

use oncegate_core::domain::Timestamp;

use crate::{Conflict, KeyRules, Ledger};

/// Agrees with all rules, and keeps the times of the last replacement.
#[derive(Debug, Default)]
struct Recorder(Mutex<Option<(Timestamp, Timestamp)>>);

/// Returns `past` and `now`, as `ledger` passes them to [`KeyRules::replace`].
pub async fn times_of_rules(ledger: &dyn Ledger) -> (Timestamp, Timestamp) {
    let recorder = Arc::new(Recorder::default());
    // The first rules of a ledger replace nothing.
    for _ in 0..2 {
        ledger.change_rules(Arc::clone(&recorder) as _).await.unwrap();
    }
    recorder.0.lock().unwrap().expect("the rules were replaced")
}

// === impl Recorder ===

impl KeyRules for Recorder {
    fn text(&self) -> Vec<u8> {
        b"rules".to_vec()
    }

    fn replace(
        &self,
        _stored: &[u8],
        past: Timestamp,
        now: Timestamp,
    ) -> Result<Vec<u8>, Vec<Conflict>> {
        *self.0.lock().unwrap() = Some((past, now));
        Ok(self.text())
    }
}
