// A payment API. Its arguments are a library, a version of Express, a database, and `bare` to leave out the package.
import { AsyncLocalStorage } from "node:async_hooks";
import { once } from "node:events";
import { receipts, stableId, withoutReceipt } from "oncegate-receipts";
import pg from "pg";
import { receipts as example } from "./receipts.mjs";
import * as stacks from "./stacks.mjs";

const [stack, framework, url, bare] = process.argv.slice(2);
const express = (await import(framework)).default;
const { db, insert, raw, begin, transaction, nested, idiom } = await stacks[stack](url);
const other = new pg.Pool({ connectionString: url, max: 2 });
const INSERT = "INSERT INTO payments (ref) VALUES ($1)";

const report = (ref, event) => process.send({ ref, event });
console.warn = (message) => report("warning", message);
const ignore = () => {};
const fail = () => Promise.reject(new Error("a fault of the handler"));
const pause = (ref) => {
  report(ref, "paused");
  return once(process, `resume ${ref}`);
};
process.on("message", (ref) => process.emit(`resume ${ref}`)).on("disconnect", () => process.exit());

// A worker that started before any request, so its tasks lose their async context.
const tasks = [];
setInterval(() => tasks.splice(0).forEach((task) => task()), 20);
const inWorker = (work) => new Promise((resolve) => tasks.push(() => resolve(work())));
const spare = new pg.Client(url);
await spare.connect();

// A handler behind /overdue times out as soon as an INSERT has reached the package's guard.
const NEVER_MS = 2 ** 31 - 1;
const startTimer = setTimeout;
let timeOut = ignore;
globalThis.setTimeout = (callback, ms, ...rest) => {
  if (ms === NEVER_MS) timeOut = callback;
  return startTimer(callback, ms, ...rest);
};
function timeOutAtInsert(own) {
  const { query } = pg.Client.prototype;
  pg.Client.prototype.query = function (...args) {
    if (/^insert into "?payments/i.test(args[0].text ?? args[0])) {
      pg.Client.prototype.query = query;
      setImmediate(own ?? timeOut);
    }
    return query.apply(this, args);
  };
}

const handlers = {
  insert: (ref) => insert(ref),
  pay: (ref) => transaction((trx) => insert(ref, trx)),
  idiom,
  sql: (ref, req) => raw(req.body.sql),
  id: (ref, req) => stableId(req.body.label),
  size: (ref, req) => req.body.text.length,
  async charge(ref) {
    await insert(ref);
    report(ref, `charge ${stableId("charge")}`);
  },
  async duplicate(ref) {
    await insert(ref, undefined, ref);
    await insert(ref, undefined, ref).catch(ignore);
    await transaction((trx) => insert(ref, trx).then(() => insert(ref, trx, ref).catch(ignore)));
    await insert(ref);
  },
  nested: (ref) =>
    transaction((trx) => insert(ref, trx).then(() => nested(trx, (inner) => insert(ref, inner).then(fail)))),
  parallel: (ref) =>
    Promise.allSettled([
      transaction((trx) => insert(`${ref} undone`, trx).then(fail)),
      insert(ref),
      transaction((trx) => insert(ref, trx)),
      transaction((trx) => insert(`${ref} undone`, trx).then(fail)),
      transaction((trx) => insert(ref, trx)),
    ]),
  beside: (ref, req) => transaction((trx) => raw(req.body.sql).then(() => insert(ref, trx))),
  tenant: (ref) => transaction((trx) => insert(ref, trx).then(() => raw("SET LOCAL search_path = tenant", trx))),
  open: (ref) => insert(ref).then(async () => insert(ref, await begin())),
  serializable: (ref) => transaction((trx) => insert(ref, trx), "serializable"),
  foreign: (ref) => other.query(INSERT, [ref]).then(ignore, ignore),
  foreignRead: () => other.query("SELECT 1").then(ignore),
  audit: (ref) => withoutReceipt(() => raw(`INSERT INTO payments (ref) VALUES ('${ref}')`)).then(ignore),
  escape: (ref) => other.query("SELECT pay($1)", [ref]).then(() => insert(ref)),
  async lost(ref, req) {
    timeOutAtInsert();
    const write = req.body.stream ? () => once(spare.query(new pg.Query(INSERT, [ref])), "end") : () => insert(ref);
    await inWorker(write).catch((error) => report(ref, error.message));
  },
  async lostInOwnTimeout(ref, req, res) {
    // As connect-timeout does.
    timeOutAtInsert(() => {
      req.timedout = true;
      res.sendStatus(503);
    });
    await inWorker(() => insert(ref)).then(
      () => report(ref, "written"),
      (error) => report(ref, error.message),
    );
  },
  job: (ref, req) =>
    inWorker(async () => {
      const client = await other.connect();
      const written = req.body.stream
        ? once(client.query(new pg.Query(INSERT, [ref])), "end")
        : client.query(INSERT, [ref]);
      report(ref, "started");
      await written.finally(() => client.release());
    }),
  lockingJob: (ref, req) =>
    inWorker(() =>
      transaction(async (trx) => {
        await raw(req.body.sql, trx);
        await pause(ref);
        await insert(ref, trx);
      }),
    ),
  async blocked(ref, req) {
    report(ref, "started");
    await raw(req.body.sql);
    await insert(ref);
  },
  async slow(ref, req, res) {
    await pause(ref);
    try {
      res.status(502).json({});
      report(ref, "ignored");
    } catch (error) {
      report(ref, error.code);
    }
  },
  failsLate: (ref) => pause(ref).then(fail),
  early: (ref, req, res) =>
    transaction(async (trx) => {
      res.status(201).json(await insert(ref, trx));
      await insert(ref, trx);
      if (req.body.undo) await fail();
    }).catch(ignore),
  unawaited: (ref) => void insert(ref),
  async late(ref, req, res) {
    res.sendStatus(503);
    await pause(ref);
    await insert(ref).catch((error) => report(ref, error.message));
  },
  async chunks(ref, req, res) {
    await insert(ref);
    res.writeHead(201, "Made", ["Set-Cookie", "a=1", "Set-Cookie", "b=2"]).flushHeaders();
    await new Promise((resolve) => res.write("00ff", "hex", resolve));
    if (req.body.undo) await fail();
    res.end(ignore);
  },
};

async function handle(req, res) {
  if (!req.body?.ref) return res.status(400).json({ error: "no JSON" });
  const { ref, status = 201, then } = req.body;
  const result = await handlers[req.params.handler](ref, req, res);
  if (then === "pause") await pause(ref);
  if (then === "throw") await fail();
  // The errors of Stripe's SDK have this property.
  if (then === "throw status") throw Object.assign(new Error("an error with a status"), { statusCode: status });
  if (!res.headersSent) res.status(status).json({ result: typeof result === "object" ? null : result });
}

const app = express().set("env", "test");
const json = express.json({ limit: "5mb" });
const router = express.Router().post("/:handler", (req, res, next) => handle(req, res).catch(next));
const protect = (options) =>
  bare ? [] : receipts(db, { onError: (error) => report("error", error.message), ...options });
const untilHangUp = (req, res, next) => {
  report(req.get("Idempotency-Receipt"), "waiting");
  once(res, "close").then(() => next());
};
const signIn = (req, res, next) => {
  res.locals.caller = req.get("Caller");
  next();
};
const accessLog = (req, res, next) => {
  const { ref } = req.body;
  res.on("finish", async () => report(ref, await insert(`${ref} log`).then(() => "logged", String)));
  next();
};
const announce = (req, res, next) => {
  report(req.params.ref, "listening");
  next();
};
const tenants = new AsyncLocalStorage();

app.post("/at-end/:status/:ref", announce, protect(), (req, res, next) => {
  const { status, ref } = req.params;
  req.resume().on("end", () => insert(ref).then(() => res.status(Number(status)).end(), next));
});
app.get("/at-hang-up/:ref", announce, (req, res) => {
  const { ref } = req.params;
  res.on("close", async () => report(ref, await insert(ref).then(() => "written", String)));
});
app.post("/tenant", (req, res) => {
  req.on("signed in", () => res.end(tenants.getStore()));
  tenants.run("acme", () => req.emit("signed in"));
});
app.use("/logged", json, accessLog, protect(), router);
app.use("/usual", json, protect(), router);
app.use("/parser-last", protect(), json, router);
app.use("/slow-parser", protect(), untilHangUp, json, router);
app.use("/caller", json, protect({ caller: (req) => req.get("Caller") }), router);
app.use("/rollback", json, protect({ rollback4xx: true }), router);
app.use("/serializable", json, protect({ isolation: "serializable" }), router);
app.use("/impatient", json, protect({ timeoutMs: 200 }), router);
app.use("/overdue", json, protect({ timeoutMs: NEVER_MS }), router);
app.use("/named", json, protect({ table: 'Billing."Our receipts"' }), router);
app.use("/small", protect({ maxBodyBytes: 4 }), json, router);
app.use("/twice", json, protect(), protect(), router);
app.post("/example", json, signIn, example(other), (req, res, next) =>
  res.locals.db.query(INSERT, [req.body.ref]).then(() => res.status(201).json({ example: true }), next),
);
const server = app.listen(0, "127.0.0.1", () => report("port", String(server.address().port)));
server.keepAliveTimeout = 0;
