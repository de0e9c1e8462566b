//! Checks every server, for `oncegate doctor`.

use std::{
    collections::HashSet,
    time::{Duration, SystemTime},
};

use oncegate_ledger::{
    Finding,
    postgres::{Address, Login, Purpose, connect_at, ensure_postgres, explained},
};
use tokio_postgres::{Client, Error};

use super::schema;
use crate::{
    drivers::{
        standby::HIDDEN_POSITIONS,
        targets::{Answer, Target, ask_all},
    },
    store::{MAX_LOGIN, StoreError},
    trouble::TWO_PRIMARIES_WARNING,
};

/// What a server reports about itself.
struct Server {
    release: String,
    takes_writes: bool,
    /// Equal for two poolers in front of one server.
    started: SystemTime,
    offers_tls: bool,
    isolation: String,
    has_autovacuum: bool,
    synchronous_standby_names: String,
    standbys: i64,
    /// Those whose positions the role may not see.
    hidden_standbys: i64,
    oldest_snapshot: Option<Snapshot>,
    missing_rights: Vec<String>,
}

/// Keeps the server from removing old versions of the ledger's rows.
struct Snapshot {
    /// In transactions.
    age: i32,
    holder: String,
    /// Whether it affects all databases of the server.
    is_server_wide: bool,
}

/// How long one host may take for all questions.
const TIMEOUT: Duration = Duration::from_secs(10);

/// In transactions. An older snapshot keeps so many versions of a session's row that batches slow down.
const MAX_SNAPSHOT_AGE: i32 = 10_000;

/// Any role may read these columns. The sessions of autovacuum have no user, and their snapshots hold
/// nothing back.
///
/// A reader affects only its own database. But an open write in any database makes each new snapshot as
/// old as itself, even that of this query. So among holders of the same age, the write is the cause.
const SERVER: &str = "SELECT split_part(current_setting('server_version'), ' ', 1), \
    current_setting('transaction_read_only') = 'off', pg_postmaster_start_time(), \
    current_setting('ssl') = 'on', current_setting('default_transaction_isolation'), \
    current_setting('autovacuum') = 'on', current_setting('synchronous_standby_names'), \
    (SELECT count(*) FROM pg_stat_replication), \
    (SELECT count(*) FROM pg_stat_replication WHERE state IS NULL), \
    oldest.age, oldest.holder, oldest.is_server_wide \
    FROM (SELECT) always LEFT JOIN ( \
      SELECT age(backend_xmin) AS age, 'process ' || pid AS holder, \
          datname IS NULL AS is_server_wide, false AS is_write \
        FROM pg_stat_activity \
        WHERE usesysid IS NOT NULL AND coalesce(datname = current_database(), true) \
      UNION ALL SELECT age(xmin), 'replication slot ' || slot_name, true, false \
        FROM pg_replication_slots \
      UNION ALL SELECT age(backend_xid), 'process ' || pid, true, true FROM pg_stat_activity \
      UNION ALL SELECT age(transaction), 'prepared transaction ' || gid, true, true \
        FROM pg_prepared_xacts \
      ORDER BY age DESC NULLS LAST, is_write DESC LIMIT 1) oldest ON oldest.age IS NOT NULL";

/// Finds the objects by their ids, because their names need a right on the schema.
const MISSING_RIGHTS: &str = "SELECT ARRAY( \
    SELECT 'USAGE on oncegate_ledger' WHERE NOT has_schema_privilege(n.oid, 'USAGE') \
    UNION ALL SELECT needed || ' on ' || relname \
      FROM pg_class c, unnest('{SELECT,INSERT,UPDATE,DELETE}'::text[]) needed \
      WHERE relnamespace = n.oid AND relname = 'entry' AND NOT has_table_privilege(c.oid, needed) \
    UNION ALL SELECT 'USAGE on ' || relname FROM pg_sequence JOIN pg_class c ON c.oid = seqrelid \
      WHERE relnamespace = n.oid AND NOT has_sequence_privilege(seqrelid, 'USAGE') \
    UNION ALL SELECT 'EXECUTE on ' || proname FROM pg_proc p \
      WHERE pronamespace = n.oid AND NOT has_function_privilege(p.oid, 'EXECUTE')) \
    FROM pg_namespace n WHERE nspname = 'oncegate_ledger'";

pub(super) async fn examine(login: &Login) -> Vec<Finding> {
    let mut findings = Vec::new();
    let answers = ask_all(&login.hosts, TIMEOUT, |target| ask(login.clone(), target)).await;
    let primaries = primaries(&answers);
    let lists_standby = answers.iter().flat_map(|it| &it.result).any(|it| !it.takes_writes);
    for answer in answers {
        let subject = format!("postgres {}", answer.name());
        match answer.result {
            Ok(server) => {
                findings.extend(server.findings(login, &subject));
                if !lists_standby
                    && server.hidden_standbys > 0
                    && server.synchronous_standby_names.is_empty()
                {
                    let effect = "a stopping gateway can't wait for a standby";
                    findings.push(Finding::warn(subject, format!("{effect}: {HIDDEN_POSITIONS}")));
                }
            }
            Err(error) => findings.push(error.into_finding(subject)),
        }
    }
    let wrong = match primaries.as_slice() {
        [] => "no server takes writes, so protected requests get 503".to_owned(),
        [_] => return findings,
        several => all_take_writes(several),
    };
    findings.push(Finding::fail("postgres", wrong));
    findings
}

/// Also notices a primary without the schema, which has no status.
pub(super) async fn ensure_one_primary(login: &Login) -> Result<(), StoreError> {
    let answers = ask_all(&login.hosts, MAX_LOGIN, |target| ask(login.clone(), target)).await;
    match primaries(&answers).as_slice() {
        [] | [_] => Ok(()),
        several => Err(StoreError::Unusable(all_take_writes(several))),
    }
}

/// Has one name for each server that takes writes.
fn primaries(answers: &[Answer<Server>]) -> Vec<String> {
    let mut starts = HashSet::new();
    let mut is_new = |server: &Server| server.takes_writes && starts.insert(server.started);
    answers
        .iter()
        .filter(|it| it.result.as_ref().is_ok_and(&mut is_new))
        .map(Answer::name)
        .collect()
}

fn all_take_writes(names: &[String]) -> String {
    let names = names.join(", ");
    format!(
        "{names} all take writes; stop those that have been replaced, or have come back empty; \
         {TWO_PRIMARIES_WARNING}"
    )
}

async fn ask(login: Login, target: Target) -> Result<Server, StoreError> {
    let Target { host, address, .. } = &target;
    let (client, _task) =
        connect_at(&login, Purpose::Ledger, host, Address::First, Some(*address)).await?;
    ensure_postgres(&client, Purpose::Ledger, host).await?;
    let has_schema = schema::exists(&client, host).await?;
    let server = Server::read(&client, has_schema).await;
    Ok(server.map_err(|error| explained(Purpose::Ledger, host, &error))?)
}

// === impl Server ===

impl Server {
    async fn read(client: &Client, has_schema: bool) -> Result<Self, Error> {
        let row = client.query_typed_one(SERVER, &[]).await?;
        let oldest_snapshot = match row.try_get(9)? {
            Some(age) => {
                Some(Snapshot { age, holder: row.try_get(10)?, is_server_wide: row.try_get(11)? })
            }
            None => None,
        };
        Ok(Self {
            release: row.try_get(0)?,
            takes_writes: row.try_get(1)?,
            started: row.try_get(2)?,
            offers_tls: row.try_get(3)?,
            isolation: row.try_get(4)?,
            has_autovacuum: row.try_get(5)?,
            synchronous_standby_names: row.try_get(6)?,
            standbys: row.try_get(7)?,
            hidden_standbys: row.try_get(8)?,
            oldest_snapshot,
            missing_rights: if has_schema {
                client.query_typed_one(MISSING_RIGHTS, &[]).await?.try_get(0)?
            } else {
                Vec::new()
            },
        })
    }

    fn findings(&self, login: &Login, subject: &str) -> Vec<Finding> {
        let role = if self.takes_writes { "primary" } else { "standby" };
        let about = Finding::ok(subject, format!("PostgreSQL {} ({role})", self.release));
        let failures = self.failures(login).into_iter().map(|it| Finding::fail(subject, it));
        let warnings = self.warnings(login).into_iter().map(|it| Finding::warn(subject, it));
        [about].into_iter().chain(failures).chain(warnings).collect()
    }

    fn failures(&self, Login { user, .. }: &Login) -> Vec<String> {
        let mut failures = Vec::new();
        if !self.missing_rights.is_empty() {
            failures.push(format!(
                "{user} lacks {}; run the grants at the end of `oncegate ledger schema`",
                self.missing_rights.join(", ")
            ));
        }
        if self.isolation != "read committed" {
            failures.push(format!(
                "transactions are {}; run ALTER ROLE \"{user}\" SET default_transaction_isolation \
                 = 'read committed'",
                self.isolation
            ));
        }
        failures
    }

    fn warnings(&self, login: &Login) -> Vec<String> {
        let mut warnings = Vec::new();
        if self.offers_tls && login.tls.is_none() {
            warnings.push(
                "offers TLS, but the connection is not encrypted; add `sslmode=require` to \
                 ledger.postgres.url, or set ledger.postgres.tls"
                    .to_owned(),
            );
        }
        if !self.takes_writes {
            return warnings;
        }
        warnings.extend(
            about_standbys(self.standbys > 0, &self.synchronous_standby_names).map(Into::into),
        );
        if !self.has_autovacuum {
            warnings.push("the table grows without end; set `autovacuum = on`".to_owned());
        }
        if let Some(Snapshot { age, holder, is_server_wide }) = &self.oldest_snapshot
            && *age >= MAX_SNAPSHOT_AGE
        {
            let place = if *is_server_wide { "server" } else { "database" };
            warnings.push(format!(
                "{holder} holds a snapshot that is {age} transactions old, which slows every \
                 request; end it, or give the ledger a {place} of its own"
            ));
        }
        warnings
    }
}

fn about_standbys(has_standbys: bool, synchronous_names: &str) -> Option<&'static str> {
    match (has_standbys, synchronous_names) {
        (true, "") => Some(
            "its standbys are asynchronous, so a failover can lose the keys of a gateway that dies \
             with it, and then needs an operator; set synchronous_standby_names",
        ),
        (false, "") | (true, _) => None,
        (false, _) => Some(
            "synchronous_standby_names is set, but no standby is connected, so commits wait and \
             protected requests get 503; start the standby",
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_synchronous_standby_that_is_missing_is_a_warning() {
        assert!(about_standbys(false, "db2").unwrap().contains("no standby is connected"));
        assert_eq!((about_standbys(true, "db2"), about_standbys(false, "")), (None, None));
    }
}
