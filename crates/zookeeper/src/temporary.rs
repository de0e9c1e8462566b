//! Creates the demo's root, and deletes it with all its nodes.

use std::time::Duration;

use futures_util::future::join_all;
use oncegate_core::BoxError;
use tokio::time::{sleep, timeout};
use zookeeper_client::CreateMode;

use crate::{
    session::{
        client::Client,
        error::OpenError,
        request_error::{RequestError, ServerError},
        strays::visit,
    },
    settings::Settings,
};

/// A session that can create the root of its settings.
#[derive(Debug)]
pub struct RootSession(Client, Settings);

/// A root that this process has created. No other root can be deleted.
#[derive(Debug)]
pub struct TemporaryRoot(Settings);

const CONNECT_TIMEOUT: Duration = Duration::from_secs(12);
const MAX_RETRIES: usize = 3;
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// How many requests are in flight at once.
const GROUP: usize = 64;

// === impl RootSession ===

impl RootSession {
    /// Writes nothing, so it can be cancelled.
    pub async fn open(settings: Settings) -> Result<Self, BoxError> {
        match timeout(CONNECT_TIMEOUT, visit(&settings)).await {
            Ok(Ok((client, _))) => Ok(Self(client, settings)),
            Ok(Err(OpenError::Connect { servers, .. })) => Err(servers.into()),
            Ok(Err(OpenError::Login(error))) => Err(error.into()),
            Ok(Err(error)) => Err(error.into()),
            Err(_elapsed) => Err("no server responds in time".into()),
        }
    }

    /// Fails if the root exists. Creates no parents, because others may begin to use them. If it is
    /// cancelled, an empty root may stay.
    pub async fn create(self) -> Result<TemporaryRoot, BoxError> {
        match self.0.create(&self.1.ensemble.root, b"", CreateMode::Persistent).await {
            Ok(_) => Ok(TemporaryRoot(self.1.clone())),
            Err(error) if error.is_refused_with(&ServerError::NoNode) => {
                Err("its chroot does not exist; create it, or leave it out".into())
            }
            Err(error @ RequestError::InDoubt(_)) => {
                Err(format!("{error}; if that znode exists now, delete it").into())
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Lists the tree level by level, and deletes the deepest level first.
    async fn delete_tree(&self) -> Result<(), RequestError> {
        let (client, root) = (&self.0, &self.1.ensemble.root);
        client.catch_up(root).await?;
        let mut levels = vec![vec![root.clone()]];
        while let Some(level) = levels.last().filter(|level| !level.is_empty()) {
            let mut next = Vec::new();
            for group in level.chunks(GROUP) {
                let lists = group.iter().map(|path| client.children(path));
                for (path, names) in group.iter().zip(join_all(lists).await) {
                    next.extend(names?.iter().flatten().map(|name| format!("{path}/{name}")));
                }
            }
            levels.push(next);
        }
        for group in levels.iter().rev().flat_map(|level| level.chunks(GROUP)) {
            let deletions = group.iter().map(|path| client.delete(path));
            let mut errors = join_all(deletions).await.into_iter().filter_map(Result::err);
            // The servers delete empty containers and the nodes of ended sessions themselves.
            if let Some(error) = errors.find(|it| !it.is_refused_with(&ServerError::NoNode)) {
                return Err(error);
            }
        }
        Ok(())
    }
}

impl Drop for RootSession {
    fn drop(&mut self) {
        self.0.close();
    }
}

// === impl TemporaryRoot ===

impl TemporaryRoot {
    /// Each attempt has a new session, so it survives an election. If it is cancelled, nodes may stay.
    pub async fn delete(self) -> Result<(), BoxError> {
        for _ in 0..MAX_RETRIES {
            if self.try_delete().await.is_ok() {
                return Ok(());
            }
            sleep(RETRY_INTERVAL).await;
        }
        self.try_delete().await
    }

    async fn try_delete(&self) -> Result<(), BoxError> {
        Ok(RootSession::open(self.0.clone()).await?.delete_tree().await?)
    }
}
