-- Deletes old receipts. Run it every hour:
--
--   psql "$DATABASE_URL" -v ON_ERROR_STOP=1 -f clean-up.sql
--
-- If the table is not called `receipts`, first set its name in the same session, as for receipts.sql:
--
--   SET oncegate.receipts_table = 'billing.oncegate_receipts';
DO $file$
DECLARE
    chosen text := coalesce(nullif(current_setting('oncegate.receipts_table', true), ''), 'receipts');
    -- The longer of 7 days and the route's receipts.within, plus its retention.completed (1 day), plus a margin.
    keep interval := '9 days';
    is_ours boolean := count(*) = 6 FROM pg_attribute JOIN pg_class c ON c.oid = attrelid
        WHERE attrelid = to_regclass(chosen) AND relkind IN ('r', 'p')
        AND attname IN ('caller', 'receipt', 'created', 'status', 'headers', 'body')
        AND (attname <> 'body' OR atttypid = 'bytea'::regtype);
BEGIN
    IF NOT is_ours THEN
        RAISE USING MESSAGE = chosen || ' is missing, or is not a table of oncegate receipts, so nothing was changed',
            HINT = 'Run receipts.sql first. Set oncegate.receipts_table to the same name for each file.';
    END IF;
    EXECUTE 'DELETE FROM ' || chosen::regclass || ' WHERE created < $1' USING now() - keep;
END $file$;
