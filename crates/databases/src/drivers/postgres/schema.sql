-- Creating a schema needs a right on the database, even with IF NOT EXISTS.
DO $$ BEGIN
  IF to_regnamespace('oncegate_ledger') IS NULL THEN CREATE SCHEMA oncegate_ledger; END IF;
END $$;

CREATE TABLE oncegate_ledger.entry (
  name    bytea PRIMARY KEY,
  version int8  NOT NULL,
  rank    int8  NOT NULL, -- sorts rows by their times
  value   bytea NOT NULL
) WITH (autovacuum_vacuum_scale_factor = 0.02);
-- Every row meets the condition. It keeps a search for a name off this index, which the planner would
-- choose while the table is empty, and then read in full for each key.
CREATE INDEX ON oncegate_ledger.entry (rank, name) WHERE rank <= 9223372036854775807;
DO $$ BEGIN
  ALTER TABLE oncegate_ledger.entry ALTER value SET COMPRESSION lz4;
EXCEPTION WHEN feature_not_supported THEN NULL; -- this server was built without lz4
END $$;

-- With a larger cache, one connection could draw a lower version after another drew a higher one.
CREATE SEQUENCE oncegate_ledger.revision CACHE 1 OWNED BY oncegate_ledger.entry.version;

-- Changes whenever writes may have been lost: with each restart, failover and restore.
CREATE OR REPLACE FUNCTION oncegate_ledger.server_id() RETURNS text LANGUAGE sql AS $$
  SELECT extract(epoch FROM pg_postmaster_start_time())::text || '/'
    || pg_relation_filenode('oncegate_ledger.entry')::text
$$;

-- Survives a restart, but no promotion and no restored dump.
CREATE OR REPLACE FUNCTION oncegate_ledger.lineage() RETURNS text LANGUAGE plpgsql AS $$
BEGIN
  RETURN concat_ws('/', (pg_control_system()).system_identifier,
    left(pg_walfile_name(pg_current_wal_lsn()), 8), 'oncegate_ledger.entry'::regclass::oid,
    current_setting('neon.timeline_id', true));
EXCEPTION WHEN OTHERS THEN RETURN NULL; -- some hosting services refuse these calls
END $$;

-- Runs one batch, if this is the expected server and each guard has its wanted value. Otherwise it
-- returns `refused` with the server's id, and then with the value of each guard.
-- A change expects a version: 0 means absent, -1 only reads, and NULL matches all. No value deletes.
-- The settings keep the plans on the index, even if they were made while the table was small.
CREATE OR REPLACE FUNCTION oncegate_ledger.apply(server text, guards bytea[], wanted bytea[],
  names bytea[], versions int8[], ranks int8[], new_values bytea[])
RETURNS TABLE (outcome text, its_version int8, its_rank int8, its_value bytea) LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off AS $$
DECLARE busy bytea[]; seen bytea[]; here text; next_version int8;
BEGIN
  -- At other levels, the reads below would not see what was committed before the locks.
  IF current_setting('transaction_isolation') <> 'read committed' THEN
    RAISE 'the ledger needs the isolation level read committed' USING HINT = format(
      'run ALTER ROLE %I SET default_transaction_isolation = ''read committed''', current_user);
  END IF;
  SET LOCAL synchronous_commit = on;
  -- Only a warning reveals that the wait for a standby was cancelled.
  SET LOCAL client_min_messages = warning;

  -- The locks never wait, so batches can't deadlock.
  busy := ARRAY(SELECT c.name FROM unnest(names, versions) c (name, expected),
      hashtextextended(encode(c.name, 'hex'), 0) lock
    WHERE NOT CASE c.expected WHEN -1 THEN pg_try_advisory_xact_lock_shared(lock)
      ELSE pg_try_advisory_xact_lock(lock) END);
  seen := ARRAY(SELECT (SELECT value FROM oncegate_ledger.entry WHERE name = guard)
    FROM unnest(guards) guard);
  here := oncegate_ledger.server_id();
  IF server IS DISTINCT FROM here OR seen IS DISTINCT FROM wanted OR busy && guards THEN
    RETURN QUERY SELECT 'refused', NULL::int8, NULL::int8, unnest(convert_to(here, 'UTF8') || seen);
    RETURN;
  END IF;

  -- Drawn before the locks, it could be lower than a version that a name already had.
  next_version := nextval('oncegate_ledger.revision');
  -- Each name is looked up alone, which OFFSET enforces. A join that was planned on a small table would
  -- read all rows for ever. For the same reason, an upsert replaces the rows that exist.
  RETURN QUERY WITH change AS (
    SELECT c.*, stored.*, CASE WHEN c.name = ANY (busy) THEN 'busy'
      WHEN coalesce(old_version, 0) <> c.expected THEN 'found' ELSE 'done' END AS result
    FROM unnest(names, versions, ranks, new_values) WITH ORDINALITY c (name, expected, rank, value, place)
    LEFT JOIN LATERAL (
      SELECT version, rank, CASE WHEN version <> c.expected THEN value END
      FROM oncegate_ledger.entry WHERE name = c.name OFFSET 0
    ) stored (old_version, old_rank, old_value) ON true
  ), deleted AS (
    DELETE FROM oncegate_ledger.entry
    WHERE name = ANY (ARRAY(SELECT name FROM change WHERE result = 'done' AND value IS NULL))
  ), inserted AS (
    INSERT INTO oncegate_ledger.entry SELECT name, next_version, rank, value FROM change
    WHERE result = 'done' AND value IS NOT NULL AND old_version IS NULL
  ), replaced AS (
    INSERT INTO oncegate_ledger.entry SELECT name, next_version, rank, value FROM change
    WHERE result = 'done' AND value IS NOT NULL AND old_version IS NOT NULL
    ON CONFLICT (name) DO UPDATE SET version = excluded.version, rank = excluded.rank, value = excluded.value
  )
  SELECT result, CASE result WHEN 'done' THEN next_version ELSE old_version END, old_rank, old_value
  FROM change ORDER BY place;
END $$;
