//! The statement behind each call. None is prepared, so that they work through a pooler.

use bytes::Bytes;
use oncegate_core::domain::Timestamp;
use tokio_postgres::{
    Client, Error,
    types::{ToSql, Type},
};

use crate::store::{
    Applied, Batch, ChangeResult, Expect, MAX_GROWN_CHANGES, Range, Row, Scan, Status,
};

type Parameters<'a> = [(&'a (dyn ToSql + Sync), Type)];

const APPLY: &str = "SELECT * FROM oncegate_ledger.apply($1, $2, $3, $4, $5, $6, $7)";

const READ: &str =
    "SELECT name, version, rank, value FROM oncegate_ledger.entry WHERE name = ANY ($1)";

const STATUS: &str = "SELECT current_setting('transaction_read_only') = 'off', \
    oncegate_ledger.server_id(), oncegate_ledger.lineage(), \
    split_part(current_setting('server_version'), ' ', 1), \
    (extract(epoch FROM clock_timestamp()) * 1000)::int8, pg_total_relation_size(oid), \
    current_setting('fsync') = 'off' AND current_setting('neon.timeline_id', true) IS NULL, \
    relpersistence <> 'p', current_setting('synchronous_standby_names') <> '', \
    current_setting('max_locks_per_transaction')::int8 * current_setting('max_connections')::int8 \
    FROM pg_class WHERE oid = 'oncegate_ledger.entry'::regclass";

/// `setval` needs another right, and could go back behind a version that another gateway has drawn.
const RAISE: &str = "SELECT coalesce(max(nextval('oncegate_ledger.revision')), $1) >= $1 \
    FROM generate_series(1, least($1 - nextval('oncegate_ledger.revision'), 100000))";

/// Returns whether it has reached `version`.
pub(super) async fn raise(client: &Client, version: u64) -> Result<bool, Error> {
    client.query_typed_one(RAISE, &[(&version.cast_signed(), Type::INT8)]).await?.try_get(0)
}

pub(super) async fn apply(client: &Client, batch: &Batch) -> Result<Applied, Error> {
    let (guards, wanted): (Vec<&[u8]>, Vec<Option<&[u8]>>) =
        batch.guards.iter().map(|(name, value)| (&name[..], value.as_deref())).unzip();
    let (names, versions): (Vec<&[u8]>, Vec<Option<i64>>) =
        batch.changes.iter().map(|change| (&change.name[..], expected(change.expect))).unzip();
    let puts = batch.changes.iter().map(|change| change.put.as_ref());
    let (ranks, values): (Vec<Option<i64>>, Vec<Option<&[u8]>>) =
        puts.map(|put| put.map(|(rank, value)| (*rank, &value[..])).unzip()).unzip();
    let parameters: &Parameters<'_> = &[
        (&batch.server, Type::TEXT),
        (&guards, Type::BYTEA_ARRAY),
        (&wanted, Type::BYTEA_ARRAY),
        (&names, Type::BYTEA_ARRAY),
        (&versions, Type::INT8_ARRAY),
        (&ranks, Type::INT8_ARRAY),
        (&values, Type::BYTEA_ARRAY),
    ];
    let rows = client.query_typed(APPLY, parameters).await?;
    match rows.split_first() {
        Some((first, guards)) if first.try_get::<_, &str>(0)? == "refused" => {
            let value = |row: &tokio_postgres::Row| {
                Ok(row.try_get::<_, Option<&[u8]>>(3)?.map(Bytes::copy_from_slice))
            };
            Ok(Applied::Refused {
                server: String::from_utf8_lossy(first.try_get(3)?).into_owned(),
                guards: guards.iter().map(value).collect::<Result<_, Error>>()?,
            })
        }
        Some(_) | None => rows.iter().map(outcome).collect::<Result<_, _>>().map(Applied::Yes),
    }
}

/// The version as the function expects it.
fn expected(expect: Expect) -> Option<i64> {
    match expect {
        Expect::Absent => Some(0),
        Expect::Version { version, .. } => Some(version.cast_signed()),
        Expect::Any { .. } => None,
        Expect::Nothing => Some(-1),
    }
}

fn outcome(row: &tokio_postgres::Row) -> Result<ChangeResult, Error> {
    Ok(match (row.try_get(0)?, row.try_get::<_, Option<i64>>(1)?) {
        ("done", Some(version)) => ChangeResult::Done(version.cast_unsigned()),
        ("found", Some(_)) => ChangeResult::Found(Some(stored(row)?)),
        ("found", None) => ChangeResult::Found(None),
        _ => ChangeResult::Busy,
    })
}

/// Reads the version, the rank and the value, which follow the first column.
fn stored(row: &tokio_postgres::Row) -> Result<Row, Error> {
    Ok(Row {
        version: row.try_get::<_, i64>(1)?.cast_unsigned(),
        rank: row.try_get(2)?,
        value: Bytes::copy_from_slice(row.try_get(3)?),
    })
}

fn named(rows: &[tokio_postgres::Row]) -> Result<Vec<(Bytes, Row)>, Error> {
    rows.iter().map(|row| Ok((Bytes::copy_from_slice(row.try_get(0)?), stored(row)?))).collect()
}

pub(super) async fn read(client: &Client, names: &[Bytes]) -> Result<Vec<Option<Row>>, Error> {
    let wanted: Vec<&[u8]> = names.iter().map(|name| &name[..]).collect();
    let found = named(&client.query_typed(READ, &[(&wanted, Type::BYTEA_ARRAY)]).await?)?;
    let row_of = |wanted| found.iter().find(|(name, _)| name == wanted).map(|(_, row)| row.clone());
    Ok(names.iter().map(row_of).collect())
}

pub(super) async fn scan(client: &Client, scan: &Scan) -> Result<Vec<(Bytes, Row)>, Error> {
    let (from, to) = match &scan.range {
        Range::Names { from, to } => ((0, &from[..]), (0, &to[..])),
        Range::Ranks { from, to, .. } => ((from.0, &from.1[..]), (to.0, &to.1[..])),
    };
    let limit = i64::try_from(scan.limit).unwrap_or(i64::MAX);
    let parameters: &Parameters<'_> = &[
        (&from.0, Type::INT8),
        (&from.1, Type::BYTEA),
        (&to.0, Type::INT8),
        (&to.1, Type::BYTEA),
        (&limit, Type::INT8),
    ];
    named(&client.query_typed(&scan_statement(scan), parameters).await?)
}

/// The subquery hides the limit from the planner, which then follows the index. With old statistics,
/// it could otherwise expect less than a page, and sort the whole range.
pub(super) fn scan_statement(scan: &Scan) -> String {
    // The last condition is that of the index.
    const RANKS: &str =
        "(rank, name) >= ($1, $2) AND (rank, name) < ($3, $4) AND rank <= 9223372036854775807";
    let (range, order) = match scan.range {
        Range::Names { .. } => ("name >= $2 AND name < $4", "name"),
        Range::Ranks { descending: false, .. } => (RANKS, "rank, name"),
        Range::Ranks { descending: true, .. } => (RANKS, "rank DESC, name DESC"),
    };
    let value = if scan.with_values { "value" } else { "''::bytea" };
    format!(
        "SELECT name, version, rank, {value} FROM oncegate_ledger.entry WHERE {range} \
         ORDER BY {order} LIMIT (SELECT $5)"
    )
}

/// `None` if the server takes no writes.
pub(super) async fn status(client: &Client, host: &str) -> Result<Option<Status>, Error> {
    let row = client.query_typed_one(STATUS, &[]).await?;
    if !row.try_get::<_, bool>(0)? {
        return Ok(None);
    }
    let mut unsafe_settings = Vec::new();
    if row.try_get(6)? {
        unsafe_settings.push("fsync is off; set `fsync = on` in postgresql.conf".to_owned());
    }
    if row.try_get(7)? {
        let remedy = "run `ALTER TABLE oncegate_ledger.entry SET LOGGED`";
        unsafe_settings.push(format!("the ledger's table is unlogged; {remedy}"));
    }
    Ok(Some(Status {
        server: row.try_get(1)?,
        lineage: row.try_get(2)?,
        address: host.to_owned(),
        release: row.try_get(3)?,
        clock: Some(Timestamp::from_millis(row.try_get::<_, i64>(4)?.cast_unsigned())),
        size: row.try_get::<_, i64>(5)?.cast_unsigned(),
        is_synchronous: row.try_get(8)?,
        max_changes: MAX_GROWN_CHANGES,
        locks: Some(usize::try_from(row.try_get::<_, i64>(9)?).unwrap_or(0)),
        unsafe_settings,
        ..Status::default()
    }))
}
