//! A ledger in PostgreSQL, Redis or etcd as a [`Backend`].

use std::sync::Arc;

use oncegate_core::BoxError;
use oncegate_ledger::{
    BoxFuture, CurrentRules, Finding, Inventory, KeyRules, Ledger,
    backend::{Backend, IfInUse, Mismatch, OpenError, OpenKey, Opened, RebindError},
    stored_rules::Amendment,
};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use crate::{self as shared, Shared, trouble::Trouble};

impl Backend for shared::Settings {
    fn init(&self, importing: bool) -> BoxFuture<'_, Result<Uuid, BoxError>> {
        Box::pin(async move { Ok(shared::init(self, importing).await?) })
    }

    fn open(&self, _if_in_use: IfInUse) -> BoxFuture<'_, Result<Opened, OpenError>> {
        Box::pin(async {
            let ledger = Shared::open(self.clone()).await.map_err(|error| {
                if let Some(Trouble::Keys(conflicts)) = error.downcast_ref() {
                    return OpenError::Keys { file: None, conflicts: conflicts.clone() };
                }
                error.into()
            })?;
            Ok(Opened::new(Arc::new(ledger), &self.key_rules))
        })
    }

    fn kind(&self) -> &'static str {
        self.driver.kind()
    }

    fn place(&self) -> String {
        format!("{} {}", self.driver.kind(), self.driver.place())
    }

    fn servers(&self) -> &[String] {
        self.driver.servers()
    }

    fn rules(&self) -> &CurrentRules {
        &self.key_rules
    }

    fn other_cluster<'a>(
        &'a self,
        running: &'a dyn Ledger,
        _servers: &'a [String],
    ) -> BoxFuture<'a, Option<Mismatch>> {
        Box::pin(async move {
            // A process that has never had a ledger has no keys to hand over.
            let own = running.identity().await?;
            let section = format!("`ledger.{}`", self.kind());
            oncegate_ledger::names::learn(self.driver.names()).await;
            match timeout(self.timeout, shared::identity(self)).await {
                Ok(Ok(Some(other))) if other.to_string() == own => None,
                Ok(Ok(_)) => Some(Mismatch::Other(format!(
                    "{section} names a place without the keys of this process; after a stop and a \
                     start, their retries would run again, too"
                ))),
                Ok(Err(trouble)) => {
                    Some(Mismatch::Away(format!("{section} can't be used: {trouble}")))
                }
                Err(_elapsed) => {
                    Some(Mismatch::Away(format!("the servers in {section} don't respond in time")))
                }
            }
        })
    }

    fn examine<'a>(&'a self, stop: &'a CancellationToken) -> BoxFuture<'a, Vec<Finding>> {
        Box::pin(shared::examine(self, stop))
    }

    fn inventory(&self) -> BoxFuture<'_, Result<Inventory, RebindError>> {
        Box::pin(async { Ok(shared::inventory(self).await.map_err(BoxError::from)?) })
    }

    fn open_keys(&self) -> BoxFuture<'_, Result<Vec<OpenKey>, BoxError>> {
        Box::pin(crate::operator::admin::open_keys(self))
    }

    fn rebind<'a>(&'a self, rules: &'a dyn KeyRules) -> BoxFuture<'a, Result<(), RebindError>> {
        Box::pin(async { Ok(shared::rebind(self, rules).await.map_err(BoxError::from)?) })
    }

    fn amend_rules<'a>(&'a self, amend: Amendment<'a>) -> BoxFuture<'a, Result<(), RebindError>> {
        Box::pin(async move { Ok(shared::amend_rules(self, amend).await.map_err(BoxError::from)?) })
    }

    fn is_known_empty(&self) -> BoxFuture<'_, bool> {
        Box::pin(async { crate::operator::admin::is_empty(self).await.unwrap_or(false) })
    }

    fn has_record_store(&self) -> bool {
        false
    }

    fn losses(&self) -> BoxFuture<'_, Option<String>> {
        // `accept_loss` repairs a store that can't be read, or says why it can't.
        Box::pin(async { shared::assess(self).await.unwrap_or_else(|_| Some(String::new())) })
    }

    fn accept_loss<'a>(&'a self, reason: &'a str) -> BoxFuture<'a, Result<String, BoxError>> {
        Box::pin(async { Ok(shared::accept_loss(self, reason).await?) })
    }
}
