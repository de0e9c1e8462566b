// @ts-check
// Tracks which request is running, and stops writes that would miss their receipt's transaction.
const { AsyncLocalStorage, AsyncResource } = require("node:async_hooks");
const { subscribe } = require("node:diagnostics_channel");
const { Client, Pool } = require("pg");
const { callQuery, classify } = require("./sql.js");
const { Lock, fault } = require("./waiting.js");

/** @import { EventEmitter } from "node:events" */
/** @import { IncomingMessage, ServerResponse } from "node:http" */
/** @import { Attempt } from "./attempt.js" */
/** @typedef {{ attempt?: Attempt, response?: ServerResponse }} Context */

/** @type {AsyncLocalStorage<Context>} */
const context = new AsyncLocalStorage();
/** @type {Context} The context of work that is known to belong to no receipt. */
const OUTSIDE = Object.freeze({});
/** @type {Set<Attempt>} */
const running = new Set();
/** @type {WeakMap<ServerResponse, Context>} */
const contexts = new WeakMap();
/** @type {WeakMap<object, InstanceType<typeof Lock>>} Keeps the queries of a client in order while one is delayed. */
const delayed = new WeakMap();
/** @type {WeakMap<object, { admitted: boolean }>} The open transaction of a client, if no open request began it. */
const jobs = new WeakMap();

const LATE = "a query came after the response; await it first, or use withoutReceipt";
const FOREIGN = "the handler writes through another connection; use the pool of the middleware, or withoutReceipt";
const LOST = "a write has lost the async context of its request; use AsyncResource.bind, or withoutReceipt for a job";
const WAITS =
  "a write that belongs to no open request waits for the running handlers, and fails if one times out; " +
  "wrap a job in withoutReceipt, and a handler's task in AsyncResource.bind (this is logged only once)";

let hasWarned = false;

/** @param {ServerResponse} response */
function contextOf(response) {
  return contexts.getOrInsertComputed(response, () => ({ response }));
}

/**
 * `pg` runs callbacks in the context of a socket, or of the request that used it last.
 * @param {any} it
 */
const bound = (it) => (typeof it === "function" ? AsyncResource.bind(it) : it);

/** @type {(client: object, query: (...args: any[]) => any, args: any[]) => unknown} */
const guardedQuery = (client, query, args) => {
  const own = context.getStore();
  const attempt = own?.attempt;
  const unclaimed = !attempt && (!own || own.response?.writableEnded);
  const { kind = "read", locks = false } = attempt || unclaimed || jobs.has(client) ? classify(args[0]) : {};
  if (["begin", "commit", "rollback", "unsupported"].includes(kind)) jobs.delete(client);
  if (unclaimed && kind === "begin") jobs.set(client, { admitted: false });

  // A job's transaction waits only before its first lock. After that, the handlers may be waiting for the job.
  const job = unclaimed ? jobs.get(client) : undefined;
  const writes = kind === "write" || kind === "unsupported" || (job && locks);
  if (job && writes && running.size === 0 && !delayed.get(client)?.users) job.admitted = true;
  const suspect = writes && (attempt || (unclaimed && running.size > 0 && !job?.admitted));
  if (!suspect && !delayed.get(client)?.users) return query(...args.map(bound));
  const refusal = suspect && attempt?.refuse(attempt.closed ? LATE : FOREIGN);
  const isStream = Boolean(args[0]?.submit);
  if (isStream && refusal) throw refusal;

  // A write without a request is a job's, or that of a running handler. If these handlers all finish without it,
  // none of them was waiting for it. Their timeouts limit the wait.
  const handlers = suspect && !refusal ? [...running] : [];
  if (handlers.length > 0 && !hasWarned) {
    hasWarned = true;
    console.warn(fault(WAITS).message);
  }
  const admit = async () => {
    await Promise.all(handlers.map((it) => it.done));
    if (refusal || handlers.some((it) => it.timedOut)) {
      // Like any failed statement, this one must abort the transaction that it is in.
      await query("DO $$ BEGIN RAISE 'oncegate-receipts refused a write'; END $$").catch(() => {});
      throw refusal || fault(LOST);
    }
    if (job && writes) job.admitted = true;
  };
  const order = delayed.getOrInsertComputed(client, () => new Lock());
  if (!isStream) return callQuery(args, (config, values) => order.run(() => admit().then(() => query(config, values))));

  // A cursor or a stream is its own result. `pg` passes it the error that its `submit` returns.
  const boundArgs = args.map(bound);
  order.run(async () => {
    await admit().catch((error) => (args[0].submit = () => error));
    query(...boundArgs);
  });
  return args[0];
};

/**
 * Runs the listeners of `emitter` in `own`. `AsyncResource.bind` would also replace the contexts of other libraries.
 * @type {(emitter: EventEmitter, own: Context) => void}
 */
const emitIn = (emitter, own) => {
  const emit = emitter.emit.bind(emitter);
  emitter.emit = (event, ...args) => context.run(own, () => emit(event, ...args));
};

/**
 * Gives a new request its context. Its later events come from the socket, which has none.
 * @param {{ request: IncomingMessage, response: ServerResponse }} message
 */
function enterRequest({ request, response }) {
  const own = contextOf(response);
  context.enterWith(own);
  emitIn(request, own);
  // The listeners of a payment's response, like an access log, stay outside its receipt.
  if (request.headers["idempotency-receipt"] === undefined) emitIn(response, own);
}

let installed = false;

/** Wraps the classes of `pg`, so that the guard also sees pools that the middleware doesn't know. */
function installGuard() {
  if (installed) return;
  installed = true;
  subscribe("http.server.request.start", (/** @type {any} */ message) => enterRequest(message));
  const { query } = Client.prototype;
  const { connect } = Pool.prototype;
  Object.assign(Client.prototype, {
    query(/** @type {any[]} */ ...args) {
      return guardedQuery(this, query.bind(this), args);
    },
  });
  Object.assign(Pool.prototype, {
    connect(/** @type {unknown} */ callback) {
      return connect.call(this, bound(callback));
    },
  });
}

module.exports = { LATE, OUTSIDE, bound, context, contextOf, installGuard, running };
