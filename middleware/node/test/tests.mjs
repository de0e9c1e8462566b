// Tests the installed package with each library. The oracle is the number of rows.
import { deepEqual, equal, ok, rejects, throws } from "node:assert/strict";
import { connect } from "node:net";
import { test } from "node:test";
import { receipts, stableId } from "oncegate-receipts";
import pg from "pg";
import { eventCases } from "./events.mjs";
import { App, createDatabase, newReceipt } from "./harness.mjs";
import * as stacks from "./stacks.mjs";

/** Only ends a test that hangs. */
const timeout = 120_000;
const thirty = (make) => Promise.all(Array.from({ length: 30 }, make));
const insertOf = (ref) => `INSERT INTO payments (ref) VALUES ('${ref}')`;

/** Sends a request, and checks its status, its echo and the rows of its receipt. */
async function expect(app, path, receipt, body, status, rows, headers) {
  const response = await app.post(path, receipt, body, headers);
  deepEqual({ path, body, status: response.status, rows: await app.rows(receipt) }, { path, body, status, rows });
  equal(response.headers["idempotency-receipt"], receipt);
  return response;
}

async function expectRefusal(app, path, receipt, body, reason) {
  await expect(app, path, receipt, body, 500, 0);
  await app.event("error", reason);
}

async function expectLost(app, receipt, body) {
  await expectRefusal(app, "/overdue/lost", receipt, body, /timeoutMs/);
  await app.event(receipt, /lost the async context/);
  equal(await app.rows(receipt), 0);
}

function sendRaw(app, path, receipt, length, body) {
  const socket = connect(app.port, "127.0.0.1").resume();
  const head = `Host: api\r\nContent-Type: application/json\r\nIdempotency-Receipt: ${receipt}\r\nContent-Length: ${length}`;
  socket.write(`POST ${path} HTTP/1.1\r\n${head}\r\n\r\n${body}`);
  return socket;
}

const verify = (app, path) =>
  app.verify(`POST ${path} HTTP/1.1\nContent-Type: application/json\n\n{"ref": "{unique}"}`);

const cases = {
  ...eventCases,
  async "a stored status keeps its writes, also a decline, and is replayed"(app) {
    for (const status of [200, 204, 303, 400, 402, 408, 409, 423]) {
      const receipt = newReceipt();
      const first = await expect(app, "/usual/pay", receipt, { status }, status, 1);
      const second = await expect(app, "/usual/pay", receipt, {}, status, 1);
      deepEqual([first.replayed, second.replayed, second.body], [false, true, first.body]);
    }
  },
  async "any other status rolls back, and the retry runs"(app) {
    for (const path of ["/usual/pay", "/usual/insert", "/usual/idiom"]) {
      const receipt = newReceipt();
      for (const status of [401, 403, 407, 421, 425, 429, 500, 503])
        await expect(app, path, receipt, { status }, status, 0);
      await expect(app, path, receipt, {}, 201, 1);
    }
  },
  async "rollback4xx undoes a decline, and stores its response"(app, receipt) {
    await expect(app, "/rollback/pay", receipt, { status: 402 }, 402, 0);
    await expect(app, "/rollback/pay", receipt, {}, 402, 0);
    await expect(app, "/rollback/pay", newReceipt(), {}, 201, 1);
  },
  async "kill -9 and exceptions leave one row, and one key for the provider"(app, receipt) {
    const paid = newReceipt();
    const calls = [
      app.post("/usual/charge", receipt, { then: "pause" }),
      app.post("/usual/pay", paid, { then: "pause" }),
    ];
    const broken = Promise.all(calls.map((call) => rejects(call)));
    await Promise.all([app.event(receipt, /paused/), app.event(paid)]);
    await app.kill();
    await broken;
    await app.start();
    await expect(app, "/usual/pay", paid, {}, 201, 1);
    for (let tries = 0; tries < 10; tries++) await expect(app, "/usual/charge", receipt, { then: "throw" }, 500, 0);
    await expect(app, "/usual/charge", receipt, {}, 201, 1);
    const keys = new Set();
    for (let tries = 0; tries < 12; tries++) keys.add(await app.event(receipt, /charge/));
    equal(keys.size, 1);
  },
  async "a handler can change its search_path"(app, receipt) {
    await expect(app, "/usual/tenant", receipt, {}, 201, 1);
    ok((await expect(app, "/usual/tenant", receipt, {}, 201, 1)).replayed);
  },
  async "an uncaught error of a provider is not stored if the card may be charged"(app, receipt) {
    const then = "throw status";
    for (const status of [400, 408, 409]) {
      await expectRefusal(app, "/usual/charge", receipt, { then, status }, /uncaught error/);
      await expect(app, "/usual/charge", newReceipt(), { status }, status, 1);
      await expect(app, "/usual/insert", newReceipt(), { then, status }, status, 1);
    }
    await expect(app, "/usual/charge", receipt, {}, 201, 1);
    await expect(app, "/usual/charge", newReceipt(), { then, status: 402 }, 402, 1);
  },
  async "a stable id has the documented value"(app) {
    const { body } = await app.post("/usual/id", "a".repeat(64), { label: "gebühr" });
    equal(JSON.parse(body).result, "b3a6fb2e-3bb1-84ac-b11a-97d60170467c");
  },
  async "30 duplicates at once pay once"(app, receipt) {
    const responses = await thirty(() => expect(app, "/usual/pay", receipt, {}, 201, 1));
    equal(responses.filter((it) => !it.replayed).length, 1);
  },
  async "30 receipts share the pool with 30 requests without one, which stay unchanged"(app, ref) {
    const [plain] = await Promise.all([
      thirty(() => app.post("/usual/insert", undefined, { ref, status: 503 })),
      thirty((_, index) =>
        expect(app, "/usual/idiom", newReceipt(), { status: index % 2 ? 201 : 503 }, index % 2 ? 201 : 503, index % 2),
      ),
    ]);
    ok(plain.every((it) => it.status === 503 && !it.headers["idempotency-receipt"]));
    equal(await app.rows(ref), 30);
  },
  async "a body that is cut off stores nothing"(app) {
    for (const part of ["", '{"ref":']) {
      const receipt = newReceipt();
      sendRaw(app, "/parser-last/pay", receipt, 99, part).end();
      await app.event("error", /before the body/);
      await expect(app, "/parser-last/pay", receipt, {}, 201, 1);
    }
  },
  async "a body that the parser skips after a hang-up stores nothing"(app, receipt) {
    const body = JSON.stringify({ ref: receipt });
    const socket = sendRaw(app, "/slow-parser/pay", receipt, body.length, body);
    await app.event(receipt);
    socket.destroy();
    await expect(app, "/usual/pay", receipt, {}, 201, 1);
  },
  async "a large body reaches a later parser, up to the limit"(app, receipt) {
    const text = "x".repeat(2_000_000);
    await expectRefusal(app, "/small/pay", receipt, { text }, /request is larger/);
    await expectRefusal(app, "/small/pay", receipt, {}, /is larger/);
    equal(JSON.parse((await app.post("/parser-last/size", receipt, { text })).body).result, text.length);
  },
  async "a response in chunks is stored whole or not at all"(app, receipt) {
    await expectRefusal(app, "/usual/chunks", receipt, { undo: true }, /middle of its response/);
    for (let tries = 0; tries < 2; tries++) {
      const { body, headers } = await expect(app, "/usual/chunks", receipt, {}, 201, 1);
      deepEqual([body.toString("hex"), headers["set-cookie"]], ["00ff", ["a=1", "b=2"]]);
    }
  },
  async "a guest can pay, and only its caller gets a named response"(app, receipt) {
    await expect(app, "/caller/pay", receipt, {}, 201, 1, { Caller: "a" });
    await expect(app, "/caller/pay", receipt, {}, 500, 1, { Caller: "b" });
    await expect(app, "/caller/pay", receipt, {}, 500, 1);
    const guest = newReceipt();
    await expect(app, "/caller/pay", guest, {}, 201, 1);
    deepEqual((await app.db.query("SELECT caller FROM receipts WHERE receipt = $1", [guest])).rows, [{ caller: "" }]);
  },
  async "the example and the package replay each other's rows"(app) {
    for (const paths of [
      ["/example", "/usual/pay"],
      ["/caller/pay", "/example"],
    ]) {
      const receipt = newReceipt();
      const first = await expect(app, paths[0], receipt, {}, 201, 1, { Caller: "a" });
      const second = await expect(app, paths[1], receipt, {}, 201, 1, { Caller: "a" });
      deepEqual([second.body, second.headers["content-type"]], [first.body, first.headers["content-type"]]);
    }
  },
  async "caught errors, nested and parallel transactions commit what they do without a receipt"(app) {
    for (const [handler, rows] of Object.entries({ duplicate: 2, nested: 1, parallel: 3 })) {
      const [ref, receipt] = [newReceipt(), newReceipt()];
      await app.post(`/usual/${handler}`, undefined, { ref });
      await expect(app, `/usual/${handler}`, receipt, { status: 409 }, 409, rows);
      deepEqual([await app.rows(ref), await app.rows(`${receipt} undone`)], [rows, 0]);
    }
  },
  async "a read beside the handler's transaction works"(app, receipt) {
    await expect(app, "/usual/beside", receipt, { sql: "SELECT count(*) FROM payments" }, 201, 1);
  },
  // These share a test, because each waits for five seconds.
  async "an open transaction is undone, a write beside one fails, and a job waits for longer"(app, receipt) {
    const [slow, ref] = [newReceipt(), newReceipt()];
    const payment = expect(app, "/usual/pay", slow, { then: "pause" }, 201, 1);
    await app.event(slow);
    const jobs = [false, true].map((stream) => app.post("/usual/job", undefined, { ref, stream }));
    await Promise.race([Promise.all([app.event(ref), app.event(ref)]), ...jobs]);
    await Promise.all([
      expect(app, "/usual/open", newReceipt(), { status: 402 }, 402, 1),
      expectRefusal(app, "/usual/open", newReceipt(), {}, /did not commit/),
      expectRefusal(
        app,
        "/usual/beside",
        receipt,
        { sql: `SELECT pay('${receipt}')` },
        /waits for another transaction/,
      ),
    ]);
    equal(await app.rows(ref), 0);
    app.child.send(slow);
    await Promise.all([payment, ...jobs]);
    equal(await app.rows(ref), 2);
    equal(app.events.filter((it) => it.ref === "warning" && /withoutReceipt/.test(it.event)).length, 1);
  },
  async "a job writes after the running handlers, and another request doesn't wait"(app, receipt) {
    const ref = newReceipt();
    const payment = expect(app, "/usual/pay", receipt, { then: "pause" }, 201, 1);
    await app.event(receipt);
    await app.post("/usual/idiom", undefined, { ref });
    const job = app.post("/usual/job", undefined, { ref });
    await app.event(ref);
    equal(await app.rows(ref), 1);
    app.child.send(receipt);
    await Promise.all([payment, job]);
    equal(await app.rows(ref), 2);
  },
  async "a job's transaction finishes while a handler waits for its lock"(app, account) {
    await app.db.query(insertOf(account));
    for (const sql of [
      `UPDATE payments SET code = NULL WHERE ref = '${account}'`,
      `SELECT id FROM payments WHERE ref = '${account}' FOR UPDATE`,
      "SELECT pg_advisory_xact_lock(1)",
    ]) {
      const [ref, receipt] = [newReceipt(), newReceipt()];
      const job = app.post("/usual/lockingJob", undefined, { ref, sql });
      await app.event(ref);
      const payment = expect(app, "/usual/blocked", receipt, { sql }, 201, 1);
      await app.event(receipt);
      app.child.send(ref);
      await Promise.all([payment, job]);
      equal(await app.rows(ref), 1);
    }
    // The job's connection is guarded again.
    await expectLost(app, newReceipt(), {});
  },
  async "a write without a context fails when its handler times out"(app, receipt) {
    for (const stream of [false, true]) await expectLost(app, receipt, { stream });
  },
  async "a write without a context fails when connect-timeout responds for its handler"(app, receipt) {
    equal((await app.post("/usual/lostInOwnTimeout", receipt, {})).status, 503);
    ok(/lost the async context/.test(await app.event(receipt)));
    equal(await app.rows(receipt), 0);
  },
  async "a response after the timeout doesn't throw"(app, receipt) {
    await expectRefusal(app, "/impatient/slow", receipt, {}, /timeoutMs/);
    await app.event(receipt);
    app.child.send(receipt);
    equal(await app.event(receipt), "ignored");
  },
  async "a lock that would end before the commit is refused"(app, receipt) {
    for (const sql of ["SELECT pg_advisory_lock(2)", "SELECT 1; SELECT pg_try_advisory_lock_shared(3)"])
      await expectRefusal(app, "/usual/blocked", receipt, { sql }, /pg_advisory_xact_lock/);
  },
  async "another pool can read, and only withoutReceipt writes outside the receipt"(app, receipt) {
    await expect(app, "/usual/foreignRead", newReceipt(), {}, 201, 0);
    await expectRefusal(app, "/usual/foreign", receipt, {}, /another connection/);
    await expect(app, "/usual/audit", receipt, { status: 503 }, 503, 1);
  },
  async "work that is under way at the response decides the outcome"(app, receipt) {
    await expectRefusal(app, "/usual/early", receipt, { undo: true }, /did not commit/);
    await expect(app, "/usual/early", receipt, {}, 201, 2);
    await expect(app, "/usual/unawaited", newReceipt(), {}, 201, 1);
  },
  async "a write after the response fails"(app, receipt) {
    await expect(app, "/usual/late", receipt, {}, 503, 0);
    await app.event(receipt);
    app.child.send(receipt);
    await app.event(receipt, /after the response/);
    equal(await app.rows(receipt), 0);
  },
  async "an earlier middleware can log each response to the database"(app, receipt) {
    await expect(app, "/logged/pay", receipt, {}, 201, 1);
    equal(await app.event(receipt), "logged");
    equal(await app.rows(`${receipt} log`), 1);
  },
  async "SQL can't end the receipt's transaction"(app, receipt) {
    for (const sql of [
      `ROLLBACK; ${insertOf(receipt)}`,
      `${insertOf(receipt)}; /* /* ' */ */ end`,
      "COMMIT AND CHAIN",
    ]) {
      await expectRefusal(app, "/usual/sql", receipt, { sql }, /its own query/);
    }
    await expectRefusal(app, "/usual/sql", receipt, { sql: "BEGIN" }, /did not commit/);
    const sql = `SELECT '; commit', E'\\'; end' AS "; abort"; -- ; commit\n${insertOf(receipt)}`;
    await expect(app, "/usual/sql", receipt, { sql }, 201, 1);
  },
  async "an isolation level is never lowered"(app, receipt) {
    await expectRefusal(app, "/usual/serializable", receipt, {}, /option isolation/);
    await expect(app, "/serializable/serializable", receipt, {}, 201, 1);
  },
  async "a hung handler and a broken connection free the receipt"(app, receipt) {
    const payment = expect(app, "/usual/pay", receipt, { then: "pause" }, 500, 0);
    await app.event(receipt);
    await app.db.query(`SELECT pg_terminate_backend(pid, ${timeout}) FROM pg_stat_activity
      WHERE datname = current_database() AND state = 'idle in transaction'`);
    app.child.send(receipt);
    await payment;
    await expectRefusal(app, "/impatient/pay", receipt, { then: "pause" }, /timeoutMs/);
    await expect(app, "/usual/pay", receipt, {}, 201, 1);
  },
  async "a handler that fails after its timeout breaks no later payment"(app, receipt) {
    await expectRefusal(app, "/impatient/failsLate", receipt, {}, /timeoutMs/);
    const later = newReceipt();
    const payment = expect(app, "/usual/pay", later, { then: "pause" }, 201, 1);
    await app.event(later);
    app.child.send(receipt);
    app.child.send(later);
    await payment;
  },
  async "a malformed receipt and a second middleware are refused"(app, receipt) {
    await expectRefusal(app, "/usual/pay", "abc", {}, /64 hex/);
    await expectRefusal(app, "/twice/pay", receipt, {}, /two receipt middlewares/);
  },
  async "a table with the guard accepts only writes with a receipt"(app, ref) {
    await app.db.query("CREATE TRIGGER guard BEFORE INSERT ON payments EXECUTE FUNCTION receipt_required()");
    equal((await app.post("/usual/pay", undefined, { ref })).status, 500);
    await expect(app, "/usual/pay", ref, {}, 201, 1);
    await app.db.query("DROP TRIGGER guard ON payments");
  },
  async "receipts verify proves the guarantee, and fails for a write that escapes"(app) {
    for (const path of ["/usual/pay", "/parser-last/insert"]) {
      const { code, output } = await verify(app, path);
      ok(code === 0 && !/not proven/i.test(output), output);
    }
    equal((await verify(app, "/usual/escape")).code, 1);
  },
};

const STACKS = [
  ["pg", "express"],
  ["knex", "express"],
  ["sequelize", "express"],
  ["pg", "express4"],
];

await test("stacks", { concurrency: STACKS.length }, (all) =>
  Promise.all(
    STACKS.map(([stack, framework]) =>
      all.test(`${stack} with ${framework}`, async (one) => {
        const app = await new App(await createDatabase(`${stack}_${framework}`), stack, framework).start();
        for (const [name, run] of Object.entries(cases)) {
          app.events.length = 0;
          await one.test(name, { timeout }, () => run(app, newReceipt()));
        }
        await app.kill();
      }),
    ),
  ),
);

await test("a table without the unique index is refused", { timeout }, async (t) => {
  const app = await new App(await createDatabase("old", ["receipts.sql"]), "pg").start();
  t.after(() => app.kill());
  await expectRefusal(app, "/usual/pay", newReceipt(), {}, /unique index/);
});

await test("a shop's own table stays as it is, and ours can have another name", { timeout }, async (t) => {
  // It would accept the INSERT of a receipt.
  const shop = `CREATE TABLE receipts (id serial, caller text, receipt text UNIQUE, status text, body text);
    INSERT INTO receipts (receipt) VALUES ('R-1');
    CREATE SCHEMA billing; SET oncegate.receipts_table = 'billing."Our receipts"'`;
  const app = await new App(await createDatabase("shop", undefined, shop), "pg").start();
  t.after(() => app.kill());
  const receipt = newReceipt();
  await expect(app, "/usual/charge", receipt, {}, 500, 0);
  await expect(app, "/example", receipt, {}, 500, 0, { Caller: "a" });
  const { rows } = await app.db.query("SELECT receipt, last_value FROM receipts, receipts_id_seq");
  deepEqual(rows, [{ receipt: "R-1", last_value: "1" }]);
  await app.event("error", /"receipts" is not a table of oncegate receipts/);
  await expect(app, "/named/pay", receipt, {}, 201, 1);
  ok((await expect(app, "/named/pay", receipt, {}, 201, 1)).replayed);
  equal((await app.db.query('SELECT FROM billing."Our receipts"')).rowCount, 1);
});

await test("a library that lacks a method is refused at the start", async (t) => {
  const url = "postgres://127.0.0.1/unused";
  const [{ db: sequelize }, { db: knex }] = [await stacks.sequelize(url), await stacks.knex(url)];
  sequelize.connectionManager.destroyConnection = undefined;
  throws(() => receipts(sequelize), /lacks the method destroyConnection; use Sequelize 6.20.1/);
  knex.client.releaseConnection = undefined;
  throws(() => receipts(knex), /lacks the method releaseConnection; use Knex/);
  const { sync } = pg.Connection.prototype;
  t.after(() => (pg.Connection.prototype.sync = sync));
  t.after(() => delete pg.Connection.prototype.parseMessage);
  pg.Connection.prototype.parseMessage = sync;
  throws(() => receipts(new pg.Pool()), /several statements at once; use pg/);
  pg.Connection.prototype.sync = undefined;
  throws(() => receipts(new pg.Pool()), /lacks the method sync; use pg/);
});

await test("wrong calls throw at once", () => {
  throws(() => stableId("charge"), /only during a request/);
  throws(() => receipts({}), /pass a Pool/);
  throws(() => receipts({}, { rollback_4xx: true }), /no option rollback_4xx/);
  throws(() => receipts({}, { isolation: "snapshot" }), /isolation must/);
  throws(() => receipts({}, { timeoutMs: Infinity }), /must be from/);
  for (const table of ["", "a.b.c", "a.", "a; DROP TABLE b", 'a"b', "a\n", "a".repeat(64), null])
    throws(() => receipts({}, { table }), /table must be a name/);
});
