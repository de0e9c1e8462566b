//! The schema, the rights that it needs, and settings that the driver can't work with.

use oncegate_core::tls::{Files, Side};
use oncegate_ledger::postgres::servers::{hosts, replicated};
use oncegate_testing::certificates::Authority;
use tokio::task::JoinSet;

use super::database::Database;
use crate::{
    drivers::{
        postgres::SCHEMA,
        suite::{Client, batches, put},
    },
    store::{Batch, Driver, Expect, StoreError},
};

fn assert_unusable<T: std::fmt::Debug>(result: &Result<T, StoreError>, remedy: &str) {
    assert!(matches!(result, Err(StoreError::Unusable(it)) if it.contains(remedy)), "{result:?}");
}

/// An empty database in which the gateways' role may create nothing.
async fn of_another_owner() -> Database {
    let database = Database::empty().await;
    database.sql(&format!("ALTER DATABASE {} OWNER TO postgres", database.name()));
    database
}

#[tokio::test]
#[ignore = "needs PostgreSQL: run tests/run.sh"]
async fn calls_report_a_missing_schema_until_several_gateways_create_it_at_once() {
    let database = Database::empty().await;
    let mut store = database.connect();
    assert_eq!(store.status().await.unwrap_err(), StoreError::NoSchema);
    assert_eq!(store.apply(&Batch::default()).await, Err(StoreError::NoSchema));
    assert_eq!(store.read(&[]).await, Err(StoreError::NoSchema));
    let mut gateways = JoinSet::new();
    for _ in 0..6 {
        let driver = database.settings.clone();
        gateways.spawn(async move { driver.prepare().await });
    }
    assert_eq!(gateways.join_all().await, vec![Ok(()); 6]);
    store.status().await.unwrap();
}

#[tokio::test]
#[ignore = "needs PostgreSQL: run tests/run.sh"]
async fn the_printed_schema_is_enough_for_a_role_that_may_create_nothing() {
    let database = of_another_owner().await;
    assert_unusable(&database.prepare().await, "run what `oncegate ledger schema` prints");
    database.sql("ALTER DEFAULT PRIVILEGES REVOKE EXECUTE ON FUNCTIONS FROM public");
    database.sql(SCHEMA);
    database.prepare().await.unwrap();
    batches::each_change_succeeds_or_fails_on_its_own(&database).await;
    assert!(database.connect().status().await.unwrap().lineage.is_some());

    database.sql("REVOKE USAGE ON SCHEMA oncegate_ledger FROM oncegate");
    assert_unusable(&database.connect().status().await, "give the user the rights");
}

#[tokio::test]
#[ignore = "needs PostgreSQL: run tests/run.sh"]
async fn an_empty_schema_of_its_own_is_enough_for_a_role() {
    let database = of_another_owner().await;
    database.sql("CREATE SCHEMA oncegate_ledger AUTHORIZATION oncegate");
    assert_eq!(database.connect().apply(&Batch::default()).await, Err(StoreError::NoSchema));
    database.prepare().await.unwrap();
    batches::versions_grow_after_a_delete(&database).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL: run tests/run.sh"]
async fn a_server_that_refuses_to_show_its_identifier_has_no_lineage() {
    let database = Database::prepared().await;
    database.sql("REVOKE EXECUTE ON FUNCTION pg_control_system FROM public");
    assert_eq!(database.connect().status().await.unwrap().lineage, None);
}

#[tokio::test]
#[ignore = "needs PostgreSQL: run tests/run.sh"]
async fn another_isolation_level_is_refused_until_it_is_corrected() {
    let database = Database::prepared().await;
    let alter = format!("ALTER DATABASE {}", database.name());
    database.sql(&format!("{alter} SET default_transaction_isolation = 'repeatable read'"));
    let mut client = Client::new(&database).await;
    let refused = client.try_apply(vec![put("a", Expect::Absent, 0, "value")]).await;
    assert_unusable(&refused, "ALTER ROLE oncegate SET default_transaction_isolation");
    database.sql(&format!("{alter} RESET ALL"));
    client.insert("a", 0, "value").await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL: run tests/run.sh"]
async fn a_wrong_login_is_explained() {
    let database = Database::prepared().await;
    let mut driver = database.settings.clone();
    driver.login.user = "stranger".to_owned();
    assert_unusable(&driver.connect().status().await, "correct ledger.postgres.user");
    let mut driver = database.at(&[&hosts()[0]]);
    driver.login.database = "missing".to_owned();
    assert_unusable(&driver.prepare().await, "create the database");
}

#[tokio::test]
#[ignore = "needs PostgreSQL: run tests/run.sh"]
async fn a_server_without_a_trusted_certificate_is_not_used() {
    let database = Database::prepared().await;
    let (mut driver, authority) = (database.settings.clone(), Authority::new());
    let (section, ca) = ("ledger.postgres.tls".into(), Some(authority.certificate()));
    driver.login.tls = Some(Files { section, side: Side::Client, ca, identity: None });
    assert_unusable(&driver.connect().status().await, &hosts()[0]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL: run tests/run.sh"]
async fn hosts_are_tried_until_one_takes_writes() {
    let database = Database::prepared().await;
    replicated().await;
    let [primary, standby] = &hosts()[..] else { panic!("the tests need two servers") };
    let status = database.at(&[standby, primary]).connect().status().await.unwrap();
    assert_eq!(status.address, *primary);
    let error = database.at(&[standby]).connect().status().await.unwrap_err();
    assert_eq!(error, StoreError::Unavailable(format!("{standby} takes no writes")));
}
