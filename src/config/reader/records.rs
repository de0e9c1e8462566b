//! Reads the settings of the record store.

use std::time::Duration;

use super::stores::read_login;
use crate::{
    ledger::{
        postgres::Login,
        records::{INTERVAL, Pace, PostgresSettings, Settings},
        zookeeper::Ensemble,
    },
    settings::Value,
    tls::NameCheck,
};

/// Reads the section `records`.
pub(super) fn read(records: &Value<'_>, ensemble: &Ensemble) -> Option<(Settings, NameCheck)> {
    let postgres = read_postgres(&records.get("postgres")?, records.duration("timeout"));
    let overlap = records.duration("overlap")?;
    // A gateway that lost the reply to a commit reads the record, up to a session later.
    let min_overlap = 2 * ensemble.session_timeout;
    if overlap < min_overlap {
        records.get("overlap")?.error(
            "is under two `zookeeper.session_timeout`, so an answer could leave ZooKeeper while its \
             gateway still looks for it there",
            &format!("write `{}s` or more", min_overlap.as_millis().div_ceil(1000)),
        );
        return None;
    }
    let max_waiting = u32::try_from(records.count("max_waiting")?).ok()?;
    let moves = records.flag("move")?;
    let pace = Pace { interval: INTERVAL, overlap, max_waiting, moves };
    let (postgres, name_check) = postgres?;
    Some((Settings { postgres, pace }, name_check))
}

fn read_postgres(
    section: &Value<'_>,
    timeout: Option<Duration>,
) -> Option<(PostgresSettings, NameCheck)> {
    let Login { hosts, database, user, password, tls, name_check } = read_login(section)?;
    let password = password.map(|it| it.newest());
    let connections = section.count("connections")?;
    let timeout = timeout?;
    Some((
        PostgresSettings { hosts, database, user, password, connections, tls, timeout },
        name_check,
    ))
}
