//! Reads the section `ledger`, and checks the routes against its kind.

use std::path::PathBuf;

use uuid::{Uuid, fmt::Hyphenated};

use super::{records, stores, zookeeper};
use crate::{
    config::{
        agreement::Agreement,
        fields::stores::WRITE_BACK_KINDS,
        model::{LedgerKindModel, LedgerModel, Model},
    },
    gateway::idempotency::Protection,
    ledger::{KeyRules, embedded::Durability, shared, zookeeper::MAX_RULES_BYTES},
    settings::Value,
    tls::NameCheck,
};

/// The largest `max_stored_body` with ZooKeeper, in bytes. An answer is stored in one packet, and the
/// servers accept about 1 MiB.
const MAX_ZOOKEEPER_BODY: u64 = 512 * 1024;

const STORES: [&str; 3] = ["postgres", "redis", "etcd"];

pub(super) fn read(ledger: &Value<'_>) -> Option<LedgerModel> {
    let timeout = ledger.duration("timeout");
    let word = ledger.get("kind")?.text()?;
    refuse_other_sections(ledger, word);
    let mut records_name_check = NameCheck::Host;
    let kind = match word {
        "embedded" => LedgerKindModel::Embedded(read_embedded(ledger)?),
        "zookeeper" => {
            let ensemble = zookeeper::read(ledger)?;
            let records = match ledger.get("records") {
                Some(section) => {
                    let records;
                    (records, records_name_check) = records::read(&section, &ensemble)?;
                    Some(Box::new(records))
                }
                None => None,
            };
            LedgerKindModel::ZooKeeper(ensemble, records)
        }
        store => {
            let (store, options) = stores::read(ledger, store)?;
            LedgerKindModel::Shared(store, options)
        }
    };
    Some(LedgerModel { records_name_check, ..LedgerModel::new(timeout?, kind) })
}

/// A reader would think that the keys are in the other section's ledger. Files with both `embedded`
/// and `zookeeper` have always been valid.
fn refuse_other_sections(ledger: &Value<'_>, kind: &str) {
    let older = ["embedded", "zookeeper"].into_iter().filter(|_| STORES.contains(&kind));
    for other in older.chain(STORES).filter(|other| *other != kind) {
        if let Some(section) = ledger.named(other) {
            section.error(
                &format!("only works with `kind: {other}`"),
                "leave it out, because a gateway has one ledger",
            );
        }
    }
    if let Some(field) = ledger.named("write_back").filter(|_| !WRITE_BACK_KINDS.contains(&kind)) {
        field.error("only works with `kind: postgres` or `redis`", "leave it out");
    }
    if let Some(records) = ledger.get("records").filter(|_| kind != "zookeeper") {
        records.error("only works with `kind: zookeeper`", "leave it out");
    }
}

fn read_embedded(ledger: &Value<'_>) -> Option<Durability> {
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

pub(super) fn read_id(ledger: &Value<'_>) -> Option<Uuid> {
    let id = ledger.get("id")?;
    let durability = ledger.get("embedded").and_then(|it| it.get("durability")?.text());
    if durability == Some("memory") && ledger.get("kind")?.text()? == "embedded" {
        id.error("a ledger in memory has no id", "leave it out, or write `durability: fsync`");
    }
    let read = id.text()?.parse().ok().map(Hyphenated::into_uuid);
    read.or_else(|| id.is_not("is not a ledger id", "write the id that `oncegate doctor` prints"))
}

/// Refuses routes that the kind of ledger can't serve.
pub(super) fn check_routes(file: &Value<'_>, config: &Model) {
    let too_large = |limit: u64, wrong: &str, right: &str| {
        let fields = fields_of(file, config, "max_stored_body", |it| it.max_stored_body > limit);
        for field in fields {
            field.error(wrong, right);
        }
    };
    match &config.ledger.kind {
        LedgerKindModel::Embedded(_) => {
            let settles = |rules: &Protection| rules.policy.settles_within.is_some();
            for field in fields_of(file, config, "on_session_loss", settles) {
                field.error(
                    "`settle` needs a ledger with sessions, and an embedded one has none",
                    "write `abort`, or leave it out",
                );
            }
        }
        LedgerKindModel::ZooKeeper(_, records) => {
            if records.is_none() {
                too_large(
                    MAX_ZOOKEEPER_BODY,
                    "is too large: ZooKeeper can't store such an answer",
                    "write 512KiB or less, or use `ledger.records`",
                );
            }
            room_for_the_rules(file, config, "ZooKeeper");
        }
        LedgerKindModel::Shared(..) => {
            too_large(
                shared::MAX_STORED_BODY as u64,
                "is too large: this kind of ledger can't store such an answer",
                &format!("write {}KiB or less", shared::MAX_STORED_BODY / 1024),
            );
            room_for_the_rules(file, config, "the ledger");
        }
    }
}

/// The field `key` of each protected route that `is_wrong`.
fn fields_of<'a>(
    file: &Value<'a>,
    config: &Model,
    key: &str,
    is_wrong: impl Fn(&Protection) -> bool,
) -> Vec<Value<'a>> {
    let fields = file.get("routes").map(|routes| routes.items()).unwrap_or_default();
    let routes = config.routes.iter().zip(fields);
    let wrong = routes.filter(|(route, _)| route.idempotency.as_ref().is_some_and(&is_wrong));
    wrong.filter_map(|(_, field)| field.get("idempotency")?.get(key)).collect()
}

/// Refuses routes whose key rules would not fit into one write.
fn room_for_the_rules(file: &Value<'_>, config: &Model, place: &str) {
    let bytes = Agreement::new(config).text().len();
    if let Some(routes) = file.get("routes").filter(|_| bytes > MAX_RULES_BYTES) {
        let wrong = format!("take {bytes} bytes in {place}, and the limit is {MAX_RULES_BYTES}");
        routes.error(&wrong, "write fewer routes, or shorter names and paths");
    }
}
