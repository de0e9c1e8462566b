//! Helps to test the drivers whose primaries have standbys.

use std::{sync::Arc, time::Duration};

use oncegate_core::domain::Clock;
use oncegate_ledger::{Severity, suite::must_end};
use uuid::Uuid;

use super::Client;
use crate::{
    init,
    primaries::survey::{Survey, steer},
    store::{Driver, Mark, Standby, StoreError, connection::Connection},
};

/// Has written a row, and asks about it.
pub(crate) struct Writer {
    pub(crate) client: Client,
    mark: Mark,
}

/// Returns a name with the addresses of all these servers.
pub(crate) fn one_name(hosts: &[String]) -> Vec<String> {
    let ports: Vec<_> = hosts.iter().map(|host| host.rsplit_once(':').unwrap().1).collect();
    vec![format!("several.test:{}", ports.join("+"))]
}

/// `driver` has [`one_name`], and the old primary has its first address.
pub(crate) async fn the_promoted_one_is_chosen(driver: Arc<dyn Driver>, promote: impl FnOnce()) {
    let settings = crate::tests::settings(Arc::clone(&driver), Clock::system());
    init(&settings, false).await.unwrap();
    let old = driver.connect().status().await.unwrap().server;
    promote();

    let survey = Survey::first(&settings).await;
    assert!(survey.ensure_single().is_err());
    let mut connection = Connection::new(&*driver, Duration::from_mins(1));
    steer(&settings, &mut connection).await.unwrap();
    assert_ne!(connection.status().await.unwrap().server, old);
    let findings = driver.examine().await;
    let is_found = findings
        .iter()
        .any(|it| it.severity == Severity::Fail && it.detail.contains("take writes"));
    assert!(is_found, "{findings:#?}");
}

// === impl Writer ===

impl Writer {
    pub(crate) async fn new(driver: &dyn Driver) -> Self {
        let mut client = Client::new(driver).await;
        client.insert(Uuid::new_v4(), 0, "value").await;
        Self { mark: Mark { server: client.server.clone(), position: None }, client }
    }

    pub(crate) async fn standby(&mut self) -> Result<Standby, StoreError> {
        self.client.store.standby(&mut self.mark).await
    }

    pub(crate) async fn assert_behind(&mut self, words: &str) {
        let found = self.standby().await;
        assert!(matches!(&found, Ok(Standby::Behind(why)) if why.contains(words)), "{found:?}");
    }

    pub(crate) async fn until_received(&mut self) {
        must_end(async {
            while self.standby().await != Ok(Standby::Received) {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        })
        .await;
    }
}
