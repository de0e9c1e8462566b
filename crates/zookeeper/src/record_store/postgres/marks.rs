//! The SQL that writes marks, and checks that a server has all records that a mark stands for.
//!
//! Physical replication loses commits only from the end, so there the mark is enough. Logical
//! replication and partial dumps work by table: they can bring the marks and omit a day's partition.
//!
//! So each copy also commits a *witness* for each day that it writes to. A witness is a pair of
//! rows with the same id and the day's last second: one in `mark`, and an empty one in the day's
//! partition. A server that has only the first lacks records, and none of its marks counts.
//!
//! `mark` keeps the first and the latest witness of each day. These reveal a partition whose
//! replication began too late or ended too early. Their ids begin with seven zero bytes, which no
//! random UUID does. The eighth byte is 1 for a day's first witness, and 2 for the others.
//! Older gateways ignore witnesses, and delete them with the old marks once their day is over.

/// The witnesses of the days that still matter. A partition stays for an hour after its day.
///
/// The array and the scalar subquery fix the plan: one index lookup for each witness, and an
/// estimate too low for JIT compilation.
macro_rules! witnesses {
    () => {
        "(SELECT w.tag, w.at, get_byte(uuid_send(w.tag), 7) = 1 AS is_first, \
           (SELECT true FROM oncegate.record r \
             WHERE r.key = uuid_send(w.tag) AND r.expires_at = w.at LIMIT 1) IS NULL AS is_lost \
         FROM unnest(ARRAY(SELECT m FROM oncegate.mark m \
           WHERE m.tag BETWEEN '00000000-0000-0001-0000-000000000000' \
             AND '00000000-0000-0002-ffff-ffffffffffff' \
           AND m.at > now() - interval '30 minutes')) w) witnesses"
    };
}

/// The names of the partitions that lack records, as an array.
macro_rules! incomplete_partitions {
    () => {
        concat!(
            "ARRAY(SELECT DISTINCT 'record_' || to_char(at AT TIME ZONE 'UTC', 'YYYYMMDD') FROM ",
            witnesses!(),
            " WHERE is_lost ORDER BY 1)"
        )
    };
}

/// Returns whether the mark counts, the key's value, and an id of the server.
macro_rules! look {
    ($($condition:expr),*) => {
        concat!(
            "SELECT EXISTS (SELECT FROM oncegate.mark WHERE tag = $3)",
            $($condition,)*
            ", r.value, pg_postmaster_start_time(), 'oncegate.mark'::regclass::oid \
             FROM (VALUES (1)) one LEFT JOIN LATERAL (SELECT value FROM oncegate.record \
             WHERE key = $1 AND expires_at > $2 ORDER BY expires_at DESC LIMIT 1) r ON true"
        )
    };
}

pub(super) const LOOK: &str = look!();

pub(super) const LOOK_AND_VERIFY: &str = look!(" AND ", incomplete_partitions!(), " = '{}'");

pub(super) const INCOMPLETE_PARTITIONS: &str = concat!("SELECT ", incomplete_partitions!());

/// A server that has been demoted fails this, so that a lagging copy of the marks proves nothing.
pub(super) const HAS: &str = concat!(
    "SELECT current_setting('transaction_read_only') = 'off', \
     EXISTS (SELECT FROM oncegate.mark WHERE tag = $1), \
     EXISTS (SELECT FROM oncegate.mark WHERE tag = $2), ",
    incomplete_partitions!(),
    " = '{}'"
);

/// A new witness never replaces one that shows a loss. Only a copy without records deletes those.
pub(super) const COPY: &str = concat!(
    "WITH days AS (SELECT DISTINCT date_trunc('day', expiry, 'UTC') + interval '23:59:59' AS at \
       FROM unnest($2::timestamptz[]) expiry), \
     earlier AS (SELECT * FROM ",
    witnesses!(),
    " WHERE cardinality($1) = 0 OR at = ANY (ARRAY(SELECT at FROM days))), \
     added AS MATERIALIZED (SELECT ('00000000-0000-000' \
       || CASE WHEN at IN (SELECT at FROM earlier WHERE is_first) THEN '2' ELSE '1' END \
       || right(gen_random_uuid()::text, 18))::uuid AS tag, at FROM days), \
     replaced AS (DELETE FROM oncegate.mark WHERE tag = ANY (ARRAY(SELECT tag FROM earlier \
       WHERE CASE WHEN cardinality($1) = 0 THEN is_lost ELSE NOT (is_lost OR is_first) END))), \
     copied AS (INSERT INTO oncegate.record \
       SELECT * FROM unnest($1::bytea[], $2::timestamptz[], $3::bytea[]) \
       UNION ALL SELECT uuid_send(tag), at, '' FROM added ON CONFLICT DO NOTHING) \
     INSERT INTO oncegate.mark (tag, at) SELECT $4, now() FROM pg_advisory_xact_lock($5) \
       UNION ALL SELECT tag, at FROM added"
);

pub(super) const ADD: &str = "INSERT INTO oncegate.mark (tag) VALUES ($1)";

pub(super) const DROP_OLD: &str = "DELETE FROM oncegate.mark \
    WHERE at < now() - interval '1 day' AND tag IS DISTINCT FROM $1";
