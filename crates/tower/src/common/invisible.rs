//! Keeps new settings with invisible characters from starting, but none that may have served before.

use std::sync::OnceLock;

use oncegate_core::{BoxError, settings::Invisible};
use oncegate_ledger::{KeyRules, backend::OpenError};
use serde_json::Value;
use tokio::time::timeout;

use super::plan::Plan;

// === impl Plan ===

impl Plan<'_> {
    /// Fails if the ledger shows that one of `found` is new: no gateway has used the ledger, or its key
    /// rules lack the text. A ledger that is away or in use shows nothing. Only reads, so it is cancel safe.
    pub async fn refuse_new(&self, found: &[Invisible]) -> Result<(), OpenError> {
        if found.is_empty() {
            return Ok(());
        }
        let (backend, stored) = (self.backend(), OnceLock::new());
        let read = |rules: &[u8]| {
            stored.get_or_init(|| rules.to_vec());
            None
        };
        if !matches!(timeout(self.ledger.timeout, backend.amend_rules(&read)).await, Ok(Ok(()))) {
            return Ok(());
        }
        let own = self.agreement();
        let is_new = |it: &&Invisible| match stored.get() {
            // During a switch, the ledger can lack either of the two scopes.
            Some(_) if own.has_previous() => false,
            Some(stored) => mention(&own.text(), &it.text) && !mention(stored, &it.text),
            None => backend.is_durable() || mention(&own.text(), &it.text),
        };
        match found.iter().find(is_new) {
            Some(Invisible { error, .. }) => {
                Err(BoxError::from(format!("{}: {}", error.field(), error.text())).into())
            }
            None => Ok(()),
        }
    }
}

/// Whether a string in `rules` ends with `text`. The parts of a joined key are escaped twice there.
fn mention(rules: &[u8], text: &str) -> bool {
    let quoted = Value::from(text).to_string().replace('\\', "");
    String::from_utf8_lossy(rules).replace('\\', "").contains(&quoted[1..])
}
