//! Lets an operator that wraps another one pass its methods on.

/// Implements the methods of [`Operator`](crate::Operator) that return a future and need no change,
/// by `self.ask`. `KeyId`, `FencingToken`, `Probed` and `Duration` must be in scope.
#[macro_export]
macro_rules! forward_operator {
    () => {
        fn list(
            &self,
            query: $crate::Query,
        ) -> $crate::BoxFuture<'_, Result<$crate::Page, $crate::ListError>> {
            self.ask(|ledger| ledger.list(query))
        }

        fn scan(
            &self,
            query: $crate::Query,
        ) -> $crate::BoxFuture<'_, Result<$crate::Page, $crate::ListError>> {
            self.ask(|ledger| ledger.scan(query))
        }

        fn show(
            &self,
            key: KeyId,
        ) -> $crate::BoxFuture<'_, Result<Option<$crate::Entry>, $crate::LedgerError>> {
            self.ask(|ledger| ledger.show(key))
        }

        fn between(
            &self,
            first: KeyId,
            last: KeyId,
        ) -> $crate::BoxFuture<'_, Result<Vec<KeyId>, $crate::LedgerError>> {
            self.ask(|ledger| ledger.between(first, last))
        }

        fn release(
            &self,
            key: KeyId,
            attempt: FencingToken,
        ) -> $crate::BoxFuture<'_, Result<(), $crate::DecideError>> {
            self.ask(|ledger| ledger.release(key, attempt))
        }

        fn force(
            &self,
            key: KeyId,
            attempt: Option<FencingToken>,
            longest_call: Duration,
        ) -> $crate::BoxFuture<'_, Result<(), $crate::DecideError>> {
            self.ask(|ledger| ledger.force(key, attempt, longest_call))
        }

        fn erase(
            &self,
            key: KeyId,
        ) -> $crate::BoxFuture<'_, Result<$crate::Entry, $crate::EraseError>> {
            self.ask(|ledger| ledger.erase(key))
        }

        fn amend(
            &self,
            key: KeyId,
            attempt: FencingToken,
            amendment: $crate::Amendment,
        ) -> $crate::BoxFuture<'_, Result<(), $crate::EraseError>> {
            self.ask(|ledger| ledger.amend(key, attempt, amendment))
        }

        fn note(
            &self,
            key: KeyId,
            attempt: FencingToken,
            probed: Probed,
        ) -> $crate::BoxFuture<'_, Result<(), $crate::DecideError>> {
            self.ask(|ledger| ledger.note(key, attempt, probed))
        }

        fn unsettled(&self) -> $crate::BoxFuture<'_, Result<Vec<KeyId>, $crate::LedgerError>> {
            self.ask($crate::Operator::unsettled)
        }

        fn is_on_duty(&self) -> $crate::BoxFuture<'_, Result<bool, $crate::LedgerError>> {
            self.ask($crate::Operator::is_on_duty)
        }

        fn unknown_ids(
            &self,
        ) -> $crate::BoxFuture<'_, Result<$crate::UnknownIds, $crate::LedgerError>> {
            self.ask($crate::Operator::unknown_ids)
        }

        fn watched(
            &self,
            days: u32,
        ) -> $crate::BoxFuture<'_, Result<Vec<$crate::Counts>, $crate::LedgerError>> {
            self.ask(|ledger| ledger.watched(days))
        }
    };
}
