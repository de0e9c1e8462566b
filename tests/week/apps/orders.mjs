// @ts-check
// A shop in Express with orders and jobs, for the tests of `receipts verify`.
//
//   POST /HANDLER   pays the order {reference}; HANDLER names one of the variants below
//   GET  /charges   the number of the provider's charges

import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import express from "express";
import pg from "pg";
import { receipts } from "../../../examples/receipts/receipts.mjs";

const READ = "SELECT FROM orders WHERE id = $1 AND status = 'open'";
const MARK = "UPDATE orders SET status = 'paying' WHERE id = $1";
/** The statement with which a handler finds out whether its order is open. */
const CHECKS = /** @type {Record<string, string>} */ ({
  unlocked: READ,
  locked: `${READ} FOR UPDATE`,
  conditional: `${MARK} AND status = 'open'`,
});
/** What a worker does with a new bill. */
const JOBS = /** @type {Record<string, string>} */ ({
  mail: "INSERT INTO mails SELECT id FROM bills WHERE id = $1",
  send: "UPDATE bills SET status = 'sent' WHERE id = $1",
});

const pool = new pg.Pool({ max: Number(process.env.POOL_SIZE ?? 4) });
const worker = new pg.Pool({ max: 1 });
const charges = new Set();

const app = express();
app.get("/", (_, res) => void res.sendStatus(401));
app.get("/charges", (_, res) => void res.json(charges.size));
app.use(express.json(), (_, res, next) => {
  res.locals.caller = "shop";
  next();
});
app.use(receipts(pool));

app.post("/jobs/:job/:when", async (req, res) => {
  const db = /** @type {pg.Pool} */ (res.locals.db ?? pool);
  const [{ id }] = (await db.query("INSERT INTO bills DEFAULT VALUES RETURNING id")).rows;
  const work = () => worker.query(JOBS[req.params.job], [id]);
  if (req.params.when === "early") await work();
  // This job usually starts after the commit, so only a hold reveals the race.
  else if (req.params.when === "racing") void sleep(100).then(work);
  else res.once("finish", () => res.statusCode === 201 && work());
  res.status(201).json({ id });
});

app.post("/error-with-200", async (_, res) => {
  await (res.locals.db ?? pool).query("INSERT INTO sessions DEFAULT VALUES");
  res.json({ errors: ["not logged in"] });
});

app.post("/:handler", async (req, res) => {
  const db = /** @type {pg.Pool} */ (res.locals.db ?? pool);
  const order = [req.body.reference];
  if (!(await db.query(CHECKS[req.params.handler], order)).rowCount) return void res.sendStatus(409);
  await db.query(MARK, order);
  charges.add(req.get("Idempotency-Receipt") ?? randomUUID());
  await db.query("UPDATE orders SET status = 'paid' WHERE id = $1", order);
  res.status(201).json({ order });
});

app.listen(Number(process.env.PORT), "127.0.0.1");
