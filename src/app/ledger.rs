//! Opens the ledger of the configuration. Outside `config`, only this file knows the kinds of ledger.

use std::{sync::Arc, time::Duration};

use tokio::time::{Instant, timeout};

use super::build;
use crate::{
    config::{Agreement, LedgerKindModel, Model, Setup, SharedRules},
    domain::{Cause, Clock},
    gateway::Disputes,
    ledger::{
        CurrentRules, Entry, KeyRules, KeyState, Ledger, Operator, Query, UnknownRetention,
        backend::{Backend, IfInUse, OpenError, Opened},
        embedded::{self, Awaited},
        records::{self, Postgres, RecordStore},
        shared, zookeeper,
    },
    telemetry::unknown_keys,
};

const TARGET: &str = "oncegate::app::ledger";

/// Between two reminders that the file of the ledger is not free.
const REMINDER_INTERVAL: Duration = Duration::from_mins(1);

/// The ledger of `config`, for a command or a comparison. Connects to nothing yet.
pub(crate) fn backend(config: &Setup) -> Box<dyn Backend> {
    construct(config, build::gateway_id(config)).0
}

fn construct(config: &Setup, gateway: Arc<str>) -> (Box<dyn Backend>, Disputes) {
    let (timeout, clock) = (config.ledger.timeout, Clock::system());
    let mut key_rules = CurrentRules::for_ledger(config.ledger_id);
    key_rules.password.clone_from(&config.ledger.sasl_password);
    let backend: Box<dyn Backend> = match &config.ledger.kind {
        LedgerKindModel::Embedded(durability) => Box::new(embedded::Settings {
            durability: durability.clone(),
            timeout,
            clock,
            sweep: embedded::Sweep::default(),
            key_rules,
        }),
        LedgerKindModel::ZooKeeper(ensemble, records) => Box::new(zookeeper::Settings {
            ensemble: ensemble.clone(),
            timeout,
            gateway,
            clock,
            sweep: zookeeper::Sweep::default(),
            key_rules,
            records: records.as_deref().map(|records::Settings { postgres, pace }| {
                let store = Postgres::with_login(
                    postgres,
                    config.ledger.records_password.clone(),
                    config.ledger.records_name_check.clone(),
                );
                (Arc::new(store) as Arc<dyn RecordStore>, *pace)
            }),
        }),
        LedgerKindModel::Shared(store, options) => Box::new(shared::Settings {
            driver: store.driver(),
            options: *options,
            timeout,
            gateway,
            clock,
            key_rules,
            has_receipts: config
                .routes
                .iter()
                .filter_map(|it| it.idempotency.as_ref())
                .all(|it| it.receipts.is_some()),
            roll_call: shared::ROLL_CALL,
        }),
    };
    let (rules, disputes) = rules_of(config, &*backend);
    backend.rules().set(rules);
    backend.rules().set_retention(unknown_retention(config));
    backend.rules().sealing.set(&config.answer_secrets);
    (backend, disputes)
}

/// A ledger whose file is in use may open later.
pub(super) async fn open(
    config: &Setup,
    gateway: &Arc<str>,
    if_in_use: IfInUse,
) -> Result<(Opened, Disputes), OpenError> {
    let (backend, disputes) = construct(config, Arc::clone(gateway));
    let mut opened = backend.open(if_in_use).await?;
    opened.operator = opened.rules.sealing.around(opened.operator);
    let (operator, awaited) = (Arc::clone(&opened.operator), opened.local.clone());
    let usual = config.drain_delay + config.drain_timeout;
    tokio::spawn(async move {
        if let Some(embedded) = awaited {
            report_delay(&embedded, usual).await;
        }
        report_unknown(operator).await;
    });
    Ok((opened, disputes))
}

/// Resolves once the file is open. The old process should release it within the `usual` time.
async fn report_delay(embedded: &Awaited, usual: Duration) {
    let Err(error) = embedded.health() else { return };
    tracing::info!(
        target: TARGET,
        reason = %error,
        "requests with keys wait until the ledger file is free"
    );
    let (started, mut pause) = (Instant::now(), usual.max(REMINDER_INTERVAL));
    while timeout(pause, embedded.opened()).await.is_err() {
        let Err(error) = embedded.health() else { return };
        tracing::error!(
            target: TARGET,
            reason = %error,
            "requests with keys are refused, because the ledger file is not free"
        );
        pause = REMINDER_INTERVAL;
    }
    tracing::info!(target: TARGET, waited = ?started.elapsed(), "ledger file is open");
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

/// The key rules for the ledger, and the requests to refuse while it has conflicting ones.
pub(super) fn rules_of(config: &Model, backend: &dyn Backend) -> (Arc<dyn KeyRules>, Disputes) {
    if !backend.is_shared() {
        return (Arc::new(Agreement::new(config)), Disputes::default());
    }
    let rules = SharedRules::of(config);
    let disputes = rules.disputes();
    (Arc::new(rules), disputes)
}

pub(super) fn unknown_retention(config: &Model) -> UnknownRetention {
    let routes = config.routes.iter().filter_map(|route| {
        let rules = route.idempotency.as_ref()?;
        Some((&*route.name, &*rules.namespace, rules.policy.retention.unknown))
    });
    UnknownRetention::new(&routes.collect::<Vec<_>>())
}
