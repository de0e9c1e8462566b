-- The table of receipts, for PostgreSQL. It must be in the same database as the payments.
--
--   psql "$DATABASE_URL" -v ON_ERROR_STOP=1 -f receipts.sql -f guards.sql
--
-- The table is called `receipts`. For another name, which can have a schema, run this first in the same
-- session (in psql, with -c before the first -f), and give your middleware the same name:
--
--   SET oncegate.receipts_table = 'billing.oncegate_receipts';
--
-- This file is one statement, so a failure changes nothing. It can run again.
-- It deletes nothing: run clean-up.sql every hour for that.
DO $file$
DECLARE
    chosen text := coalesce(nullif(current_setting('oncegate.receipts_table', true), ''), 'receipts');
    is_ours boolean := count(*) = 6 FROM pg_attribute JOIN pg_class c ON c.oid = attrelid
        WHERE attrelid = to_regclass(chosen) AND relkind IN ('r', 'p')
        AND attname IN ('caller', 'receipt', 'created', 'status', 'headers', 'body')
        AND (attname <> 'body' OR atttypid = 'bytea'::regtype);
BEGIN
    IF is_ours THEN
        RETURN;
    ELSIF to_regclass(chosen) IS NOT NULL THEN
        RAISE USING MESSAGE = chosen || ' exists, and is not a table of oncegate receipts, so nothing was changed',
            HINT = 'Choose another name with: SET oncegate.receipts_table = ''oncegate_receipts''';
    END IF;
    chosen := string_agg(quote_ident(part), '.') FROM unnest(parse_ident(chosen)) part;
    EXECUTE 'CREATE TABLE ' || chosen || $$ (
        caller   text NOT NULL,
        receipt  text NOT NULL CHECK (receipt ~ '^[0-9a-f]{64}$'),
        created  timestamptz NOT NULL DEFAULT now(),
        -- The response. These are null only until the transaction that inserts the row has written it.
        status   integer,
        headers  text, -- JSON: [[name, value], ...]
        body     bytea,
        PRIMARY KEY (caller, receipt)
    )$$;
    EXECUTE 'CREATE INDEX ON ' || chosen || ' (created)';
END $file$;
