//! What `oncegate doctor` finds.

use oncegate_ledger::{
    Finding, Severity,
    postgres::servers::{Pooler, hosts, replicated, until},
};

use super::database::Database;
use crate::store::Driver;

const MANY_TRANSACTIONS: &str =
    "DO $$ BEGIN FOR i IN 1..10000 LOOP PERFORM txid_current(); COMMIT; END LOOP; END $$";

fn has(findings: &[Finding], severity: Severity, text: &str) -> bool {
    findings.iter().any(|it| it.severity == severity && it.detail.contains(text))
}

#[tokio::test]
#[ignore = "needs PostgreSQL: run tests/run.sh"]
async fn each_server_is_listed_and_an_asynchronous_standby_is_a_warning() {
    let database = Database::empty().await;
    replicated().await;
    until("the standby streams", async || {
        has(&database.examine().await, Severity::Warn, "standbys are asynchronous")
    })
    .await;
    let findings = database.examine().await;
    assert!(has(&findings, Severity::Ok, "(primary)"), "{findings:?}");
    assert!(has(&findings, Severity::Ok, "(standby)"), "{findings:?}");
    assert!(!has(&findings, Severity::Fail, ""), "{findings:?}");

    let findings = database.at(&[&hosts()[1]]).examine().await;
    assert!(has(&findings, Severity::Fail, "no server takes writes"), "{findings:?}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL: run tests/run.sh"]
async fn two_addresses_of_one_server_are_one_primary() {
    let database = Database::prepared().await;
    let pooler = Pooler::start(3);
    let findings = database.at(&[&hosts()[0], &pooler.address]).examine().await;
    assert_eq!(findings.iter().filter(|it| it.detail.contains("(primary)")).count(), 2);
    assert!(!has(&findings, Severity::Fail, ""), "{findings:?}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL: run tests/run.sh"]
async fn missing_rights_and_another_isolation_level_are_failures() {
    let database = Database::prepared().await;
    database.sql(&format!(
        "REVOKE USAGE ON SCHEMA oncegate_ledger FROM oncegate; \
         REVOKE DELETE ON oncegate_ledger.entry FROM oncegate; \
         REVOKE ALL ON oncegate_ledger.revision FROM oncegate; \
         REVOKE ALL ON FUNCTION oncegate_ledger.apply FROM oncegate, public; \
         ALTER DATABASE {} SET default_transaction_isolation = serializable",
        database.name()
    ));
    let findings = database.at(&[&hosts()[0]]).examine().await;
    let rights = "USAGE on oncegate_ledger, DELETE on entry, USAGE on revision, EXECUTE on apply;";
    assert!(has(&findings, Severity::Fail, rights), "{findings:?}");
    assert!(has(&findings, Severity::Fail, "transactions are serializable"), "{findings:?}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL: run tests/run.sh"]
async fn an_old_snapshot_is_a_warning_that_names_its_process() {
    let database = Database::alone().await;
    let (dump, _task) = database.administrator().await;
    dump.batch_execute("BEGIN ISOLATION LEVEL REPEATABLE READ").await.unwrap();
    let pid: i32 = dump.query_typed_one("SELECT pg_backend_pid()", &[]).await.unwrap().get(0);
    let warning = format!("process {pid} holds a snapshot");
    assert!(!has(&database.examine().await, Severity::Warn, &warning));
    database.sql(MANY_TRANSACTIONS);
    let findings = database.examine().await;
    assert!(has(&findings, Severity::Warn, &warning), "{findings:?}");
    assert!(has(&findings, Severity::Warn, "a database of its own"), "{findings:?}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL: run tests/run.sh"]
async fn a_forgotten_write_in_another_database_is_named_and_its_victims_are_not() {
    let (database, other) = (Database::alone().await, Database::empty().await);
    let (reader, _reading) = database.administrator().await;
    let (writer, _writing) = other.administrator().await;
    writer.batch_execute("BEGIN; CREATE TABLE forgotten ()").await.unwrap();
    let pid: i32 = writer.query_typed_one("SELECT pg_backend_pid()", &[]).await.unwrap().get(0);
    database.sql(MANY_TRANSACTIONS);
    // Each new snapshot is as old as that write.
    reader.batch_execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1").await.unwrap();
    let findings = database.examine().await;
    assert!(has(&findings, Severity::Warn, &format!("process {pid} holds")), "{findings:?}");
    assert!(has(&findings, Severity::Warn, "a server of its own"), "{findings:?}");

    // A mere snapshot in another database holds nothing back.
    reader.batch_execute("COMMIT").await.unwrap();
    let (dump, _dumping) = other.administrator().await;
    dump.batch_execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1").await.unwrap();
    writer.batch_execute("COMMIT").await.unwrap();
    let findings = database.examine().await;
    assert!(!has(&findings, Severity::Warn, "holds a snapshot"), "{findings:?}");
}
