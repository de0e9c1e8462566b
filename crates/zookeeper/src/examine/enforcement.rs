//! Checks that the servers obey access lists. With `skipACL=yes`, they store and show them, but let anyone in.

use std::sync::Arc;

use oncegate_core::{domain::random_id, telemetry::ensemble::OperationMetrics};
use oncegate_ledger::Finding;
use tokio::time::timeout;
use zookeeper_client::{Acl, AuthId, CreateMode, Error, Permission};

use super::{Client, Examination, Session};
use crate::{
    session::{connect::connect, request_error::ServerError},
    settings::Settings,
};

// === impl Examination ===

impl Examination<'_> {
    /// Judges a root whose `acl` names only `owners`. Each server has its own `skipACL`, so each is tried.
    pub(super) async fn enforcement(&self, acl: &[Acl], owners: &str) -> Finding {
        // A connection has these identities even without a login.
        let needs_login = !acl.iter().any(|entry| ["x509", "ip"].contains(&entry.scheme()));
        let (limit, mut open, mut untested) = (self.settings.timeout, Vec::new(), Vec::new());
        for Session { server, .. } in &self.sessions {
            let mut refuses = None;
            if needs_login {
                refuses = timeout(limit, self.refuses_stranger(server)).await.ok().flatten();
            }
            if refuses.is_none() {
                refuses = timeout(limit, self.refuses_foreign_node(server)).await.ok().flatten();
            }
            match refuses {
                Some(true) => {}
                Some(false) => open.push(server.as_str()),
                None => untested.push(server.as_str()),
            }
        }
        let trouble = if !open.is_empty() {
            format!(
                "a read without permission succeeded at {}, so other clients can read and change \
                 stored responses; remove skipACL=yes from the servers, or let only gateways reach them",
                open.join(", ")
            )
        } else if !untested.is_empty() {
            format!(
                "that could not be tested at {}; check that skipACL is off",
                untested.join(", ")
            )
        } else {
            return Finding::ok("access", format!("the root is closed to others: {owners}"));
        };
        Finding::warn("access", format!("the root allows only {owners}, but {trouble}"))
            .with_unseen_settings(usize::from(open.is_empty()))
    }

    /// Reads the root without a login. `None` if the server gives no such session.
    async fn refuses_stranger(&self, server: &str) -> Option<bool> {
        let mut settings = self.settings.clone();
        settings.ensemble.auth.clear();
        settings.key_rules.password = None;
        is_refused(&self.client_at(server, &settings).await?, self.layout.root()).await
    }

    /// Creates a node that this login may not read, and reads it. The node ends with its session at the latest.
    async fn refuses_foreign_node(&self, server: &str) -> Option<bool> {
        let client = self.client_at(server, self.settings).await?;
        let probe = format!("{}/probe-{}", self.layout.root(), random_id().simple());
        client.create(&probe, b"", CreateMode::Ephemeral).await.ok()?;
        let refuses = is_refused(&client, &probe).await;
        drop(client.delete(&probe).await);
        refuses
    }

    /// Opens a session whose nodes no one may read.
    async fn client_at(&self, server: &str, settings: &Settings) -> Option<Client> {
        let only = [server.to_owned()];
        let session = Box::pin(connect(settings, &only, self.tls.as_deref())).await.ok()?;
        let unreadable = Arc::from([Acl::new(Permission::DELETE, AuthId::anyone())]);
        Some(Client::new(session.link, unreadable, OperationMetrics::new()))
    }
}

/// `None` if the read proves nothing.
async fn is_refused(client: &Client, path: &str) -> Option<bool> {
    match client.get(path).await {
        Ok(node) => node.map(|_| false),
        Err(error) => error.is_refused_with(&ServerError::Other(Error::NoAuth)).then_some(true),
    }
}
