//! The driver with a real primary and its standby.

mod database;
mod doctor;
mod faults;
mod setup;
mod standby;

use std::sync::Arc;

use oncegate_ledger::postgres::servers::Pooler;

use self::database::Database;
use super::statements::scan_statement;
use crate::{
    drivers::suite::{bytes, connections, contract},
    store::{Driver, Range, Scan},
};

/// Returns a new database with the schema. Its role is no superuser.
pub(crate) async fn fresh() -> Arc<dyn Driver> {
    Arc::new(Database::prepared().await)
}

contract!(fresh);
crate::tests::ledger_contract!(fresh);

/// Inserts a row for each of these numbers.
fn fill(numbers: &str) -> String {
    format!(
        "INSERT INTO oncegate_ledger.entry SELECT sha256(int8send(n)), 1, n, 'value' \
         FROM generate_series({numbers}) n;"
    )
}

#[tokio::test]
#[ignore = "needs PostgreSQL: run tests/run.sh"]
async fn six_connections_never_own_a_key_together_through_a_pooler() {
    let database = Database::empty().await;
    let pooler = Pooler::start(2);
    let driver = database.at(&[&pooler.address]);
    driver.prepare().await.unwrap();
    connections::six_connections_never_own_a_key_together(&driver).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL: run tests/run.sh"]
async fn a_scan_follows_an_index_even_if_the_statistics_expect_few_rows() {
    let database = Database::prepared().await;
    database.sql(&format!("{} ANALYZE; {}", fill("1, 1000"), fill("1001, 20000")));
    let (from, to) = ((990, bytes("")), (30_000, bytes("")));
    let ranks = |descending| Range::Ranks { from: from.clone(), to: to.clone(), descending };
    for range in [Range::Names { from: bytes("a"), to: bytes("b") }, ranks(false), ranks(true)] {
        let statement = scan_statement(&Scan { range, limit: 128, with_values: true });
        let plan = database.sql(&format!(
            "PREPARE scan (int8, bytea, int8, bytea, int8) AS {statement}; \
             EXPLAIN EXECUTE scan (990, 'a', 30000, 'b', 128)"
        ));
        assert!(plan.contains("Index Scan") && !plan.contains("Sort"), "{plan}");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL: run tests/run.sh"]
async fn a_batch_reads_a_few_pages_even_if_it_was_planned_on_an_empty_table() {
    let database = Database::prepared().await;
    let batch = |name: &str| {
        format!(
            "SELECT FROM oncegate_ledger.apply(oncegate_ledger.server_id(), '{{head}}', '{{NULL}}', \
             '{{session,{name},gone}}', '{{NULL,0,NULL}}', '{{0,1,1}}', '{{value,value,NULL}}')"
        )
    };
    let plan = database.sql(&format!(
        "ALTER TABLE oncegate_ledger.entry SET (autovacuum_enabled = off); ANALYZE; {}; {}; {} \
         EXPLAIN (ANALYZE, BUFFERS) {}",
        batch("first"),
        batch("second"),
        fill("1, 20000"),
        batch("third"),
    ));
    let (_, pages) = plan.split_once("shared hit=").expect(&plan);
    let pages = pages.lines().next().unwrap().split([' ', '=']);
    assert!(pages.filter_map(|count| count.parse::<u32>().ok()).sum::<u32>() < 100, "{plan}");
}
