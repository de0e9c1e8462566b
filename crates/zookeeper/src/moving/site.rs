//! Reads and changes the phase of a ledger, with a session that takes no locks.

use std::sync::Arc;

use oncegate_core::{BoxError, domain::random_id};
use oncegate_ledger::transfer::{Phase, Refusal, Standing, marked};
use tokio::runtime::Handle;
use uuid::Uuid;
use zookeeper_client::CreateMode;

use super::patience::patiently;
use crate::{
    core::Core,
    session::{
        client::{Client, Op},
        error::OpenError,
        history::Head,
        id,
        prepare::create,
        request_error::{RequestError, ServerError},
        strays::visit,
    },
    settings::Settings,
};

/// A ledger that exists.
pub(super) struct Site {
    pub(super) client: Client,
    /// Without sessions or tasks. It reads values as a gateway does.
    pub(super) core: Arc<Core>,
    id: Uuid,
}

/// The root and `history` as they were read.
pub(super) struct State {
    pub(super) standing: Standing,
    /// Without the phase.
    pub(super) rules: Vec<u8>,
    pub(super) version: i32,
    /// The transaction that wrote the root.
    pub(super) zxid: i64,
    pub(super) head: Head,
}

// === impl Site ===

impl Site {
    pub(super) async fn open(settings: &Settings) -> Result<Self, BoxError> {
        let (client, layout) = patiently(|| visit(settings)).await?;
        let id = patiently(|| id::read(&client, &layout)).await?.ok_or(Refusal::NoLedger)?;
        Ok(Self { client, core: Core::new(settings.clone(), None, Handle::current()), id })
    }

    /// Shows every change that has ended before this call. Fails after a loss of data, which can have
    /// taken keys from a source, or the opening from a target.
    pub(super) async fn read(&self) -> Result<State, BoxError> {
        let (client, layout) = (&self.client, &self.core.layout);
        patiently(|| client.catch_up(layout.root())).await.map_err(|error| self.failed(&error))?;
        let root = patiently(|| client.get(layout.root())).await;
        let root = root.map_err(|error| self.failed(&error))?.ok_or(Refusal::NoLedger)?;
        let head = patiently(|| Head::read(client, layout)).await?;
        if let Some(trouble) = head.trouble() {
            return Err(trouble.into());
        }
        let (standing, rules) =
            marked::read(self.id, head.imported.map(|it| it.source), &root.data)?;
        let (version, zxid) = (root.stat.version, root.stat.mzxid);
        Ok(State { standing, rules: rules.to_vec(), version, zxid, head })
    }

    /// Stores the `next` phase, unless the ledger is in it.
    pub(super) async fn change(
        &self,
        next: impl Fn(Standing) -> Result<Phase, Refusal>,
    ) -> Result<(), BoxError> {
        loop {
            let state = self.read().await?;
            let phase = next(state.standing)?;
            if phase == state.standing.phase || self.store(&state, phase).await? {
                return Ok(());
            }
        }
    }

    /// Writes the root and `history`, and so ends all sessions and imports. Returns false if either has
    /// changed since it was read, which can also be the work of a try whose reply was lost.
    pub(super) async fn store(&self, state: &State, phase: Phase) -> Result<bool, BoxError> {
        let layout = &self.core.layout;
        self.create(&layout.history()).await?;
        let ops = [self.set_root(phase, &state.rules, state.version), state.head.replace(layout)];
        match patiently(|| self.client.apply(&ops)).await {
            Ok(()) => Ok(true),
            Err(error) if error.is_refused_with(&ServerError::BadVersion) => Ok(false),
            Err(error) => Err(self.failed(&error)),
        }
    }

    /// Creates a node unless it exists.
    pub(super) async fn create(&self, path: &str) -> Result<(), BoxError> {
        patiently(|| create(&self.client, path)).await.map_err(|error| self.failed(&error))
    }

    pub(super) fn set_root(&self, phase: Phase, rules: &[u8], version: i32) -> Op {
        let path = self.core.layout.root().to_owned();
        Op::SetData { path, data: marked::write(phase, rules), version }
    }

    /// Learns the servers' time from a short-lived node. Returns the transaction that created it.
    pub(super) async fn stamp(&self) -> Result<i64, BoxError> {
        // Each try has its own name. The node of one whose reply was lost ends with the session.
        let created = patiently(|| async {
            let path = format!("{}/clock-{}", self.core.layout.root(), random_id().simple());
            self.client.create(&path, b"", CreateMode::Ephemeral).await
        });
        let (path, stat) = created.await.map_err(|error| self.failed(&error))?;
        self.core.time().observe(stat.mtime);
        match patiently(|| self.client.delete(&path)).await {
            Err(error) if !error.is_refused_with(&ServerError::NoNode) => Err(self.failed(&error)),
            Ok(()) | Err(_) => Ok(stat.czxid),
        }
    }

    /// Changes whenever a session of a gateway begins or ends.
    pub(super) async fn sessions_version(&self) -> Result<i32, BoxError> {
        let path = self.core.layout.gateways();
        let stat = patiently(|| self.client.exists(&path)).await;
        Ok(stat.map_err(|error| self.failed(&error))?.map_or(0, |stat| stat.cversion))
    }

    /// Empty if the node is missing.
    pub(super) async fn children(&self, path: &str) -> Result<Vec<String>, BoxError> {
        let names = patiently(|| self.client.children(path)).await;
        Ok(names.map_err(|error| self.failed(&error))?.unwrap_or_default())
    }

    pub(super) fn failed(&self, error: &RequestError) -> BoxError {
        OpenError::root(&self.core.layout, error).into()
    }
}
