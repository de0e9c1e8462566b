-- One key of the bare client, for pgbench. The values have the sizes of an intent and a record.
\set key random(1, 4000000000000000000)
INSERT INTO bare VALUES (sha256(int8send(:key)), repeat('x', 360)::bytea) ON CONFLICT DO NOTHING;
UPDATE bare SET value = repeat('x', 560)::bytea WHERE key = sha256(int8send(:key));
