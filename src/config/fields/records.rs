//! Describes the fields of `ledger.records`.

use super::{COUNT, HOUR, TIMEOUT, stores, tls};
use crate::settings::{Field, Measure, Shape};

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
    stores::URL.extra(),
    Field::mandatory(
        "hosts",
        stores::HOSTS,
        "The primary and its standbys, in any order. Leave it out with `url`.",
    )
    .unless("url"),
    stores::DATABASE,
    stores::ROLE,
    stores::ROLE_PASSWORD,
    Field::default(
        "connections",
        "2",
        COUNT,
        "The number of connections to a server. One carries many requests at a time. The gateway opens another one for writes.",
    ),
    Field { shape: Shape::Section(tls::RECORDS), ..stores::TLS },
];
