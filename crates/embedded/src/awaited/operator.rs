//! Passes questions and decisions on to the ledger, or fails while there is none.

use std::{sync::Arc, time::Duration};

use oncegate_core::domain::{FencingToken, KeyId, Probed, Record, StoredResponse};
use oncegate_ledger::{
    BoxFuture, Counts, Day, DecideError, Earlier, LedgerError, LedgerStatus, Operator, Watch,
    WatchedRequest,
};

use super::Awaited;
use crate::operator::status;

impl Operator for Awaited {
    oncegate_ledger::forward_operator!();

    fn resolve(
        &self,
        key: KeyId,
        attempt: FencingToken,
        answer: StoredResponse,
    ) -> BoxFuture<'_, Result<Arc<Record>, DecideError>> {
        self.ask(|ledger| ledger.resolve(key, attempt, answer))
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
        response: Option<String>,
    ) -> BoxFuture<'_, Result<Option<Earlier>, LedgerError>> {
        self.ask(|ledger| ledger.remember(request, response))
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
