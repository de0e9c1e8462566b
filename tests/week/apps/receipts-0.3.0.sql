-- The table of receipts, for PostgreSQL. It must be in the same database as the payments.
CREATE TABLE receipts (
    caller   text NOT NULL,
    receipt  text NOT NULL CHECK (receipt ~ '^[0-9a-f]{64}$'),
    created  timestamptz NOT NULL DEFAULT now(),
    -- The response. These are null only until the transaction that inserts the row has written it.
    status   integer,
    headers  text, -- JSON: [[name, value], ...]
    body     bytea,
    PRIMARY KEY (caller, receipt)
);
CREATE INDEX ON receipts (created);

-- The clean-up. Run it every hour. Keep receipts for the route's retention.unknown (7 days by
-- default), plus its retention.completed (1 day), plus a margin.
DELETE FROM receipts WHERE created < now() - interval '9 days';
