//! Creates the ledger for `oncegate serve --init`.

use std::{sync::Arc, time::Duration};

use oncegate_core::telemetry::Chain;
use oncegate_ledger::{
    Creation,
    backend::{IfInUse, OpenError, Opened},
};
use oncegate_tower::{
    common::{LedgerKind, Plan},
    routing::Disputes,
};
use tokio::{
    sync::oneshot,
    time::{sleep, timeout},
};

use crate::config::Setup;

/// What a start does if there is no ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IfMissing {
    /// It fails, or waits for `oncegate ledger init`, unless the file has `create: true`.
    Default,
    Create,
}

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

pub(super) async fn open(
    config: &Setup,
    gateway: &Arc<str>,
    if_in_use: IfInUse,
    if_missing: IfMissing,
    is_hot_restart: bool,
) -> Result<(Opened, Disputes), OpenError> {
    let mut ledger = config.ledger.clone();
    if if_missing == IfMissing::Create {
        warn_about_init(config);
        if let LedgerKind::ZooKeeper(zookeeper) = &mut ledger.kind
            && zookeeper.creation == Creation::Never
        {
            // The first session creates the ledger. A task beside it could be slower, and the start would
            // fail. A hot restart only inherits the flag, so it creates nothing.
            if !is_hot_restart {
                zookeeper.creation = Creation::AtStart;
            }
        } else {
            create(config).await;
        }
    }
    let creates_file = if_missing == IfMissing::Create && !is_hot_restart;
    let plan = Plan { ledger: &ledger, creates_file, ..config.plan() };
    plan.open(gateway, if_in_use).await
}

fn warn_about_init(config: &Setup) {
    if config.ledger_id.is_none() {
        tracing::warn!(
            "with --init, a lost ledger is replaced by an empty one, and its keys run again; after the first \
             start, write the ledger's id into ledger.id, or start without --init"
        );
    }
}

/// Creates a missing ledger. Waits for the first attempt, at most for `ledger.timeout`. If the store is
/// down, a task goes on trying until it has succeeded once.
async fn create(config: &Setup) {
    let backend = config.plan().backend();
    // Opening creates a file, and `ledger.id` allows nothing new.
    if !backend.is_shared() || config.ledger_id.is_some() {
        return;
    }
    let (first, tried) = oneshot::channel::<()>();
    tokio::spawn(async move {
        let (mut first, mut reported) = (Some(first), String::new());
        while let Err(error) = backend.init(false).await {
            let reason = Chain(&*error).to_string();
            if reason != reported {
                tracing::warn!(%reason, "could not create the ledger, retrying");
                reported = reason;
            }
            drop(first.take());
            sleep(RETRY_INTERVAL).await;
        }
    });
    drop(timeout(config.ledger.timeout, tried).await);
}
