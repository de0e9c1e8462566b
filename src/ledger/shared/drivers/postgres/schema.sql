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
CREATE INDEX ON oncegate_ledger.entry (rank, name);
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
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_hashjoin = off SET enable_mergejoin = off SET jit = off AS $$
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
  RETURN QUERY WITH change AS (
    SELECT c.*, e.version AS old_version, e.rank AS old_rank,
      CASE WHEN coalesce(e.version, 0) <> c.expected THEN e.value END AS old_value,
      CASE WHEN c.name = ANY (busy) THEN 'busy'
        WHEN coalesce(e.version, 0) <> c.expected THEN 'found' ELSE 'done' END AS result
    FROM unnest(names, versions, ranks, new_values) WITH ORDINALITY c (name, expected, rank, value, number)
    LEFT JOIN oncegate_ledger.entry e ON e.name = c.name
  ), inserted AS (
    INSERT INTO oncegate_ledger.entry SELECT c.name, next_version, c.rank, c.value FROM change c
    WHERE c.result = 'done' AND c.value IS NOT NULL AND c.old_version IS NULL
  ), updated AS (
    UPDATE oncegate_ledger.entry e SET version = next_version, rank = c.rank, value = c.value FROM change c
    WHERE c.result = 'done' AND c.value IS NOT NULL AND c.old_version IS NOT NULL AND e.name = c.name
  ), deleted AS (
    DELETE FROM oncegate_ledger.entry e USING change c
    WHERE c.result = 'done' AND c.value IS NULL AND e.name = c.name
  )
  SELECT c.result, CASE c.result WHEN 'done' THEN next_version ELSE c.old_version END, c.old_rank, c.old_value
  FROM change c ORDER BY c.number;
END $$;
