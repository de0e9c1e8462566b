-- Guards for the table of receipts, for PostgreSQL 14 or later. Run this file after receipts.sql, as
-- the table's owner. It works with any middleware and on a table with rows, and it can run again.

-- 1. A receipt runs once, even if two servers name its caller differently. A middleware must insert
-- with `ON CONFLICT DO NOTHING`, without a list of columns, so that it covers both indexes.
-- Payments wait while the index is built. For a large table, first run this line with CONCURRENTLY.
CREATE UNIQUE INDEX IF NOT EXISTS receipts_receipt_key ON receipts (receipt);
DO $$ BEGIN
    IF NOT (SELECT indisvalid FROM pg_index WHERE indexrelid = 'receipts_receipt_key'::regclass) THEN
        RAISE 'the index receipts_receipt_key is incomplete; drop it, and run this file again';
    END IF;
END $$;

-- 2. The drill of `oncegate receipts verify`: the first attempt of a receipt that begins with 32 zeros
-- fails after its handler, as in a crash. A sequence remembers the latest drill, because it survives
-- the rollback. The function runs as its owner, so the API's role needs no further rights.
CREATE SEQUENCE IF NOT EXISTS receipt_drill MINVALUE -1 OWNED BY receipts.receipt;
CREATE OR REPLACE FUNCTION receipt_drill() RETURNS trigger LANGUAGE plpgsql
SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    memory text := quote_ident(TG_TABLE_SCHEMA) || '.receipt_drill';
    mark bigint := ('x' || right(NEW.receipt, 15))::bit(60)::bigint;
    latest bigint;
BEGIN
    EXECUTE 'SELECT last_value FROM ' || memory INTO latest;
    IF mark <> latest THEN
        PERFORM setval(memory, mark);
        RAISE 'this attempt fails on purpose, as a drill of oncegate receipts verify';
    END IF;
    RETURN NULL;
END $$;
REVOKE ALL ON FUNCTION receipt_drill() FROM PUBLIC;
CREATE OR REPLACE TRIGGER drill AFTER INSERT OR UPDATE OF status ON receipts FOR EACH ROW
WHEN (NEW.status IS NOT NULL AND NEW.receipt ~ '^0{32}') EXECUTE FUNCTION receipt_drill();

-- 3. A receipt can't commit without its response. So a handler's own COMMIT fails, and rolls its
-- payment back. `SET CONSTRAINTS ALL IMMEDIATE` fails in the same way; name the constraints instead.
CREATE OR REPLACE FUNCTION receipt_is_whole() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE lacks_response boolean;
BEGIN
    EXECUTE 'SELECT status IS NULL FROM ' || TG_RELID::regclass || ' WHERE caller = $1 AND receipt = $2'
    INTO lacks_response USING NEW.caller, NEW.receipt;
    IF lacks_response THEN
        RAISE 'the handler commits by itself, before the receipt has its response; use a savepoint';
    END IF;
    RETURN NULL;
END $$;
DO $$ BEGIN
    IF NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = 'receipts'::regclass AND tgname = 'whole') THEN
        CREATE CONSTRAINT TRIGGER whole AFTER INSERT ON receipts INITIALLY DEFERRED
        FOR EACH ROW EXECUTE FUNCTION receipt_is_whole();
    END IF;
END $$;

-- 4. Optional: with this line, a table refuses writes outside the transaction of a receipt.
--
--   CREATE TRIGGER guard BEFORE INSERT OR UPDATE OR DELETE ON payments EXECUTE FUNCTION receipt_required();
--
-- Jobs, migrations and routes without receipts must then run `SET LOCAL oncegate.receipt = 'job'`.
CREATE OR REPLACE FUNCTION receipt_opened() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    PERFORM set_config('oncegate.receipt', 'open', true);
    RETURN NULL;
END $$;
CREATE OR REPLACE TRIGGER opened AFTER INSERT ON receipts FOR EACH ROW EXECUTE FUNCTION receipt_opened();
CREATE OR REPLACE FUNCTION receipt_required() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF coalesce(current_setting('oncegate.receipt', true), '') = '' THEN
        RAISE USING MESSAGE = 'a write to ' || TG_TABLE_NAME || ' is outside the transaction of a receipt';
    END IF;
    -- In a trigger FOR EACH ROW, null would skip the write.
    RETURN coalesce(NEW, OLD);
END $$;
