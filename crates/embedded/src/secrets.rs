//! Notes on the ledger's file which secrets its responses need, for `doctor`.

use std::path::Path;

use oncegate_ledger::{Finding, SecretsInUse, codec::Stored, forecast::Sample};
use rustix::fs::getxattr;

use super::{Settings, core::Core, store::Found};

/// An extended attribute, because a file in use can't be read.
const LABEL: &str = "user.oncegate.secrets";

/// Enough for a sample in which each response has another secret.
const MAX_LABEL_BYTES: usize = 4096;

/// Without secrets, the label stays as it is, because no new response is encrypted.
pub(super) fn write_label(core: &Core) {
    let Some(space) = core.store.space().filter(|_| core.rules.sealing.has_secrets()) else {
        return;
    };
    let Ok(keys) = space.lowest_keys(Sample::KEYS) else { return };
    let mut secrets = SecretsInUse::default();
    for key in &keys {
        if let Ok(Found::Settled(_, value)) = core.store.find(key)
            && let Ok(Stored::Completed(record)) = core.codec().decode(key, &value)
        {
            secrets.add(&record, core.now());
        }
    }
    if let Ok(label) = postcard::to_vec(&secrets) {
        space.label(LABEL, &label);
    }
}

/// `None` without a label, or without encrypted responses.
pub(super) fn examine(path: &Path, settings: &Settings) -> Option<Finding> {
    let mut bytes = [0_u8; MAX_LABEL_BYTES];
    let length = getxattr(path, LABEL, &mut bytes[..]).ok()?;
    let secrets: SecretsInUse = postcard::from_bytes(&bytes[..length]).ok()?;
    secrets.finding(&settings.key_rules.sealing, settings.clock.wall())
}
