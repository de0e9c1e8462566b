//! The section `ledger.records`.

use std::time::Duration;

use oncegate_core::{
    section,
    settings::{
        Field, Measure, Shape, Value,
        forms::{COUNT, HOUR, TIMEOUT},
    },
    tls::NameCheck,
};
use oncegate_ledger::{
    postgres::Login,
    section::{
        access::{HOSTS, TLS},
        postgres::{DATABASE, ROLE, ROLE_PASSWORD, URL, read_login},
    },
};

use crate::record_store::{INTERVAL, Pace, PostgresSettings, Settings};

section! {
    fn read(section, min_overlap: Duration);

    struct Records {
        postgres: (Login, usize) = Field::mandatory("postgres", Shape::Section(POSTGRES), "The PostgreSQL servers.") => read_postgres(section),
        timeout: Duration = Field::default(
            "timeout",
            "1s",
            TIMEOUT,
            "How long one server may take to find a response. Then the gateway asks the next one, up to `ledger.timeout`.",
        ),
        overlap: Duration = Field::default(
            "overlap",
            "60s",
            Shape::Number(Measure::Duration, 1..=HOUR),
            "How long a response stays in ZooKeeper after it was copied. Must be at least twice `zookeeper.session_timeout`, and longer than the replication lag. A replaced primary must stop accepting writes within this time.",
        ) => read_overlap(section, min_overlap),
        max_waiting: u32 = Field::default(
            "max_waiting",
            "500000",
            Shape::Number(Measure::Count, 1..=100_000_000),
            "If more responses than this wait in ZooKeeper, for example because PostgreSQL accepts no writes, requests with new keys get 503.",
        ),
        moves: bool = Field::default(
            "move",
            "true",
            Shape::Flag,
            "With `false`, the gateway still finds responses in PostgreSQL, but leaves new ones in ZooKeeper.",
        ),
    }
}

pub const RECORDS: &[Field] = Records::FIELDS;

const POSTGRES: &[Field] = &[
    URL,
    Field::mandatory(
        "hosts",
        HOSTS,
        "The primary and its standbys, in any order. Leave it out with `url`.",
    )
    .unless("url"),
    DATABASE,
    ROLE,
    ROLE_PASSWORD,
    Field::default(
        "connections",
        "2",
        COUNT,
        "The number of connections to a server. One carries many requests at a time. The gateway opens another one for writes.",
    ),
    TLS,
];

pub(super) fn read(
    section: &Value<'_>,
    session_timeout: Duration,
) -> Option<(Settings, NameCheck)> {
    // A gateway that lost the reply to a commit reads the record, up to a session later.
    let Records { postgres: (login, connections), timeout, overlap, max_waiting, moves } =
        Records::read(section, 2 * session_timeout)?;
    let Login { hosts, database, user, password, tls, name_check } = login;
    let password = password.map(|it| it.newest());
    let postgres = PostgresSettings { hosts, database, user, password, connections, tls, timeout };
    let pace = Pace { interval: INTERVAL, overlap, max_waiting, moves };
    Some((Settings { postgres, pace }, name_check))
}

/// Also returns the number of connections.
fn read_postgres(records: &Value<'_>) -> Option<(Login, usize)> {
    let section = records.get("postgres")?;
    if !cfg!(feature = "record-store") {
        section.error("is not built into this program", "turn on the feature `postgres`");
        return None;
    }
    Some((read_login(&section)?, section.count("connections")?))
}

fn read_overlap(records: &Value<'_>, min_overlap: Duration) -> Option<Duration> {
    let overlap = records.duration("overlap")?;
    if overlap < min_overlap {
        records.get("overlap")?.error(
            "is under two `zookeeper.session_timeout`, so a response could leave ZooKeeper while its \
             gateway still looks for it there",
            &format!("write `{}s` or more", min_overlap.as_millis().div_ceil(1000)),
        );
        return None;
    }
    Some(overlap)
}
