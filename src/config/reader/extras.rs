//! The settings that the public `Config` has no fields for. Add new ones here.

use uuid::{Uuid, fmt::Hyphenated};

use super::value::Value;
use crate::config::{diagnostic::Diagnostics, tree::Node};

/// `Default` must give the values of a file that names none of them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Extras {
    /// The only ledger that the gateway may use.
    pub(crate) ledger_id: Option<Uuid>,
}

// === impl Extras ===

impl Extras {
    pub(in crate::config) fn read(tree: &Node, diagnostics: &Diagnostics<'_>) -> Self {
        let file = Value::root(tree, diagnostics);
        Self { ledger_id: file.get("ledger").and_then(|ledger| read_ledger_id(&ledger)) }
    }
}

fn read_ledger_id(ledger: &Value<'_>) -> Option<Uuid> {
    let id = ledger.get("id")?;
    let durability = ledger.get("embedded").and_then(|it| it.get("durability")?.text());
    if durability == Some("memory") && ledger.get("kind")?.text()? == "embedded" {
        id.error("a ledger in memory has no id", "leave it out, or write `durability: fsync`");
    }
    let read = id.text()?.parse().ok().map(Hyphenated::into_uuid);
    read.or_else(|| id.is_not("is not a ledger id", "write the id that `oncegate doctor` prints"))
}
