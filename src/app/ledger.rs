//! Opens the ledger of the configuration.

use std::{
    io,
    path::{Path, PathBuf},
    process::id,
    sync::Arc,
    thread,
    time::Duration,
};

use tokio::{
    runtime::Handle,
    sync::oneshot,
    time::{Instant, timeout},
};

use super::build;
use crate::{
    config::{Agreement, Config, LedgerKind, SharedRules},
    domain::{Cause, Clock},
    gateway::{Disputes, Tally},
    ledger::{
        CurrentRules, Entry, Inventory, KeyRules, KeyState, Ledger, Operator, Query,
        UnknownRetention,
        embedded::{self, Awaited, Durability, Handover},
        records::{self, Postgres, RecordStore},
        zookeeper::{self, LossError, RecordsError, ZooKeeper},
    },
    telemetry::{Chain, unknown_keys},
};

/// Between two reminders that the file of the ledger is not free.
const REMINDER_INTERVAL: Duration = Duration::from_mins(1);

/// An open ledger.
#[derive(Clone, Debug)]
pub(super) struct Opened {
    pub(super) ledger: Arc<dyn Ledger>,
    pub(super) operator: Arc<dyn Operator>,
    /// Counts what protection would do on watched routes.
    pub(super) tally: Tally,
    pub(super) disputes: Disputes,
    /// Always knows the number of its records. `None` with ZooKeeper, where the sweeper counts them.
    pub(super) embedded: Option<Arc<Awaited>>,
    /// Shared with the ledger.
    pub(super) rules: CurrentRules,
}

/// Why the ledger could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error(transparent)]
    Embedded(#[from] embedded::OpenError),
    #[error(transparent)]
    ZooKeeper(#[from] Arc<zookeeper::OpenError>),
    #[error("could not start the thread that opens the ledger's file")]
    Thread(#[source] io::Error),
}

/// Why the rules of a ledger could not be replaced.
#[derive(Debug, thiserror::Error)]
pub enum RebindError {
    #[error(transparent)]
    Embedded(#[from] embedded::OpenError),
    #[error(transparent)]
    ZooKeeper(#[from] zookeeper::RebindError),
}

/// What to do if another process uses the ledger's file.
#[derive(Clone, Copy, Debug)]
pub(super) enum IfInUse {
    Fail,
    Wait,
    /// It must be in use, by the process that this one replaces.
    Succeed(Handover),
}

/// A ledger whose file is in use may open later.
pub(super) async fn open(
    config: &Config,
    gateway: &Arc<str>,
    if_in_use: IfInUse,
) -> Result<Opened, OpenError> {
    let opened = open_kind(config, gateway, if_in_use).await?;
    let (operator, awaited) = (Arc::clone(&opened.operator), opened.embedded.clone());
    let usual = config.drain_delay + config.drain_timeout;
    tokio::spawn(async move {
        if let Some(embedded) = awaited {
            report_delay(&embedded, usual).await;
        }
        report_unknown(operator).await;
    });
    Ok(opened)
}

async fn open_kind(
    config: &Config,
    gateway: &Arc<str>,
    if_in_use: IfInUse,
) -> Result<Opened, OpenError> {
    match &config.ledger.kind {
        LedgerKind::Embedded(storage) => {
            let settings = embedded_settings(config, storage);
            let rules = settings.key_rules.clone();
            let embedded = open_file(settings, if_in_use).await?;
            Ok(Opened {
                ledger: Arc::clone(&embedded) as _,
                operator: Arc::clone(&embedded) as _,
                tally: Tally::start(Arc::clone(&embedded) as _, gateway, Clock::system()),
                disputes: Disputes::default(),
                embedded: Some(embedded),
                rules,
            })
        }
        LedgerKind::ZooKeeper(ensemble, records) => {
            let settings = zookeeper_settings(config, ensemble, records.as_deref());
            let settings = zookeeper::Settings { gateway: Arc::clone(gateway), ..settings };
            let rules = settings.key_rules.clone();
            let (followed, disputes) = rules_of(config);
            rules.set(followed);
            let zookeeper = Arc::new(ZooKeeper::open(settings).await?);
            Ok(Opened {
                ledger: Arc::clone(&zookeeper) as _,
                operator: Arc::clone(&zookeeper) as _,
                tally: Tally::start(Arc::clone(&zookeeper) as _, gateway, Clock::system()),
                disputes,
                embedded: None,
                rules,
            })
        }
    }
}

/// Resolves once the file is open. The old process should release it within the `usual` time.
async fn report_delay(embedded: &Awaited, usual: Duration) {
    let Err(error) = embedded.health() else { return };
    tracing::info!(reason = %error, "requests with keys wait until the ledger file is free");
    let (started, mut pause) = (Instant::now(), usual.max(REMINDER_INTERVAL));
    while timeout(pause, embedded.opened()).await.is_err() {
        let Err(error) = embedded.health() else { return };
        tracing::error!(reason = %error, "requests with keys are refused, because the ledger file is not free");
        pause = REMINDER_INTERVAL;
    }
    tracing::info!(waited = ?started.elapsed(), "ledger file is open");
}

/// Logs how many keys are unknown since earlier gateways have stopped.
async fn report_unknown(operator: Arc<dyn Operator>) {
    const LIMIT: usize = 1000;
    let query = Query { state: Some(KeyState::Unknown), limit: LIMIT, ..Query::default() };
    let Ok(page) = operator.list(query).await else { return };
    let Some(newest) = page.entries.first() else { return };
    let gateway = &newest.origin.gateway;
    let is_gone =
        |entry: &Entry| entry.cause == Some(Cause::HolderGone) && entry.origin.gateway == *gateway;
    let stopped = page.entries.iter().all(is_gone).then_some(&**gateway);
    unknown_keys(page.entries.len(), page.next.is_some(), stopped);
}

/// Names the place of the keys. Gateways with different places don't know each other's keys.
pub(super) fn place(config: &Config) -> String {
    match &config.ledger.kind {
        LedgerKind::Embedded(Durability::Fsync { path }) => {
            format!("the file {}", without_links(path).display())
        }
        LedgerKind::Embedded(Durability::Memory) => format!("the memory of process {}", id()),
        LedgerKind::ZooKeeper(ensemble, _) => format!("ZooKeeper below {}/", ensemble.root),
    }
}

/// Why a gateway with the configuration `new` would not know the keys of `running`, which has `old`. Both
/// can have the same place, but in different ensembles.
pub(super) async fn other_ensemble(
    running: &dyn Ledger,
    old: &Config,
    new: &Config,
) -> Option<String> {
    let (LedgerKind::ZooKeeper(known, _), LedgerKind::ZooKeeper(ensemble, _)) =
        (&old.ledger.kind, &new.ledger.kind)
    else {
        return None;
    };
    let compared = timeout(old.ledger.timeout, async {
        let Some(own) = running.identity().await else {
            let reason = "`ledger.zookeeper.servers` has changed, and the old ones don't answer";
            return (known.servers != ensemble.servers).then(|| reason.to_owned());
        };
        match zookeeper::identity(&zookeeper_settings(new, ensemble, None)).await {
            Ok(Some(other)) if other == own => None,
            Ok(_) => Some(
                "`ledger.zookeeper` names servers without the keys of this process; after a stop \
                 and a start, their retries would run again, too"
                    .to_owned(),
            ),
            Err(error) => Some(format!("`ledger.zookeeper` can't be used: {}", Chain(&error))),
        }
    });
    let late = || "the servers in `ledger.zookeeper` don't answer in time".to_owned();
    compared.await.unwrap_or_else(|_elapsed| Some(late()))
}

/// The same path, also if the file doesn't exist yet. A new version can come with another folder, to
/// which a link then leads.
fn without_links(path: &Path) -> PathBuf {
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
    let folder = folder.unwrap_or(Path::new(".")).canonicalize();
    let in_folder = || Some(folder.ok()?.join(path.file_name()?));
    path.canonicalize().ok().or_else(in_folder).unwrap_or_else(|| path.to_owned())
}

/// Lets gateways with `config` use its ledger, although its keys have other rules. No gateway may be
/// running.
pub async fn rebind(config: &Config) -> Result<(), RebindError> {
    let rules = Agreement::of(config);
    match &config.ledger.kind {
        LedgerKind::Embedded(storage) => {
            embedded::rebind(&embedded_settings(config, storage), &rules)?;
        }
        LedgerKind::ZooKeeper(ensemble, _) => {
            zookeeper::rebind(&zookeeper_settings(config, ensemble, None), &rules).await?;
        }
    }
    Ok(())
}

/// Counts the keys that a [`rebind`] is about. No gateway may be running.
pub(crate) async fn inventory(config: &Config) -> Result<Inventory, RebindError> {
    Ok(match &config.ledger.kind {
        LedgerKind::Embedded(storage) => embedded::inventory(&embedded_settings(config, storage))?,
        LedgerKind::ZooKeeper(ensemble, _) => {
            zookeeper::inventory(&zookeeper_settings(config, ensemble, None)).await?
        }
    })
}

/// The key rules for the ledger, and the requests to refuse while it has conflicting ones.
pub(super) fn rules_of(config: &Config) -> (Arc<dyn KeyRules>, Disputes) {
    match config.ledger.kind {
        LedgerKind::Embedded(_) => (Arc::new(Agreement::of(config)), Disputes::default()),
        LedgerKind::ZooKeeper(..) => {
            let rules = SharedRules::of(config);
            let disputes = rules.disputes();
            (Arc::new(rules), disputes)
        }
    }
}

fn key_rules(config: &Config) -> CurrentRules {
    let rules = CurrentRules::new(rules_of(config).0);
    rules.set_retention(unknown_retention(config));
    rules
}

pub(super) fn unknown_retention(config: &Config) -> UnknownRetention {
    let routes = config.routes.iter().filter_map(|route| {
        let rules = route.idempotency.as_ref()?;
        Some((&*route.name, &*rules.namespace, rules.policy.retention.unknown))
    });
    UnknownRetention::new(&routes.collect::<Vec<_>>())
}

/// Lets gateways without the record store start again.
pub async fn leave_records(config: &Config) -> Result<(), RecordsError> {
    zookeeper::leave_store(&with_records(config)?).await
}

/// Goes on without the answers that the record store has lost.
pub async fn accept_loss(config: &Config, reason: &str) -> Result<(), RecordsError> {
    zookeeper::accept_loss(&with_records(config)?, reason).await
}

/// Continues without the keys that the ledger has lost.
pub(crate) async fn accept_ledger_loss(config: &Config, reason: &str) -> Result<String, LossError> {
    match &config.ledger.kind {
        LedgerKind::ZooKeeper(ensemble, records) => {
            let settings = zookeeper_settings(config, ensemble, records.as_deref());
            zookeeper::accept_ledger_loss(&settings, reason).await
        }
        LedgerKind::Embedded(_) => Err(LossError::OtherKind),
    }
}

fn with_records(config: &Config) -> Result<zookeeper::Settings, RecordsError> {
    match &config.ledger.kind {
        LedgerKind::ZooKeeper(ensemble, Some(records)) => {
            Ok(zookeeper_settings(config, ensemble, Some(records)))
        }
        LedgerKind::ZooKeeper(_, None) | LedgerKind::Embedded(_) => Err(RecordsError::NoStore),
    }
}

pub(super) fn embedded_settings(config: &Config, durability: &Durability) -> embedded::Settings {
    embedded::Settings {
        durability: durability.clone(),
        timeout: config.ledger.timeout,
        clock: Clock::system(),
        sweep: embedded::Sweep::default(),
        key_rules: key_rules(config),
    }
}

pub(super) fn zookeeper_settings(
    config: &Config,
    ensemble: &zookeeper::Ensemble,
    records: Option<&records::Settings>,
) -> zookeeper::Settings {
    let records = records.map(|records::Settings { postgres, pace }| {
        let store: Arc<dyn RecordStore> = Arc::new(Postgres::new(postgres.clone()));
        (store, *pace)
    });
    zookeeper::Settings {
        ensemble: ensemble.clone(),
        timeout: config.ledger.timeout,
        gateway: build::gateway_id(config),
        clock: Clock::system(),
        sweep: zookeeper::Sweep::default(),
        key_rules: key_rules(config),
        records,
    }
}

/// Opens a file on its own thread, because this blocks, and can take a while after a crash. The process
/// doesn't wait for the thread when it exits.
async fn open_file(
    settings: embedded::Settings,
    if_in_use: IfInUse,
) -> Result<Arc<Awaited>, OpenError> {
    let runtime = Handle::current();
    let (sender, opened) = oneshot::channel();
    let opening = move || {
        let _entered = runtime.enter();
        let ledger = match if_in_use {
            IfInUse::Fail => Awaited::open(settings, false),
            IfInUse::Wait => Awaited::open(settings, true),
            IfInUse::Succeed(handover) => Awaited::succeed(settings, handover),
        };
        let ledger = ledger.map(Arc::new);
        let waiting = ledger.as_ref().ok().map(Arc::clone);
        // The receiver is gone if the gateway was stopped meanwhile.
        sender.send(ledger).ok();
        if let Some(ledger) = waiting {
            ledger.open_when_free();
        }
    };
    let thread = thread::Builder::new().name("ledger-opener".to_owned()).spawn(opening);
    let thread = thread.map_err(OpenError::Thread)?;
    match opened.await {
        Ok(ledger) => Ok(ledger?),
        Err(closed) => match thread.join() {
            Err(panicked) => std::panic::resume_unwind(panicked),
            Ok(()) => Err(OpenError::Thread(io::Error::other(closed))),
        },
    }
}
