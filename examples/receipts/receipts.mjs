// @ts-check
// Express middleware that records each request in the same transaction as its payment.
//
// Run receipts.sql and guards.sql. Add `receipts(pool)` after your authentication and body parser.
// Set `res.locals.caller` to the caller that the route's `scope` names. If `res.locals.db` is set,
// handlers must use it for all queries. Read docs/lost-responses/receipt-protocol.md for what they must not do.

const RELEASED = [401, 403, 407, 421, 425, 429];
const MAX_BODY_BYTES = 2 << 20;
const TABLE = "receipts";
// With RETURNING, an unrelated table of the same name gives an error before anything runs.
const CLAIM = `INSERT INTO ${TABLE} (caller, receipt) VALUES ($1, $2) ON CONFLICT DO NOTHING
  RETURNING status, headers, encode(body, 'hex')`;
const ROW = "WHERE caller = $1 AND receipt = $2";

/** @typedef {{ status: number, headers: string, body: Buffer, replayed?: true }} Stored */

/** @type {(pool: import("pg").Pool) => import("express").RequestHandler} */
export const receipts = (pool) => async (req, res, next) => {
  const receipt = req.get("Idempotency-Receipt");
  if (receipt === undefined) return next();
  const { writeHead, write, end } = res;
  let db, stored;
  try {
    // The whole body comes first, or the receipt could keep the response to a part of it.
    if (isUnread(req) && !(await bufferBody(req))) {
      return void res.set("Connection", "close").sendStatus(413);
    }
    // Without a listener, a broken connection ends the process.
    db = res.locals.db = (await pool.connect()).on("error", console.error);
    stored = await runOnce(db, [res.locals.caller, receipt], async () => {
      const response = await holdBack(res, next);
      // Node.js discards an unread body when its client hangs up.
      if (isUnread(req) && !req.socket.readable) throw new Error("the body of the request is lost");
      return response;
    });
  } catch (error) {
    console.error(error);
  }
  // After an error, this closes the connection, which rolls its transaction back.
  db?.off("error", console.error).release(!stored);
  Object.assign(res, { writeHead, write, end });
  for (const name of res.getHeaderNames()) res.removeHeader(name);
  for (const [name, value] of JSON.parse(stored?.headers ?? "[]")) res.setHeader(name, value);
  if (stored?.replayed) res.set("Idempotent-Replayed", "true");
  res.status(stored?.status ?? 500).set("Idempotency-Receipt", receipt).end(stored?.body);
};

/** @type {(req: import("express").Request) => boolean} */
const isUnread = (req) =>
  !req.readableEnded && Boolean(Number(req.get("Content-Length")) || req.get("Transfer-Encoding"));

/**
 * Waits for a body that no parser has read, and leaves it in the stream. Returns whether it fits.
 * @type {(req: import("express").Request) => Promise<boolean>}
 */
const bufferBody = (req) =>
  new Promise((resolve, reject) => {
    const chunks = /** @type {Buffer[]} */ ([]);
    let size = 0;
    const fail = () => reject(new Error("the body of the request is cut off"));
    const read = () => {
      size += req.readableLength;
      if (req.readableLength) chunks.push(req.read(req.readableLength));
      if (!req.complete && size <= MAX_BODY_BYTES) return;
      req.off("readable", read).unshift(Buffer.concat(chunks));
      resolve(size <= MAX_BODY_BYTES);
    };
    if (req.destroyed) fail();
    else if (req.complete) resolve(true);
    else req.on("readable", read).on("close", fail);
  });

/** @type {(db: import("pg").PoolClient, pair: string[], run: () => Promise<Stored>) => Promise<Stored>} */
const runOnce = async (db, pair, run) => {
  await db.query("BEGIN; SET LOCAL lock_timeout = '5s'");
  // A duplicate waits here.
  if ((await db.query(CLAIM, pair)).rowCount === 0) {
    const [row] = (await db.query(`SELECT * FROM ${TABLE} ${ROW}`, pair)).rows;
    if (!row?.status) throw new Error("the receipt has no response");
    await db.query("ROLLBACK");
    return { ...row, replayed: true };
  }
  await db.query("SET LOCAL lock_timeout = DEFAULT; SAVEPOINT handler");
  const { status, headers, body } = await run();
  if (status >= 500 || RELEASED.includes(status)) {
    await db.query("ROLLBACK");
  } else {
    if (status >= 400) await db.query("ROLLBACK TO handler");
    const store = `UPDATE ${TABLE} SET status = $3, headers = $4, body = $5 ${ROW}`;
    await db.query(store, [...pair, status, headers, body]);
    await db.query("COMMIT");
  }
  return { status, headers, body };
};

/**
 * Runs the handler, and returns its response instead of sending it.
 * @type {(res: import("express").Response, next: () => void) => Promise<Stored>}
 */
const holdBack = (res, next) =>
  new Promise((resolve) => {
    const chunks = /** @type {Buffer[]} */ ([]);
    /** @type {Record<string, (first?: any, second?: any) => unknown>} */
    const held = {
      writeHead: (status, headers) => res.status(status).set(headers ?? {}),
      write: (chunk, encoding) => chunks.push(Buffer.from(chunk ?? "", encoding)),
      end(chunk, encoding) {
        held.write(chunk, encoding);
        const headers = JSON.stringify(Object.entries(res.getHeaders()));
        resolve({ status: res.statusCode, headers, body: Buffer.concat(chunks) });
      },
    };
    Object.assign(res, held);
    next();
  });
