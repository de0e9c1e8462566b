//! The section `ledger.embedded`.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use oncegate_core::settings::{Field, Name, Shape, Value, Warnings, forms::PATH};
use oncegate_ledger::{
    Password,
    backend::Backend,
    section::{BodyLimit, Common, Section},
};

use super::settings::{Durability, Settings, Sweep};

pub const FIELDS: &[Field] = &[
    Field::optional("path", PATH, "The ledger file. Not used with `durability: memory`."),
    Field::default(
        "durability",
        "fsync",
        Shape::OneOf(&["fsync", "memory"]),
        "`fsync` writes each response to disk before the client gets it. `memory` loses all keys at a restart.",
    ),
];

pub fn read(ledger: &Value<'_>) -> Option<Durability> {
    let Some(embedded) = ledger.get("embedded") else {
        let right = "write a section with `path` and `durability`";
        ledger.error("`kind: embedded` has no `embedded` section", right);
        return None;
    };
    let memory = embedded.word("durability", &[("fsync", false), ("memory", true)]);
    let path = embedded.get("path");
    match (memory?, path) {
        (false, Some(path)) => Some(Durability::Fsync { path: PathBuf::from(path.text()?) }),
        (false, None) => {
            let right =
                "write `path: /var/lib/oncegate/oncegate.redb`, or `durability: memory` for a test";
            embedded.error("`path` is missing", right);
            None
        }
        (true, None) => Some(Durability::Memory),
        (true, Some(path)) => {
            let right = "leave it out, or write `durability: fsync`";
            path.error("`durability: memory` uses no file", right);
            None
        }
    }
}

impl Section for Durability {
    fn backend(&self, common: Common) -> Box<dyn Backend> {
        let Common { timeout, clock, key_rules, creates_file, .. } = common;
        let (durability, sweep) = (self.clone(), Sweep::default());
        Box::new(Settings { durability, timeout, clock, sweep, key_rules, creates_file })
    }

    fn session_timeout(&self) -> Option<Duration> {
        None
    }

    fn body_limit(&self) -> Option<BodyLimit> {
        None
    }

    fn place_of_rules(&self) -> Option<&'static str> {
        None
    }

    fn warn(&self, warnings: &mut Warnings<'_>, _ssl_mode: &str) {
        warnings.warn(
            Name::LedgerEmbedded,
            &["ledger", "kind"],
            "an embedded ledger serves one gateway process; a second one would not know its keys",
        );
        if matches!(self, Self::Fsync { path } if is_temporary(path)) {
            warnings.warn(
                Name::LedgerTemporary,
                &["ledger", "embedded", "path"],
                "a reboot usually empties this folder, and retries then run again; stop the gateway \
                 and move the file to a folder like `/var/lib/oncegate`",
            );
        }
        if *self == Self::Memory {
            warnings.warn(
                Name::LedgerMemory,
                &["ledger", "embedded", "durability"],
                "a restart forgets every key; write `fsync` if a request must not run twice",
            );
        }
    }

    fn passwords_mut(&mut self) -> Vec<&mut Password> {
        Vec::new()
    }
}

/// Judges by the name alone, because `check` often runs on another machine than the gateway.
fn is_temporary(path: &Path) -> bool {
    ["/dev/shm", "/run", "/tmp", "/var/run"].iter().any(|folder| path.starts_with(folder))
}
