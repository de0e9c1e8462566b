//! Passes questions and decisions on to the ledger, or fails while there is none.

use std::{sync::Arc, time::Duration};

use oncegate_core::domain::{FencingToken, Fingerprint, KeyId, Probed, Record, StoredResponse};
use oncegate_ledger::{
    Amendment, BoxFuture, Counts, Day, DecideError, Entry, EraseError, LedgerError, LedgerStatus,
    ListError, Operator, Page, Query, Watch, WatchedRequest,
};

use super::Awaited;
use crate::operator::status;

impl Operator for Awaited {
    fn list(&self, query: Query) -> BoxFuture<'_, Result<Page, ListError>> {
        self.ask(|ledger| ledger.list(query))
    }

    fn show(&self, key: KeyId) -> BoxFuture<'_, Result<Option<Entry>, LedgerError>> {
        self.ask(|ledger| ledger.show(key))
    }

    fn between(&self, first: KeyId, last: KeyId) -> BoxFuture<'_, Result<Vec<KeyId>, LedgerError>> {
        self.ask(|ledger| ledger.between(first, last))
    }

    fn resolve(
        &self,
        key: KeyId,
        attempt: FencingToken,
        answer: StoredResponse,
    ) -> BoxFuture<'_, Result<Arc<Record>, DecideError>> {
        self.ask(|ledger| ledger.resolve(key, attempt, answer))
    }

    fn release(&self, key: KeyId, attempt: FencingToken) -> BoxFuture<'_, Result<(), DecideError>> {
        self.ask(|ledger| ledger.release(key, attempt))
    }

    fn force(
        &self,
        key: KeyId,
        attempt: Option<FencingToken>,
        longest_call: Duration,
    ) -> BoxFuture<'_, Result<(), DecideError>> {
        self.ask(|ledger| ledger.force(key, attempt, longest_call))
    }

    fn erase(&self, key: KeyId) -> BoxFuture<'_, Result<Entry, EraseError>> {
        self.ask(|ledger| ledger.erase(key))
    }

    fn amend(
        &self,
        key: KeyId,
        attempt: FencingToken,
        amendment: Amendment,
    ) -> BoxFuture<'_, Result<(), EraseError>> {
        self.ask(|ledger| ledger.amend(key, attempt, amendment))
    }

    fn note(
        &self,
        key: KeyId,
        attempt: FencingToken,
        probed: Probed,
    ) -> BoxFuture<'_, Result<(), DecideError>> {
        self.ask(|ledger| ledger.note(key, attempt, probed))
    }

    fn unsettled(&self) -> BoxFuture<'_, Result<Vec<KeyId>, LedgerError>> {
        self.ask(Operator::unsettled)
    }

    fn count_unknown(&self) -> BoxFuture<'_, Result<u64, LedgerError>> {
        self.ask(Operator::count_unknown)
    }

    fn watched(&self, days: u32) -> BoxFuture<'_, Result<Vec<Counts>, LedgerError>> {
        self.ask(|ledger| ledger.watched(days))
    }

    fn describe(&self) -> BoxFuture<'_, LedgerStatus> {
        match self.get() {
            Ok(ledger) => ledger.describe(),
            Err(error) => {
                let status = status(&self.settings.durability, Some(error.to_string()));
                Box::pin(std::future::ready(status))
            }
        }
    }
}

impl Watch for Awaited {
    fn remember(
        &self,
        request: WatchedRequest,
    ) -> BoxFuture<'_, Result<Option<Fingerprint>, LedgerError>> {
        self.ask(|ledger| ledger.remember(request))
    }

    fn store_counts(
        &self,
        day: Day,
        gateway: &str,
        counts: &Counts,
    ) -> BoxFuture<'_, Result<(), LedgerError>> {
        match self.get() {
            Ok(ledger) => ledger.store_counts(day, gateway, counts),
            Err(error) => Box::pin(std::future::ready(Err(error))),
        }
    }
}
