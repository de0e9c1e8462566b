-- The table of the payment application. Nothing is unique, so a second run shows as a second row.
CREATE TABLE payments (
    id         serial PRIMARY KEY,
    account    text NOT NULL,
    reference  text NOT NULL,
    amount     integer NOT NULL,
    charge     text,
    created    timestamptz NOT NULL DEFAULT clock_timestamp()
);
CREATE INDEX ON payments (reference);

-- Tests stop a payment at a stage by taking an advisory lock. The lock names the payment's server or
-- its reference. So the applications need no code for faults.
CREATE FUNCTION wait_for_test() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    name text;
BEGIN
    FOREACH name IN ARRAY ARRAY[current_setting('application_name'), NEW.reference] LOOP
        PERFORM pg_advisory_lock_shared(hashtextextended(TG_ARGV[0] || name, 0));
        PERFORM pg_advisory_unlock_shared(hashtextextended(TG_ARGV[0] || name, 0));
    END LOOP;
    RETURN NULL;
END $$;

CREATE TRIGGER written AFTER INSERT ON payments
    FOR EACH ROW EXECUTE FUNCTION wait_for_test('written');

-- This one runs inside COMMIT, which succeeds even if the application dies meanwhile.
CREATE CONSTRAINT TRIGGER committing AFTER INSERT ON payments INITIALLY DEFERRED
    FOR EACH ROW EXECUTE FUNCTION wait_for_test('committing');
