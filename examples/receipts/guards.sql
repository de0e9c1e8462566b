-- Guards for the table of receipts, for PostgreSQL 14 or later. Run this file after receipts.sql, as
-- the table's owner. It works with any middleware and on a table with rows. Run it again to upgrade.
--
-- If the table is not called `receipts`, first set its name in the same session, as for receipts.sql:
--
--   SET oncegate.receipts_table = 'billing.oncegate_receipts';
--
-- This file is one statement, so a failure changes nothing. It creates everything in the table's schema.
DO $file$
DECLARE
    chosen text := coalesce(nullif(current_setting('oncegate.receipts_table', true), ''), 'receipts');
    is_ours boolean := count(*) = 6 FROM pg_attribute JOIN pg_class c ON c.oid = attrelid
        WHERE attrelid = to_regclass(chosen) AND relkind IN ('r', 'p')
        AND attname IN ('caller', 'receipt', 'created', 'status', 'headers', 'body')
        AND (attname <> 'body' OR atttypid = 'bytea'::regtype);
    target regclass := to_regclass(chosen);
    short text := relname FROM pg_class WHERE oid = target;
    home text := relnamespace::regnamespace || '.' FROM pg_class WHERE oid = target;
    -- Each table has its own sequence and functions, because two tables can have different owners.
    prefix text := CASE short WHEN 'receipts' THEN 'receipt_' ELSE short || '_receipt_' END;
    drill text := home || quote_ident(prefix || 'drill');
    whole text := home || quote_ident(prefix || 'is_whole');
    opened text := home || quote_ident(prefix || 'opened');
    required text := home || 'receipt_required';
    -- Each function of each version of this file contains one of these texts.
    signature text := 'oncegate[. ]receipt|before the receipt has its response';
    has_index boolean := bool_or(indisvalid) FROM pg_index JOIN pg_attribute ON attrelid = indrelid AND attnum = indkey[0]
        WHERE indrelid = target AND attname = 'receipt' AND indnkeyatts = 1
        AND indisunique AND indimmediate AND indpred IS NULL;
    taken text;
BEGIN
    IF NOT is_ours THEN
        RAISE USING MESSAGE = chosen || ' is missing, or is not a table of oncegate receipts, so nothing was changed',
            HINT = 'Run receipts.sql first. Set oncegate.receipts_table to the same name for each file.';
    END IF;
    IF octet_length(short) > 46 THEN
        RAISE 'the name of the table has more than 46 bytes; choose a shorter one';
    END IF;
    SELECT 'the function ' || oid::regprocedure INTO taken FROM pg_proc WHERE prosrc !~ signature
        AND oid IN (to_regprocedure(drill || '()'), to_regprocedure(whole || '()'), to_regprocedure(opened || '()'))
    UNION ALL SELECT 'the trigger ' || tgname FROM pg_trigger JOIN pg_proc p ON p.oid = tgfoid
        WHERE tgrelid = target AND tgname IN ('drill', 'whole', 'opened') AND prosrc !~ signature
    UNION ALL SELECT 'the relation ' || drill FROM pg_class c WHERE oid = to_regclass(drill) AND NOT EXISTS (
        SELECT FROM pg_depend WHERE classid = c.tableoid AND objid = c.oid AND refobjid = target AND relkind = 'S');
    IF taken IS NOT NULL THEN
        RAISE USING MESSAGE = taken || ' exists, and is not a guard of ' || chosen || ', so nothing was changed',
            HINT = 'Rename it, or choose another name for the table of receipts.';
    END IF;

    -- 1. A receipt runs once, even if two servers name its caller differently. A middleware must insert
    -- with `ON CONFLICT DO NOTHING`, without a list of columns, so that it covers both indexes.
    -- Payments wait while the index is built. For a large table, first build it with CONCURRENTLY.
    IF NOT has_index THEN
        RAISE 'the unique index on receipt is incomplete; drop it, and run this file again';
    ELSIF has_index IS NULL THEN
        EXECUTE 'CREATE UNIQUE INDEX ' || CASE WHEN to_regclass(home || quote_ident(short || '_receipt_key')) IS NULL
            THEN quote_ident(short || '_receipt_key') ELSE '' END || ' ON ' || target || ' (receipt)';
    END IF;

    -- 2. The drill of `oncegate receipts verify`: the first attempt of a receipt that begins with 32 zeros
    -- fails after its handler, as in a crash. A sequence remembers the latest drill, because it survives
    -- the rollback. The function runs as its owner, so the API's role needs no further rights.
    -- The gateway's receipts are hashes, so no client can cause a drill, or the hold below.
    EXECUTE 'CREATE SEQUENCE IF NOT EXISTS ' || drill || ' MINVALUE -1 OWNED BY ' || target || '.receipt';
    EXECUTE 'CREATE OR REPLACE FUNCTION ' || drill || $$() RETURNS trigger LANGUAGE plpgsql
    SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $body$
    DECLARE
        memory text := quote_ident(TG_TABLE_SCHEMA) || '.' || quote_ident($$ || quote_literal(prefix || 'drill') || $$);
        mark bigint := ('x' || right(NEW.receipt, 15))::bit(60)::bigint;
        latest bigint;
    BEGIN
        EXECUTE 'SELECT last_value FROM ' || memory INTO latest;
        IF mark <> latest AND NEW.receipt !~ '^0{32}f{14}' THEN
            PERFORM setval(memory, mark);
            RAISE 'this attempt fails on purpose, as a drill of oncegate receipts verify';
        END IF;
        RETURN NULL;
    END $body$ $$;
    EXECUTE 'REVOKE ALL ON FUNCTION ' || drill || '() FROM PUBLIC';
    EXECUTE 'CREATE OR REPLACE TRIGGER drill AFTER INSERT OR UPDATE OF status ON ' || target || $$ FOR EACH ROW
        WHEN (NEW.status IS NOT NULL AND NEW.receipt ~ '^0{32}') EXECUTE FUNCTION $$ || drill || '()';

    -- 3. A receipt can't commit without its response. So a handler's own COMMIT fails, and rolls its
    -- payment back. `SET CONSTRAINTS ALL IMMEDIATE` fails in the same way; name the constraints instead.
    EXECUTE 'CREATE OR REPLACE FUNCTION ' || whole || $$() RETURNS trigger LANGUAGE plpgsql AS $body$
    DECLARE lacks_response boolean;
    BEGIN
        EXECUTE 'SELECT status IS NULL FROM ' || TG_RELID::regclass || ' WHERE caller = $1 AND receipt = $2'
        INTO lacks_response USING NEW.caller, NEW.receipt;
        IF lacks_response THEN
            RAISE 'the handler commits by itself, before the receipt has its response; use a savepoint';
        END IF;
        -- The hold of `oncegate receipts verify`: two digits say how many seconds the commit waits, at most 10.
        IF starts_with(NEW.receipt, repeat('0', 32) || repeat('f', 14)) THEN
            PERFORM pg_sleep(least(substr(NEW.receipt, 47, 2)::integer, 10));
        END IF;
        RETURN NULL;
    END $body$ $$;
    IF NOT EXISTS (SELECT FROM pg_trigger
        WHERE tgrelid = target AND tgname = 'whole' AND tgfoid = to_regprocedure(whole || '()')) THEN
        -- A table that was renamed or moved still calls the function with its former name.
        IF EXISTS (SELECT FROM pg_trigger WHERE tgrelid = target AND tgname = 'whole') THEN
            EXECUTE 'DROP TRIGGER whole ON ' || target;
        END IF;
        EXECUTE 'CREATE CONSTRAINT TRIGGER whole AFTER INSERT ON ' || target
            || ' INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION ' || whole || '()';
    END IF;

    -- 4. Optional: with this line, a table refuses writes outside the transaction of a receipt.
    --
    --   CREATE TRIGGER guard BEFORE INSERT OR UPDATE OR DELETE ON payments EXECUTE FUNCTION receipt_required();
    --
    -- Jobs, migrations and routes without receipts must then run `SET LOCAL oncegate.receipt = 'job'`.
    EXECUTE 'CREATE OR REPLACE FUNCTION ' || opened || $$() RETURNS trigger LANGUAGE plpgsql AS $body$
    BEGIN
        PERFORM set_config('oncegate.receipt', 'open', true);
        RETURN NULL;
    END $body$ $$;
    EXECUTE 'CREATE OR REPLACE TRIGGER opened AFTER INSERT ON ' || target
        || ' FOR EACH ROW EXECUTE FUNCTION ' || opened || '()';
    -- All tables of receipts in a schema share this function.
    IF to_regprocedure(required || '()') IS NULL THEN
        EXECUTE 'CREATE FUNCTION ' || required || $$() RETURNS trigger LANGUAGE plpgsql AS $body$
        BEGIN
            IF coalesce(current_setting('oncegate.receipt', true), '') = '' THEN
                RAISE USING MESSAGE = 'a write to ' || TG_TABLE_NAME || ' is outside the transaction of a receipt';
            END IF;
            -- In a trigger FOR EACH ROW, null would skip the write.
            RETURN coalesce(NEW, OLD);
        END $body$ $$;
    ELSIF (SELECT prosrc !~ signature FROM pg_proc WHERE oid = to_regprocedure(required || '()')) THEN
        RAISE WARNING USING MESSAGE = required || '() is your own function and was not changed, so it guards no table';
    END IF;
END $file$;
