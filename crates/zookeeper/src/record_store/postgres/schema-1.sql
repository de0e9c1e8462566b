-- Creates the schema of oncegate's record store. The owner of the database runs it, with PostgreSQL 14
-- or later.
BEGIN;
CREATE SCHEMA oncegate;
-- One row. `deployment` is filled in by the first gateway: a second root that uses this store is refused.
CREATE TABLE oncegate.store (id uuid NOT NULL DEFAULT gen_random_uuid(), version int NOT NULL, deployment uuid);
INSERT INTO oncegate.store (version) VALUES (1);
-- Committed with the records that were copied with it: a server that has it has them, and all before them.
-- A tag that begins with zeros names an empty row of `record`, and reveals a partition that lacks rows.
CREATE TABLE oncegate.mark (tag uuid PRIMARY KEY, at timestamptz NOT NULL DEFAULT now());
CREATE TABLE oncegate.record (
  key        bytea       NOT NULL,                   -- 32 bytes: a key's id; 16 bytes: an attempt's id, for its large body
  expires_at timestamptz NOT NULL,                   -- by the ensemble's time
  value      bytea       NOT NULL,                   -- as ledger/codec writes it
  PRIMARY KEY (key, expires_at)
) PARTITION BY RANGE (expires_at);
DO $$ BEGIN
  ALTER TABLE oncegate.record ALTER value SET COMPRESSION lz4;
EXCEPTION WHEN feature_not_supported THEN NULL; -- this server was built without lz4
END $$;

-- Waits for no reader and no writer.
CREATE FUNCTION oncegate.add_day(day date) RETURNS void LANGUAGE plpgsql SECURITY DEFINER
  SET search_path = pg_catalog, pg_temp SET timezone = 'UTC' AS $$
DECLARE name text := 'record_' || to_char(day, 'YYYYMMDD');
BEGIN
  IF to_regclass('oncegate.' || name) IS NOT NULL THEN RETURN; END IF;
  EXECUTE format('CREATE TABLE oncegate.%I (LIKE oncegate.record INCLUDING ALL)', name);
  EXECUTE format('ALTER TABLE oncegate.record ATTACH PARTITION oncegate.%I FOR VALUES FROM (%L) TO (%L)', name, day, day + 1);
EXCEPTION WHEN duplicate_table THEN NULL; -- another gateway was first
END $$;

-- The oldest day that is over for an hour, by `before` and by this server's clock. NULL: there is none.
CREATE FUNCTION oncegate.drop_day(before timestamptz) RETURNS text LANGUAGE plpgsql SECURITY DEFINER
  SET search_path = pg_catalog, pg_temp SET timezone = 'UTC' SET lock_timeout = '100ms' AS $$
DECLARE part text;
BEGIN
  SELECT c.relname INTO part FROM pg_inherits i JOIN pg_class c ON c.oid = i.inhrelid
    WHERE i.inhparent = 'oncegate.record'::regclass
      AND to_date(right(c.relname, 8), 'YYYYMMDD') + 1 <= least(before, now()) - interval '1 hour' ORDER BY 1 LIMIT 1;
  IF part IS NOT NULL THEN EXECUTE format('DROP TABLE oncegate.%I', part); END IF;
  RETURN part;
END $$;

-- The gateways' role. Give it a password, or let it use a certificate.
DO $$ BEGIN
  IF NOT EXISTS (SELECT FROM pg_roles WHERE rolname = 'oncegate') THEN CREATE ROLE oncegate LOGIN; END IF;
EXCEPTION
  WHEN duplicate_object OR unique_violation THEN NULL; -- created at the same time for another database
  WHEN insufficient_privilege THEN
    RAISE 'the role oncegate does not exist, and % may not create it', current_user
      USING HINT = 'Let an administrator run: CREATE ROLE oncegate LOGIN';
END $$;
GRANT USAGE ON SCHEMA oncegate TO oncegate;
GRANT SELECT, UPDATE (deployment) ON oncegate.store TO oncegate;
GRANT SELECT, INSERT, DELETE ON oncegate.mark TO oncegate;
GRANT SELECT, INSERT ON oncegate.record TO oncegate;
REVOKE ALL ON FUNCTION oncegate.add_day, oncegate.drop_day FROM public;
GRANT EXECUTE ON FUNCTION oncegate.add_day, oncegate.drop_day TO oncegate;
COMMIT;
