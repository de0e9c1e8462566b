-- Lets gateways erase stored responses, for `oncegate keys erase`. The owner of the schema runs it. It
-- can run while gateways serve, and more than once.
BEGIN;
-- Writes the row even if it is missing, so that a late copy of the response finds its place taken.
CREATE OR REPLACE FUNCTION oncegate.erase(id bytea, expiry timestamptz, tombstone bytea, bodies bytea[])
  RETURNS void LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
  INSERT INTO oncegate.record VALUES (id, expiry, tombstone)
    ON CONFLICT (key, expires_at) DO UPDATE SET value = excluded.value;
  -- Earlier uses of the key, which have expired.
  UPDATE oncegate.record SET value = tombstone WHERE key = id AND expires_at < expiry;
  DELETE FROM oncegate.record WHERE key = ANY (bodies) AND length(key) = 16;
$$;
REVOKE ALL ON FUNCTION oncegate.erase FROM public;
GRANT EXECUTE ON FUNCTION oncegate.erase TO oncegate;
COMMIT;
