//! Whether the standby has a write, and what happens after its promotion.

use std::{assert_matches, sync::Arc};

use oncegate_ledger::{
    Severity,
    postgres::servers::{Finally, control, hosts, replicated},
};

use super::database::Database;
use crate::{
    drivers::suite::replicas::{self, Writer},
    store::{Driver, Standby},
};

/// Runs a command of the script when the test ends, also if it fails.
struct Afterwards(&'static [&'static str]);

impl Drop for Afterwards {
    fn drop(&mut self) {
        control(self.0);
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL: run tests/run.sh"]
async fn a_standby_is_asked_itself_unless_the_role_sees_its_position() {
    let database = Database::alone().await;
    let only_primary = database.at(&[&hosts()[0]]);
    replicated().await;
    let resume = Afterwards(&["resume", "2"]);
    control(&["stall", "2"]);
    let (mut listed, mut blind) = (Writer::new(&database).await, Writer::new(&only_primary).await);
    listed.assert_behind("no standby has received").await;
    let found = blind.standby().await;
    assert_matches!(&found, Ok(Standby::Unknown(why)) if why.contains("pg_read_all_stats"));
    let names_grant = async |driver: &dyn Driver| {
        let findings = driver.examine().await;
        findings.iter().any(|it| it.severity == Severity::Warn && it.detail.contains("pg_read_all"))
    };
    assert!(names_grant(&only_primary).await && !names_grant(&database).await);

    let revoke = Finally("1", "REVOKE pg_read_all_stats FROM oncegate");
    database.sql("GRANT pg_read_all_stats TO oncegate");
    blind.assert_behind("no standby has received").await;
    assert!(!names_grant(&only_primary).await);
    drop(resume);
    blind.until_received().await;
    drop(revoke);

    // Later writes don't count.
    let _resume = Afterwards(&["resume", "2"]);
    control(&["stall", "2"]);
    listed.client.insert("later", 0, "value").await;
    assert_eq!(listed.standby().await, Ok(Standby::Received));
}

#[tokio::test]
#[ignore = "needs PostgreSQL: run tests/run.sh"]
async fn one_name_for_both_servers_hides_no_second_primary() {
    let database = Database::alone().await;
    let driver = Arc::new(database.at(&[&replicas::one_name(&hosts())[0]]));
    let _follow = Afterwards(&["follow", "2", "1"]);
    let promote = || {
        control(&["replicated", "2"]);
        control(&["promote", "2"]);
    };
    replicas::the_promoted_one_is_chosen(driver.clone(), promote).await;

    Writer::new(&*driver).await.assert_behind("also takes writes").await;
    assert_eq!(
        Writer::new(&database.at(&[&hosts()[1]])).await.standby().await,
        Ok(Standby::Absent)
    );
}
