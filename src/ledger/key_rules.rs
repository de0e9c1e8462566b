//! Keeps gateways apart that would give the same request different keys, and so run it twice.
//!
//! A ledger contains the rules of the gateways that use it. One with conflicting rules can't use it.

use std::{
    fmt,
    sync::{Arc, Mutex, PoisonError},
};

use super::lifecycle::expiry::UnknownRetention;
use crate::domain::{Intent, Timestamp};

/// The rules by which this gateway gives requests their keys.
pub trait KeyRules: fmt::Debug + Send + Sync {
    /// Returns the rules as stored in a ledger without keys.
    fn text(&self) -> Vec<u8>;

    /// Returns the text that replaces `stored`. It keeps old rules while keys made by them can exist.
    ///
    /// `past` has certainly passed, although a clock can be wrong.
    ///
    /// # Errors
    ///
    /// Returns the reasons why this gateway can't take over, a sentence each.
    fn replace(
        &self,
        stored: &[u8],
        past: Timestamp,
        now: Timestamp,
    ) -> Result<Vec<u8>, Vec<String>>;
}

/// The rules in effect, which a reload can change. `None` agrees with everybody.
#[derive(Clone, Debug, Default)]
pub struct CurrentRules {
    keys: Arc<Mutex<Option<Arc<dyn KeyRules>>>>,
    retention: Arc<Mutex<UnknownRetention>>,
}

// === impl CurrentRules ===

impl CurrentRules {
    pub fn new(rules: Arc<dyn KeyRules>) -> Self {
        Self { keys: Arc::new(Mutex::new(Some(rules))), retention: Arc::default() }
    }

    /// Applies to stored keys at once, in every ledger that has a clone of these rules.
    pub(crate) fn set_retention(&self, retention: UnknownRetention) {
        *self.retention.lock().unwrap_or_else(PoisonError::into_inner) = retention;
    }

    /// Raises the retention of a stored intent to the one in effect.
    pub(super) fn extend_retention(&self, intent: &mut Intent) {
        self.retention.lock().unwrap_or_else(PoisonError::into_inner).extend(intent);
    }

    pub(super) fn get(&self) -> Option<Arc<dyn KeyRules>> {
        self.keys.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(super) fn set(&self, rules: Arc<dyn KeyRules>) {
        *self.keys.lock().unwrap_or_else(PoisonError::into_inner) = Some(rules);
    }
}
