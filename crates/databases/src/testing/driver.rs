//! The driver for a [`Pair`].

use std::sync::Arc;

use oncegate_ledger::{BoxFuture, Finding, backend::Backend, section::Common};

use super::{link::Link, pair::Pair};
use crate::{
    settings::{Options, Settings},
    store::{Driver, Status, Store},
};

/// The ledger of one process.
pub fn backend(pair: &Pair, process: usize, options: Options, common: Common) -> Box<dyn Backend> {
    let hosts = ["memory:0".to_owned(), "memory:1".to_owned()].into();
    drop(pair.path(process));
    Box::new(Settings::new(Arc::new(Link { pair: pair.clone(), process, hosts }), options, common))
}

impl Driver for Link {
    fn kind(&self) -> &'static str {
        "memory"
    }

    fn place(&self) -> String {
        "memory".to_owned()
    }

    fn servers(&self) -> &[String] {
        &self.hosts
    }

    fn connect(&self) -> Box<dyn Store> {
        self.connection(0, false)
    }

    fn connect_each(&self) -> Vec<Box<dyn Store>> {
        vec![self.connection(0, true), self.connection(1, true)]
    }

    fn is_promoted(&self, new: &Status, old: &Status) -> bool {
        let timeline = |status: &Status| status.lineage.as_ref()?.parse::<u64>().ok();
        new.promoted_from.as_ref() == Some(&old.server)
            || timeline(new).zip(timeline(old)).is_some_and(|(new, old)| new > old)
    }

    fn examine(&self) -> BoxFuture<'_, Vec<Finding>> {
        Box::pin(async { Vec::new() })
    }
}
