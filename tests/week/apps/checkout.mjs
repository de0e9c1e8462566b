// @ts-check
// A checkout in Express that charges a mock provider, for the tests of `receipts verify`.
//
//   POST /HANDLER   pays {reference}; HANDLER is `sound`, or names one of the variants below
//   GET  /charges   the number of the provider's charges

import { setTimeout as sleep } from "node:timers/promises";
import express from "express";
import pg from "pg";
import { receipts } from "../../../examples/receipts/receipts.mjs";

const PAY = "INSERT INTO payments (account, reference, amount) VALUES ('shop', $1, 1) RETURNING id";
// How often `verify` runs the handler before it sends different receipts at once.
const SINGLE_RUNS = 8;

const pool = new pg.Pool({ max: 12 });
const otherPool = new pg.Pool();
const parse = express.json();
/** The parameter of each key at the provider. */
const charges = /** @type {Map<unknown, unknown>} */ (new Map());
let sharedRuns = 0;

const app = express();
app.get("/", (_, res) => void res.sendStatus(401));
app.get("/charges", (_, res) => void res.json(charges.size));
// This hides a missing body from the middleware, as some servers do.
app.use(["/stores-400", "/optional-body"], (req, res, next) =>
  parse(req, res, () => {
    delete req.headers["content-length"];
    next();
  }),
);
app.use((_, res, next) => {
  res.locals.caller = "shop";
  next();
}, receipts(pool));

// Unlike in payments.mjs, the parser comes after the middleware.
app.post("/:handler", parse, async (req, res) => {
  const { handler } = req.params;
  const db = /** @type {pg.PoolClient} */ (res.locals.db);
  if (!req.body && handler !== "optional-body") return void res.sendStatus(400);
  const reference = req.body?.reference ?? "everything";
  if (handler === "basket") {
    const bought = await db.query("DELETE FROM baskets WHERE id::text = $1", [reference]);
    if (!bought.rowCount) return void res.sendStatus(409);
  }
  if (handler === "shared-pool") {
    // A slow handler, so that the pool fills on any machine.
    if (++sharedRuns > SINGLE_RUNS) while (!pool.waitingCount) await sleep(10);
    await pool.query("SELECT 1");
  }
  const writer = handler === "other-connection" ? otherPool : db;
  const [{ id }] = (await writer.query(PAY, [reference])).rows;
  await (handler === "other-update" ? otherPool : db).query('UPDATE "Balance" SET t = t + 1');
  if (handler === "commits") await db.query("COMMIT");
  const key = handler === "key-from-row" ? `payment-${id}` : req.get("Idempotency-Receipt");
  const parameter = handler === "parameter-from-row" ? id : reference;
  if ((charges.get(key) ?? parameter) !== parameter) return void res.sendStatus(400);
  charges.set(key, parameter);
  res.status(201).json({ id });
});

app.listen(Number(process.env.PORT), "127.0.0.1");
