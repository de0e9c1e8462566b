// @ts-check
// Reads and writes the table of receipts.
const pg = require("pg");
const { MAX_WAIT_MS, fault } = require("./waiting.js");

/** @typedef {{ status: number, headers: [string, any][], body: Buffer, replayed?: true }} Stored */

/** Ignores the application's type parsers. */
const AS_TEXT = { getTypeParser: () => String };

/** The name of a table or a schema. PostgreSQL would cut off a longer one. */
const NAME = /^(?:([a-z_]\w{0,62})|"([\w -]{1,63})")$/i;

const INSPECT = `SELECT
  (SELECT count(*) = 5 FROM pg_attribute WHERE attrelid = found
    AND (attname IN ('caller', 'receipt', 'status', 'headers') OR attname = 'body' AND atttypid = 'bytea'::regtype)
  ) AS ours,
  EXISTS (SELECT FROM pg_index JOIN pg_attribute ON attrelid = indrelid AND attnum = indkey[0]
    WHERE indrelid = found AND attname = 'receipt' AND indnkeyatts = 1
    AND indisunique AND indisvalid AND indimmediate AND indpred IS NULL
  ) AS indexed
  FROM to_regclass($1) found WHERE found IS NOT NULL`;
const LIMIT_WAIT = `SELECT set_config('oncegate.lock_timeout', current_setting('lock_timeout'), true),
  set_config('lock_timeout', '${MAX_WAIT_MS}', true)`;
const CLAIM = `(caller, receipt) VALUES ($1, $2) ON CONFLICT DO NOTHING
  RETURNING set_config('lock_timeout', current_setting('oncegate.lock_timeout'), true),
  (pg_identify_object('pg_class'::regclass, tableoid, 0)).identity`;
const FIND = "SELECT caller, status, headers, encode(body, 'base64') AS body";
const STORE = "SET status = $2, headers = $3, body = $4 WHERE receipt = $1";

/**
 * Runs statements in one round trip, up to the first error. The values stay out of the SQL, which PostgreSQL logs.
 * @type {(client: pg.Client, statements: (string | Buffer)[][]) => Promise<pg.QueryResult[]>}
 */
const pipeline = (client, statements) =>
  new Promise((resolve, reject) => {
    const submit = (/** @type {any} */ connection) => {
      connection.stream.cork();
      for (const [text, ...values] of statements) {
        connection.parse({ text });
        connection.bind({ values });
        connection.describe({ type: "P" });
        connection.execute({});
      }
      connection.sync();
      connection.stream.uncork();
    };
    /** @type {(error: Error | null, results: pg.QueryResult[]) => void} */
    const callback = (error, results) => (error ? reject(error) : resolve(results));
    client.query(Object.assign(new pg.Query("-- oncegate-receipts"), { submit, callback }));
  });

/**
 * Reads the name of a table as PostgreSQL does, and returns it in a form that is safe in SQL.
 * @param {unknown} name
 */
function quote(name) {
  const parts = typeof name === "string" ? name.split(".").map((part) => NAME.exec(part)) : [null];
  if (parts.length > 2 || parts.includes(null))
    throw fault("table must be a name like oncegate_receipts or billing.receipts");
  return parts.map((part) => `"${part?.[1]?.toLowerCase() ?? part?.[2]}"`).join(".");
}

/**
 * Throws unless this is a table of receipts. The application can have a table of its own with the same name.
 * @type {(client: pg.Client, table: string) => Promise<void>}
 */
const check = async (client, table) => {
  const [row] = (await client.query({ text: INSPECT, values: [table], types: AS_TEXT })).rows;
  if (row?.ours === "f")
    throw fault(`${table} is not a table of oncegate receipts; create one with another name, and set the option table`);
  if (row?.indexed !== "t")
    throw fault(
      `the table ${table} is missing, or has no unique index on receipt alone; run receipts.sql and guards.sql`,
    );
};

/**
 * Begins the transaction, and inserts the receipt. If it exists, returns its response. A duplicate waits here.
 * Otherwise returns the table's full name for `commit`, because the handler can change `search_path`.
 * `caller` is empty for a guest, and undefined if the application names no callers.
 * @type {(client: pg.Client, table: string, receipt: string, caller?: string, isolation?: string) =>
 *   Promise<Stored | string>}
 */
const claim = async (client, table, receipt, caller, isolation) => {
  const [, , inserted] = await pipeline(client, [
    [isolation ? `BEGIN ISOLATION LEVEL ${isolation}` : "BEGIN"],
    [LIMIT_WAIT],
    [`INSERT INTO ${table} ${CLAIM}`, caller ?? "", receipt],
    ["SAVEPOINT oncegate_handler"],
    ["SAVEPOINT oncegate_step"],
  ]);
  if (inserted.rowCount === 1) return inserted.rows[0].identity;
  const text = `${FIND} FROM ${table} WHERE receipt = $1`;
  const [row] = (await client.query({ text, values: [receipt], types: AS_TEXT })).rows;
  if (!row?.status) throw fault("the receipt has no response");
  if (row.caller && caller !== undefined && row.caller !== caller) throw fault("the receipt belongs to another caller");
  return {
    status: Number(row.status),
    headers: JSON.parse(row.headers),
    body: Buffer.from(row.body, "base64"),
    replayed: true,
  };
};

/**
 * @type {(client: pg.Client, name: string, receipt: string, response: Stored, undoWrites: boolean) => Promise<unknown>}
 */
const commit = (client, name, receipt, { status, headers, body }, undoWrites) =>
  pipeline(client, [
    // Both fail if this is no longer the receipt's transaction.
    [undoWrites ? "ROLLBACK TO oncegate_handler" : "RELEASE oncegate_handler"],
    [`UPDATE ${name} ${STORE}`, receipt, String(status), JSON.stringify(headers), body],
    ["COMMIT"],
  ]);

module.exports = { check, claim, commit, quote };
