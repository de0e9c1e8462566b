// @ts-check
// Tests that `oncegate receipts verify` finds the handlers that receipts break, and no others.
import { equal, match } from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { App, createDatabase } from "./harness.mjs";

const TABLES = `CREATE TABLE orders (id serial PRIMARY KEY, state text NOT NULL DEFAULT 'open');
  CREATE TABLE accounts (id serial PRIMARY KEY, balance integer NOT NULL DEFAULT 100) PARTITION BY HASH (id);
  CREATE TABLE accounts_0 PARTITION OF accounts FOR VALUES WITH (MODULUS 1, REMAINDER 0);
  CREATE TABLE payouts (account integer REFERENCES accounts, ref text, UNIQUE (account, ref));
  CREATE TABLE outbox (payment integer); CREATE TABLE sessions (id serial)`;

/**
 * `second` is the amount of a second payout from an account that has 100. In the output, the last line of the
 * result is followed by the standard error, which begins with "sending".
 * @type {[name: string, handler: string, code: number, output: RegExp, second?: number][]}
 */
const CASES = [
  ["marking an order as paying fails", "marks", 1, /^FAIL +overlap .*count \+2.*count \+1.*FOR UPDATE/m],
  ["a row lock is proven, although its handler needs a receipt", "locks", 0, /^warn .*skipped.*\nok +proven/m],
  ["a conditional UPDATE is proven", "conditional", 0, /^ok +overlap .*409.*\nok +no receipt.*\nok +proven .*one balance were not tested/m],
  ["an unlocked balance is named", "payout", 0, /writes: public.accounts\. [^]*\nok +proven .*of public.accounts\nsending /],
  ["a second payout of that balance fails", "payout", 1, /^FAIL +second +both .*count \+2.*402.*count \+1/m, 100],
  ["a locked balance is proven", "lockedPayout", 0, /\nok +locks [^]*\nok +second .*402[^]*\nok +proven .*\+1\nsending /, 100],
  ["a second request that never runs proves nothing", "payout", 0, /not proven .*alone gets 402.*Skipped: second/, 101],
  ["a second request that is never refused fails", "lockedPayout", 1, /^FAIL +second .*is not refused/m, 0],
  ["a job before the commit fails", "early", 1, /^FAIL +no receipt .*outbox/m],
  ["a failed overlap also names a lost job", "unlockedEarly", 1, /^FAIL +overlap .*\nFAIL +no receipt .*outbox/m],
  ["a job from an outbox is proven", "outbox", 0, /^ok +no receipt.*\nok +proven .*count \+1/m],
  ["an error with status 200 fails", "graphql", 1, /^FAIL +effects .*not change payments.*sessions \+1/m],
];

/**
 * Runs the command against a shop of its own, because it compares all tables.
 * @param {string} shop
 * @param {string} handler
 * @param {number} [second]
 */
async function verify(shop, handler, second) {
  const db = await createDatabase(shop, undefined, TABLES);
  const app = await new App(db, "knex").start("orders.mjs");
  const count = `curl --silent --fail --max-time 60 --noproxy '*' ${app.url}/count`;
  const table = /payout/i.test(handler) ? "accounts" : "orders";
  const prepare = `psql -XAqt ${db.options.connectionString} -c 'INSERT INTO ${table} DEFAULT VALUES RETURNING id'`;
  const flags = ["--table", "payments", "--count", count, "--prepare", prepare];
  if (second !== undefined) {
    const file = fileURLToPath(new URL(`${shop}.http`, import.meta.url));
    writeFileSync(file, `POST /${handler}/{unique}?amount=${second}&ref=wages HTTP/1.1\n\n`);
    flags.push("--second-request", file);
  }
  return app.verify(`POST /${handler}/{unique}?amount=100&ref=rent HTTP/1.1\n\n`, flags).finally(() => app.kill());
}

// The command mostly waits, so all cases run side by side.
await test("receipts verify with Knex", { concurrency: CASES.length }, async (all) => {
  const runs = CASES.map(([name, handler, expected, pattern, second], index) =>
    all.test(name, async () => {
      const { code, output } = await verify(`orders_${index}`, handler, second);
      equal(code, expected, output);
      match(output, pattern);
    }),
  );
  await Promise.all(runs);
});
