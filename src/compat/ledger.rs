//! The public [`Ledger`] of a configuration.

use std::time::Duration;

use oncegate_embedded::Durability;
use oncegate_tower::common::{LedgerKindModel, LedgerModel};
use oncegate_zookeeper::{self as zookeeper, record_store as records};

/// Where keys and answers are stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ledger {
    /// How long a keyed request waits until the ledger is available.
    pub timeout: Duration,
    pub kind: LedgerKind,
}

/// The kind of the ledger, with its settings. For PostgreSQL, Redis and etcd, use the
/// [`Builder`](crate::Builder) of a layer or `oncegate serve`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LedgerKind {
    /// For one gateway process.
    Embedded(Durability),
    /// For any number of gateways. With a record store, answers leave ZooKeeper after a while.
    ZooKeeper(zookeeper::Ensemble, Option<Box<records::Settings>>),
}

// === impl Ledger ===

impl Ledger {
    /// `None` for a kind that [`LedgerKind`] lacks.
    pub(super) fn of(ledger: LedgerModel) -> Option<Self> {
        let kind = match ledger.kind {
            LedgerKindModel::Embedded(durability) => LedgerKind::Embedded(durability),
            LedgerKindModel::ZooKeeper(configured) => {
                let zookeeper::Configured { ensemble, mut records, records_password, .. } =
                    configured;
                if let Some(records) = &mut records {
                    records.postgres.password = records_password.map(|it| it.newest());
                }
                LedgerKind::ZooKeeper(ensemble, records)
            }
            LedgerKindModel::Shared(..) => return None,
        };
        Some(Self { timeout: ledger.timeout, kind })
    }
}

impl From<Ledger> for LedgerModel {
    fn from(ledger: Ledger) -> Self {
        let kind = match ledger.kind {
            LedgerKind::Embedded(durability) => LedgerKindModel::Embedded(durability),
            LedgerKind::ZooKeeper(ensemble, records) => {
                LedgerKindModel::ZooKeeper(zookeeper::Configured::new(ensemble, records))
            }
        };
        Self { timeout: ledger.timeout, kind }
    }
}
