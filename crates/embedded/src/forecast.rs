//! Leaves a forecast on the ledger's file, and compares it with the disk for `doctor`.

use std::{path::Path, time::Duration};

use oncegate_core::domain::Timestamp;
use oncegate_ledger::{
    Finding,
    codec::Stored,
    forecast::{Capacity, Forecast, Sample},
};
use rustix::fs::getxattr;

use super::{
    core::Core,
    room::footprint,
    store::{
        Found,
        file::{FORECAST_LABEL, usage_at},
    },
};

/// How often the gateway renews the label.
pub(super) const INTERVAL: Duration = Duration::from_mins(1);

/// An older label says nothing about today.
const MAX_AGE: Duration = Duration::from_hours(24);

/// The time in milliseconds, and the fields of a [`Forecast`].
type Label = (u64, f64, f64, f64);

pub(super) fn write_label(core: &Core) {
    let Some(space) = core.store.space() else { return };
    let label = label(core).and_then(|label| postcard::to_vec(&label).ok());
    space.label(FORECAST_LABEL, &label.unwrap_or_default());
}

#[expect(clippy::cast_precision_loss, reason = "it is an estimate")]
pub(super) fn label(core: &Core) -> Option<Label> {
    let keys = core.store.space()?.lowest_keys(Sample::KEYS).ok()?;
    let mut sample = Sample::new(core.now());
    for key in &keys {
        if let Found::Settled(_, value) = core.store.find(key).ok()?
            && let Ok(Stored::Completed(record)) = core.codec().decode(key, &value)
        {
            sample.add(&record, footprint(value.len()));
        }
    }
    let totals = core.store.totals();
    let count = (totals.completed + totals.unknown) as f64;
    let forecast = sample.forecast(keys.len() as f64 / count, Sample::SHORTEST_SPAN)?;
    // After a restart, the size also counts the pages of keys that expired before it.
    let bytes_per_key = forecast.bytes_per_key.min(core.room.size(totals)? as f64 / count);
    Some((core.now().as_millis(), forecast.keys_per_second, forecast.keys, bytes_per_key))
}

/// Empty unless the disk is full, or the ledger has enough keys for a forecast.
pub(super) fn examine(path: &Path, now: Timestamp) -> Vec<Finding> {
    let Some(usage) = usage_at(path) else { return Vec::new() };
    let full = (usage.free < usage.base()).then(|| {
        let detail = format!(
            "the ledger's disk has only {} KiB free, so new keys get 503 unless old ones have \
             expired; free some space, or enlarge the disk",
            usage.free >> 10
        );
        Finding::warn("disk", detail)
    });
    let capacity = Capacity { name: "the disk", bytes: Some(usage.capacity()) };
    full.into_iter().chain(read_label(path, now).map(|it| it.finding(0, capacity))).collect()
}

fn read_label(path: &Path, now: Timestamp) -> Option<Forecast> {
    let mut bytes = [0_u8; 64];
    let length = getxattr(path, FORECAST_LABEL, &mut bytes[..]).ok()?;
    let (at, keys_per_second, keys, bytes_per_key): Label =
        postcard::from_bytes(&bytes[..length]).ok()?;
    let is_recent = now.since(Timestamp::from_millis(at)) <= MAX_AGE;
    is_recent.then_some(Forecast { keys_per_second, keys, bytes_per_key })
}
