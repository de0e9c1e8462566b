//! Keeps the stored key rules in memory, for requests.
//!
//! A request checks them while it has the claim of its key, and keeps that until its intent is durable.
//! So a request under later rules waits for the claim, and then finds the key.

use std::sync::Arc;

use oncegate_ledger::{CurrentRules, Following, KeyRules, stored_rules::StoredRules};
use parking_lot::{Mutex, RwLock};

use super::{
    key_rules::{RulesError, agree, overrule},
    store::{Mark, Store, StoreError},
    time::LedgerTime,
};

#[derive(Debug)]
pub(super) struct CurrentGeneration {
    rules: RwLock<Arc<StoredRules>>,
    /// Held from the read of the rules until their replacement is durable and published.
    writing: Mutex<Following>,
}

// === impl CurrentGeneration ===

impl CurrentGeneration {
    pub(super) fn new(text: Vec<u8>, current: &CurrentRules, time: &LedgerTime) -> Self {
        let (own, mut following) = (current.get(), Following::new(current));
        if let Some(own) = &own {
            own.follow(&text, time.time_for_expiry());
            following.report(&**own);
        }
        let rules = RwLock::new(Arc::new(StoredRules::new(text, own)));
        Self { rules, writing: Mutex::new(following) }
    }

    pub(super) fn get(&self) -> Arc<StoredRules> {
        Arc::clone(&self.rules.read())
    }

    pub(super) fn is(&self, rules: &Arc<StoredRules>) -> bool {
        Arc::ptr_eq(&self.rules.read(), rules)
    }

    /// Stores the rules of a reload. Blocks.
    pub(super) fn change(
        &self,
        store: &dyn Store,
        own: Arc<dyn KeyRules>,
        time: &LedgerTime,
        mark: Mark,
    ) -> Result<(), RulesError> {
        let mut following = self.writing.lock();
        let text = agree(store, &*own, time, mark)?;
        own.follow(&text, time.time_for_expiry());
        following.report(&*own);
        self.publish(StoredRules::new(text, Some(own)));
        Ok(())
    }

    /// Stores `text`, unless the rules have changed since they were `read`. Blocks.
    pub(super) fn replace(
        &self,
        store: &dyn Store,
        read: &Arc<StoredRules>,
        text: Vec<u8>,
        mark: Mark,
    ) -> Result<(), StoreError> {
        let _writing = self.writing.lock();
        if self.is(read) {
            overrule(store, text.clone(), mark)?;
            self.publish(StoredRules::new(text, read.own.clone()));
        }
        Ok(())
    }

    fn publish(&self, rules: StoredRules) {
        *self.rules.write() = Arc::new(rules);
    }
}
