// @ts-check
// Tests that `oncegate receipts verify` finds the handlers that receipts break, and no others.
import { equal, match } from "node:assert/strict";
import { test } from "node:test";
import { App, createDatabase } from "./harness.mjs";

const TABLES = `CREATE TABLE orders (id serial PRIMARY KEY, state text NOT NULL DEFAULT 'open');
  CREATE TABLE outbox (payment integer); CREATE TABLE sessions (id serial)`;

/** @type {[name: string, handler: string, code: number, output: RegExp][]} */
const CASES = [
  ["marking an order as paying fails", "marks", 1, /^FAIL +overlap .*count \+2.*count \+1.*FOR UPDATE/m],
  ["a row lock is proven, although its handler needs a receipt", "locks", 0, /^warn .*skipped.*\nok +proven/m],
  ["a conditional UPDATE is proven", "conditional", 0, /^ok +overlap .*409.*\nok +no receipt.*\nok +proven/m],
  ["a job before the commit fails", "early", 1, /^FAIL +no receipt .*outbox/m],
  ["a job from an outbox is proven", "outbox", 0, /^ok +no receipt.*\nok +proven .*count \+1/m],
  ["an error with status 200 fails", "graphql", 1, /^FAIL +effects .*not change payments.*sessions \+1/m],
];

/**
 * Runs the command against a shop of its own, because it compares all tables.
 * @param {string} handler
 */
async function verify(handler) {
  const db = await createDatabase(`orders_${handler}`, undefined, TABLES);
  const app = await new App(db, "knex").start("orders.mjs");
  const count = `curl --silent --fail --max-time 60 --noproxy '*' ${app.url}/count`;
  const prepare = `psql -XAqt ${db.options.connectionString} -c 'INSERT INTO orders DEFAULT VALUES RETURNING id'`;
  const flags = ["--table", "payments", "--count", count, "--prepare", prepare];
  return app.verify(`POST /${handler}/{unique} HTTP/1.1\n\n`, flags).finally(() => app.kill());
}

// The command mostly waits, so all cases run side by side.
await test("receipts verify with Knex", { concurrency: CASES.length }, async (all) => {
  const runs = CASES.map(([name, handler, expected, pattern]) =>
    all.test(name, async () => {
      const { code, output } = await verify(handler);
      equal(code, expected, output);
      match(output, pattern);
    }),
  );
  await Promise.all(runs);
});
