//! Where keys and answers are stored.

use std::{sync::Arc, time::Duration};

use crate::{
    ledger::{
        embedded::Durability,
        records,
        shared::{
            Driver, Options,
            drivers::{etcd, postgres, redis},
        },
        zookeeper,
    },
    tls,
};

/// The section `ledger`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LedgerModel {
    /// How long a keyed request waits until the ledger is available.
    pub(crate) timeout: Duration,
    pub(crate) kind: LedgerKindModel,
}

/// The kind of the ledger, with its settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum LedgerKindModel {
    /// For one gateway process.
    Embedded(Durability),
    /// With a record store, answers leave ZooKeeper after a while.
    ZooKeeper(zookeeper::Ensemble, Option<Box<records::Settings>>),
    Shared(Store, Options),
}

/// The database of a shared ledger.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Store {
    Postgres(postgres::Settings),
    Redis(redis::Settings),
    Etcd(etcd::Settings),
}

// === impl LedgerModel ===

impl LedgerModel {
    pub(crate) fn use_memory(&mut self) {
        self.kind = LedgerKindModel::Embedded(Durability::Memory);
    }
}

// === impl Store ===

impl Store {
    /// Connects to nothing yet.
    pub(crate) fn driver(&self) -> Arc<dyn Driver> {
        match self {
            Self::Postgres(settings) => Arc::new(settings.clone()),
            Self::Redis(settings) => Arc::new(settings.clone()),
            Self::Etcd(settings) => Arc::new(settings.clone()),
        }
    }

    pub(in crate::config) fn tls(&self) -> Option<&tls::Files> {
        match self {
            Self::Postgres(settings) => settings.login.tls.as_ref(),
            Self::Redis(settings) => settings.tls.as_ref(),
            Self::Etcd(settings) => settings.tls.as_ref(),
        }
    }
}
