//! The ledger in ZooKeeper as a [`Backend`].

use std::{any::Any, sync::Arc};

use oncegate_core::{BoxError, domain::KeyId, telemetry::Chain};
use oncegate_ledger::{
    BoxFuture, CurrentRules, Finding, Inventory, KeyRules, Ledger,
    backend::{Backend, IfInUse, Mismatch, OpenError, OpenKey, Opened, RebindError},
    stored_rules::Amendment,
};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use crate::{self as zookeeper, RecordsError, ZooKeeper, session::link};

impl Backend for zookeeper::Settings {
    fn init(&self, importing: bool) -> BoxFuture<'_, Result<Uuid, BoxError>> {
        Box::pin(zookeeper::init(self, importing))
    }

    fn open(&self, _if_in_use: IfInUse) -> BoxFuture<'_, Result<Opened, OpenError>> {
        Box::pin(async {
            let ledger = ZooKeeper::open(self.clone()).await.map_err(|error| {
                if let zookeeper::OpenError::Keys { conflicts } = &*error {
                    return OpenError::Keys { file: None, conflicts: conflicts.clone() };
                }
                BoxError::from(error).into()
            })?;
            Ok(Opened::new(Arc::new(ledger), &self.key_rules))
        })
    }

    fn kind(&self) -> &'static str {
        "zookeeper"
    }

    fn place(&self) -> String {
        format!("ZooKeeper below {}/", self.ensemble.root)
    }

    fn servers(&self) -> &[String] {
        &self.ensemble.servers
    }

    fn rules(&self) -> &CurrentRules {
        &self.key_rules
    }

    fn other_cluster<'a>(
        &'a self,
        running: &'a dyn Ledger,
        servers: &'a [String],
    ) -> BoxFuture<'a, Option<Mismatch>> {
        let compared = async move {
            let Some(own) = running.identity().await else {
                let reason =
                    "`ledger.zookeeper.servers` has changed, and the old ones don't respond";
                return (servers != self.servers()).then(|| Mismatch::Away(reason.to_owned()));
            };
            match zookeeper::identity(self).await {
            Ok(Some(other)) if other == own => None,
            Ok(_) => Some(Mismatch::Other(
                "`ledger.zookeeper` names servers without the keys of this process; after a stop \
                 and a start, their retries would run again, too"
                    .to_owned(),
            )),
            Err(error) => Some(Mismatch::Away(format!("`ledger.zookeeper` can't be used: {}", Chain(&error)))),
        }
        };
        let late =
            || Mismatch::Away("the servers in `ledger.zookeeper` don't respond in time".to_owned());
        Box::pin(async move {
            link::learn_names(self).await;
            let limit = self.timeout + link::lookup_time(&self.ensemble);
            timeout(limit, compared).await.unwrap_or_else(|_elapsed| Some(late()))
        })
    }

    fn examine<'a>(&'a self, stop: &'a CancellationToken) -> BoxFuture<'a, Vec<Finding>> {
        Box::pin(zookeeper::examine(self, stop))
    }

    fn inventory(&self) -> BoxFuture<'_, Result<Inventory, RebindError>> {
        Box::pin(async { Ok(zookeeper::inventory(self).await?) })
    }

    fn open_keys(&self) -> BoxFuture<'_, Result<Vec<OpenKey>, BoxError>> {
        Box::pin(zookeeper::open_keys::list(self))
    }

    fn rebind<'a>(&'a self, rules: &'a dyn KeyRules) -> BoxFuture<'a, Result<(), RebindError>> {
        Box::pin(async { Ok(zookeeper::rebind(self, rules).await?) })
    }

    fn amend_rules<'a>(&'a self, amend: Amendment<'a>) -> BoxFuture<'a, Result<(), RebindError>> {
        Box::pin(async move { Ok(zookeeper::amend_rules(self, amend).await?) })
    }

    fn is_known_empty(&self) -> BoxFuture<'_, bool> {
        Box::pin(async { crate::key_rules::is_empty(self).await.unwrap_or(false) })
    }

    fn has_record_store(&self) -> bool {
        self.records.is_some()
    }

    fn locate(&self, key: &KeyId) -> Option<String> {
        Some(zookeeper::znode_of(&self.ensemble.root, key))
    }

    fn accept_loss<'a>(&'a self, reason: &'a str) -> BoxFuture<'a, Result<String, BoxError>> {
        Box::pin(async { Ok(zookeeper::accept_ledger_loss(self, reason).await?) })
    }
}

impl From<zookeeper::RebindError> for RebindError {
    fn from(error: zookeeper::RebindError) -> Self {
        BoxError::from(error).into()
    }
}

/// Continues without the responses that the record store has lost.
pub async fn accept_record_loss(backend: &dyn Backend, reason: &str) -> Result<(), RecordsError> {
    zookeeper::accept_loss(settings_of(backend)?, reason).await
}

/// Lets gateways without the record store start again.
pub async fn leave_records(backend: &dyn Backend) -> Result<(), RecordsError> {
    zookeeper::leave_store(settings_of(backend)?).await
}

/// No other kind of ledger has a record store.
fn settings_of(backend: &dyn Backend) -> Result<&zookeeper::Settings, RecordsError> {
    (backend as &dyn Any).downcast_ref().ok_or(RecordsError::NoStore)
}
