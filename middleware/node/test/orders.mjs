// @ts-check
// A shop in Express and Knex. Each handler is sound without receipts, but some aren't with them.
import express from "express";
import createKnex from "knex";
import { receipts, stableId, withoutReceipt } from "oncegate-receipts";

/** @typedef {[status: number, body?: object]} Reply */
/** @typedef {Record<string, unknown>} Query */

const POLL_MS = 50;
/** A receipt whose commit `guards.sql` holds. */
const HELD = /^0{32}f{14}/;

const knex = createKnex({ client: "pg", connection: process.argv[4] });
const workerKnex = createKnex({ client: "pg", connection: process.argv[4] });
/** @type {Set<string>} The keys of the charges and mails. A provider ignores a key that it knows. */
const provider = new Set();
/** @type {number[]} A queue outside the database. */
const queue = [];

/** @param {number} id */
async function sendMail(id) {
  if (await workerKnex("payments").where({ id }).first()) provider.add(`mail-${id}`);
}

let worker = Promise.resolve();
/** Runs the jobs that the queue and the outbox have by now. */
const drain = () =>
  (worker = worker.then(() =>
    withoutReceipt(async () => {
      const rows = await workerKnex("outbox").delete(["payment"]);
      for (const id of [...queue.splice(0), ...rows.map((row) => row.payment)]) await sendMail(id);
    }),
  ));
const poll = () => void drain().then(() => setTimeout(poll, POLL_MS));
poll();

/** @type {(ref: string) => Promise<{ id: number }>} */
const insertPayment = async (ref) => (await knex("payments").insert({ ref }, ["id"]))[0];

/** @type {(id: string, key: string) => Promise<Reply>} */
const charge = async (id, key) => {
  provider.add(key);
  await knex("orders").where({ id }).update({ state: "paid" });
  return [201, await insertPayment(id)];
};

/** @type {(id: string, locks: boolean) => Promise<Reply>} */
const markAndCharge = async (id, locks) => {
  const marked = await knex.transaction(async (trx) => {
    const query = trx("orders").where({ id }).first();
    const order = await (locks ? query.forUpdate() : query);
    return order.state === "open" && trx("orders").where({ id }).update({ state: "paying" });
  });
  return marked ? charge(id, stableId("charge")) : [409];
};

/**
 * Refuses a known reference, so only a different payout can overdraw the account.
 * @type {(id: string, query: Query, locks: boolean) => Promise<Reply>}
 */
const payOut = async (id, { ref, amount }, locks) => {
  const refusal = await knex.transaction(async (trx) => {
    const query = trx("accounts").where({ id }).first();
    const { balance } = await (locks ? query.forUpdate() : query);
    if (balance < Number(amount)) return 402;
    const [payout] = await trx("payouts").insert({ account: id, ref }, ["ref"]).onConflict().ignore();
    if (!payout) return 409;
    await trx("accounts").where({ id }).decrement("balance", Number(amount));
  });
  if (refusal) return [refusal];
  provider.add(stableId("payout"));
  return [201, await insertPayment(id)];
};

/** @type {Record<string, (id: string, query: Query, receipt: string) => Promise<Reply>>} */
const handlers = {
  payout: (id, query) => payOut(id, query, false),
  lockedPayout: (id, query) => payOut(id, query, true),
  marks: (id) => markAndCharge(id, false),
  locks: (id) => markAndCharge(id, true),
  async conditional(id) {
    const marked = await knex("orders").where({ id, state: "open" }).update({ state: "paying" });
    return marked ? charge(id, `order-${id}`) : [409];
  },
  async early(id) {
    const payment = await insertPayment(id);
    queue.push(payment.id);
    return [201, payment];
  },
  /** Reads its order without a lock. Its job is lost only if the commit is held, so the overlap is the first to fail. */
  async unlockedEarly(id, _, receipt) {
    if (!(await knex("orders").where({ id, state: "open" }).first())) return [409];
    await knex("orders").where({ id }).update({ state: "paid" });
    const payment = await insertPayment(id);
    if (HELD.test(receipt)) await sendMail(payment.id);
    else await knex("outbox").insert({ payment: payment.id });
    return [201, payment];
  },
  async outbox(id) {
    const payment = await insertPayment(id);
    await knex("outbox").insert({ payment: payment.id });
    return [201, payment];
  },
  async graphql() {
    await knex("sessions").insert({});
    return [200, { errors: [{ message: "not signed in" }] }];
  },
};

const app = express().set("env", "test");
const protect = receipts(knex, { onError: (error) => console.error(error.message) });
app.post("/:handler/:id", protect, async (req, res) => {
  const handler = handlers[String(req.params.handler)];
  const [status, body = {}] = await handler(String(req.params.id), req.query, req.get("Idempotency-Receipt") ?? "");
  res.status(status).json(body);
});
// On a busy machine, a slow worker would look like a lost job.
app.get("/count", (req, res) => drain().then(() => res.json(provider.size)));
const server = app.listen(0, "127.0.0.1", () => {
  const { port } = /** @type {import("node:net").AddressInfo} */ (server.address());
  process.send?.({ ref: "port", event: String(port) });
});
process.on("disconnect", () => process.exit());
