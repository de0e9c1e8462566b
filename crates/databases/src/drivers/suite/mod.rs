//! The contract of [`Driver`] and [`Store`] as tests that every driver must pass.
//!
//! A driver needs the line `contract!(fresh)`. Its `async fn fresh() -> Arc<dyn Driver>` returns a new,
//! empty and prepared place.

pub(crate) mod batches;
pub(crate) mod connections;
#[cfg(any(feature = "postgres", feature = "redis"))]
pub(crate) mod replicas;
pub(crate) mod scans;

use bytes::Bytes;

use crate::store::{Applied, Batch, Change, ChangeResult, Driver, Expect, Row, Store, StoreError};

/// The tests of the contract.
macro_rules! contract {
    ($fresh:path) => {
        $crate::drivers::suite::contract!($fresh, [#[ignore = "needs a store: run tests/run.sh"]]);
    };
    ($fresh:path, $attributes:tt) => {
        $crate::drivers::suite::contract!($fresh, $attributes, batches: [
            a_row_is_inserted_only_if_it_is_absent,
            a_row_is_replaced_or_deleted_only_at_its_version,
            a_change_that_expects_anything_always_succeeds,
            a_change_that_expects_nothing_only_reads,
            each_change_succeeds_or_fails_on_its_own,
            versions_grow_after_a_delete,
            a_batch_for_another_server_changes_nothing,
            a_guard_that_differs_changes_nothing,
            a_batch_that_changes_its_guard_applies_once,
            names_and_values_are_bytes,
            the_largest_values_are_stored_and_guarded,
            a_full_batch_is_stored_and_read,
        ]);
        $crate::drivers::suite::contract!($fresh, $attributes, scans: [
            names_are_scanned_in_the_order_of_their_bytes,
            ranks_are_scanned_in_both_directions,
            a_range_includes_its_start_and_excludes_its_end,
            pages_have_each_row_once,
            scans_follow_new_ranks_and_deletes,
        ]);
        $crate::drivers::suite::contract!($fresh, $attributes, connections: [
            all_connections_see_one_server_and_its_rows,
            preparing_again_keeps_the_rows,
            a_cancelled_call_does_not_answer_the_next,
            six_connections_never_own_a_key_together,
            six_connections_never_pass_one_guard_together,
        ]);
    };
    ($fresh:path, $attributes:tt, $module:ident: [$($case:ident,)+]) => {
        $($crate::drivers::suite::contract!($fresh, $attributes, $module::$case);)+
    };
    ($fresh:path, [$($attributes:tt)*], $module:ident::$case:ident) => {
        #[tokio::test]
        $($attributes)*
        async fn $case() {
            let driver = $fresh().await;
            let case = $crate::drivers::suite::$module::$case(&*driver);
            oncegate_ledger::suite::must_end(case).await;
        }
    };
}
pub(crate) use contract;

/// A connection that knows the id of its server.
pub(crate) struct Client {
    pub(crate) store: Box<dyn Store>,
    pub(crate) server: String,
}

pub(crate) fn bytes(text: impl AsRef<[u8]>) -> Bytes {
    Bytes::copy_from_slice(text.as_ref())
}

pub(crate) fn put(
    name: impl AsRef<[u8]>,
    expect: Expect,
    rank: i64,
    value: impl AsRef<[u8]>,
) -> Change {
    Change { name: bytes(name), expect, put: Some((rank, bytes(value))) }
}

pub(crate) fn delete(name: impl AsRef<[u8]>, expect: Expect) -> Change {
    Change { name: bytes(name), expect, put: None }
}

/// Bytes that no compression shortens.
pub(crate) fn noise(length: usize) -> Bytes {
    std::iter::repeat_with(uuid::Uuid::new_v4)
        .flat_map(uuid::Uuid::into_bytes)
        .take(length)
        .collect()
}

// === impl Client ===

impl Client {
    pub(crate) async fn new(driver: &dyn Driver) -> Self {
        let mut store = driver.connect();
        Self { server: store.status().await.unwrap().server, store }
    }

    pub(crate) fn batch(&self, changes: Vec<Change>) -> Batch {
        Batch { server: self.server.clone(), changes, ..Batch::default() }
    }

    /// Applies a batch without guards.
    pub(crate) async fn try_apply(
        &mut self,
        changes: Vec<Change>,
    ) -> Result<Vec<ChangeResult>, StoreError> {
        let has_new_keys = changes.iter().any(|change| change.expect == Expect::Absent);
        let batch = Batch { has_new_keys, ..self.batch(changes) };
        let applied = self.store.apply(&batch).await?;
        let Applied::Yes(outcomes) = applied else { panic!("{applied:?}") };
        assert_eq!(outcomes.len(), batch.changes.len());
        Ok(outcomes)
    }

    pub(crate) async fn change(&mut self, change: Change) -> ChangeResult {
        self.try_apply(vec![change]).await.unwrap().remove(0)
    }

    /// Applies a change that must succeed, and returns the row that it has put.
    pub(crate) async fn write(&mut self, change: Change) -> Option<Row> {
        let put = change.put.clone();
        let outcome = self.change(change).await;
        let ChangeResult::Done(version) = outcome else { panic!("{outcome:?}") };
        put.map(|(rank, value)| Row { version, rank, value })
    }

    pub(crate) async fn insert(
        &mut self,
        name: impl AsRef<[u8]>,
        rank: i64,
        value: impl AsRef<[u8]>,
    ) -> Row {
        self.write(put(name, Expect::Absent, rank, value)).await.unwrap()
    }

    pub(crate) async fn row(&mut self, name: impl AsRef<[u8]>) -> Option<Row> {
        self.store.read(&[bytes(name)]).await.unwrap().remove(0)
    }
}
