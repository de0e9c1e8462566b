//! Describes the fields of `ledger.records`.

use super::{COUNT, HOUR, TIMEOUT, tls};
use crate::config::{
    shape::{Field, Shape, Text},
    units::Measure,
};

const NAME: Shape = Shape::Text(Text { pattern: r"\S+", form: "write a name without spaces" });

pub(super) const RECORDS: &[Field] = &[
    Field::mandatory("postgres", Shape::Section(POSTGRES), "The PostgreSQL servers."),
    Field::default(
        "timeout",
        "1s",
        TIMEOUT,
        "How long one server may take to find an answer. Then the gateway asks the next one, up to `ledger.timeout`.",
    ),
    Field::default(
        "overlap",
        "60s",
        Shape::Number(Measure::Duration, 1..=HOUR),
        "How long an answer stays in ZooKeeper after it was copied. Must be at least twice `zookeeper.session_timeout`, and longer than the replication lag. A replaced primary must stop accepting writes within this time.",
    ),
    Field::default(
        "max_waiting",
        "500000",
        Shape::Number(Measure::Count, 1..=100_000_000),
        "If more answers than this wait in ZooKeeper, for example because PostgreSQL accepts no writes, requests with new keys get 503.",
    ),
    Field::default(
        "move",
        "true",
        Shape::Flag,
        "With `false`, the gateway still finds answers in PostgreSQL, but leaves new ones in ZooKeeper.",
    ),
];

const POSTGRES: &[Field] = &[
    Field::mandatory(
        "hosts",
        Shape::Filled(&Shape::Text(Text {
            pattern: r"[^/?#@, ]+:[0-9]{1,5}",
            form: "write `host:port`",
        })),
        "The primary and its standbys, in any order.",
    ),
    Field::default("database", "oncegate", NAME, "The name of the database."),
    Field::default("user", "oncegate", NAME, "The role that the gateway uses."),
    Field::optional("password", Shape::Password, "The password of the role. Use `${NAME}`."),
    Field::default(
        "connections",
        "2",
        COUNT,
        "The number of connections to a server. One carries many requests at a time. The gateway opens another one for writes.",
    ),
    Field::optional(
        "tls",
        Shape::Section(tls::POSTGRES),
        "Encrypts the connections. Write `{}` to trust the CAs of the system.",
    ),
];
