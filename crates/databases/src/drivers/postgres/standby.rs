//! Asks the primary and the other servers how far the standbys are.

use std::time::SystemTime;

use oncegate_ledger::postgres::{Address, Login, Purpose, connect_at, explained};
use tokio_postgres::{Client, Error};

use crate::{
    drivers::{
        standby::{Followers, PEER_TIMEOUT, Peer, judge},
        targets::{Target, ask_all},
    },
    store::{Mark, Standby, StoreError},
};

/// What the connected server reports.
pub(super) struct Primary {
    /// `None` if it takes no writes.
    pub(super) server: Option<String>,
    started: SystemTime,
    /// `None` without a connected standby, because some hosting services refuse to show it.
    position: Option<u64>,
    followers: Followers,
}

/// Without `pg_read_all_stats`, a sender has no state. Logical replication has a database, and a backup
/// replays nothing, so neither counts as a standby.
const PRIMARY: &str = "WITH standby AS ( \
      SELECT (r.flush_lsn - '0/0')::int8 AS position, r.state IS NULL AS is_hidden \
      FROM pg_stat_replication r JOIN pg_stat_activity a USING (pid) \
      WHERE a.datid IS NULL AND (r.state IS NULL OR r.replay_lsn IS NOT NULL)) \
    SELECT CASE WHEN NOT pg_is_in_recovery() THEN oncegate_ledger.server_id() END, \
    pg_postmaster_start_time(), \
    CASE WHEN EXISTS (SELECT FROM standby) AND NOT pg_is_in_recovery() \
      THEN (pg_current_wal_flush_lsn() - '0/0')::int8 END, \
    ARRAY(SELECT CASE WHEN NOT is_hidden THEN coalesce(position, 0) END FROM standby), \
    current_setting('synchronous_standby_names') <> '', \
    EXISTS (SELECT FROM pg_replication_slots WHERE slot_type = 'physical' AND NOT active)";

/// Any role may call these functions.
const PEER: &str = "SELECT pg_is_in_recovery(), pg_postmaster_start_time(), \
    CASE WHEN pg_is_in_recovery() \
      THEN (greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) - '0/0')::int8 END";

async fn ask(login: Login, target: Target, primary: SystemTime) -> Result<Peer, StoreError> {
    let Target { host, address, .. } = &target;
    let (client, _task) =
        connect_at(&login, Purpose::Ledger, host, Address::First, Some(*address)).await?;
    let peer = client.query_typed_one(PEER, &[]).await.and_then(|row| {
        Ok(if row.try_get(0)? {
            Peer::Standby(row.try_get::<_, Option<i64>>(2)?.map(i64::cast_unsigned))
        } else if row.try_get::<_, SystemTime>(1)? == primary {
            Peer::Same
        } else {
            Peer::Primary
        })
    });
    Ok(peer.map_err(|error| explained(Purpose::Ledger, host, &error))?)
}

// === impl Primary ===

impl Primary {
    pub(super) async fn read(client: &Client) -> Result<Self, Error> {
        let row = client.query_typed_one(PRIMARY, &[]).await?;
        let position = |found: Option<i64>| found.map(i64::cast_unsigned);
        Ok(Self {
            server: row.try_get(0)?,
            started: row.try_get(1)?,
            position: position(row.try_get(2)?),
            followers: Followers {
                positions: row.try_get::<_, Vec<_>>(3)?.into_iter().map(position).collect(),
                is_synchronous: row.try_get(4)?,
                expects_one: row.try_get(5)?,
            },
        })
    }

    pub(super) async fn standby(self, login: &Login, mark: &mut Mark) -> Standby {
        mark.position = mark.position.or(self.position);
        let ask = |target| ask(login.clone(), target, self.started);
        judge(mark.position, &self.followers, &ask_all(&login.hosts, PEER_TIMEOUT, ask).await)
    }
}
