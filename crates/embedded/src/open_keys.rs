//! Lists the keys without a response, for a command that runs while the gateway is stopped.

use std::ops::ControlFlow;

use bytes::Bytes;
use oncegate_core::BoxError;
use oncegate_ledger::backend::OpenKey;

use super::{
    open_store, opener,
    settings::{Durability, Settings},
    store::{Kind, Row, Store, Walk},
};

/// Opening the file makes the keys unknown that the last process held, so the walk sees them, too.
pub(super) fn list(settings: &Settings) -> Result<Vec<OpenKey>, BoxError> {
    let Durability::Fsync { path } = &settings.durability else { return Ok(Vec::new()) };
    let store = open_store(settings, opener(settings, path))?;
    let mut values = Vec::new();
    let walk = Walk { kind: Some(Kind::Unknown), ..Walk::default() };
    let walked = store.walk(walk, &mut |row: Row<'_>| {
        if row.kind == Kind::Unknown {
            values.push((row.key, Bytes::copy_from_slice(row.value)));
        }
        ControlFlow::Continue(())
    });
    store.close();
    walked?;
    let mut open = Vec::new();
    for (key, value) in values {
        let stored = settings.key_rules.codec().decode(&key, &value);
        open.extend(OpenKey::of(stored.map_err(|error| format!("key {key}: {error}"))?));
    }
    Ok(open)
}
