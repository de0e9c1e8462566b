// @ts-check
// Express middleware that records each request in the same transaction as its payment.
const { createHash } = require("node:crypto");
const { Attempt } = require("./attempt.js");
const { OUTSIDE, context, contextOf, installGuard, running } = require("./guard.js");
const { bufferBody, checkBody, holdResponse, ignoreLateResponse, isDefaultErrorPage, send } = require("./http.js");
const { adopt } = require("./pools.js");
const { LEVELS } = require("./sql.js");
const table = require("./table.js");
const { fault, within } = require("./waiting.js");

/** @import { Request, Response } from "express" */
/** @import * as Public from "oncegate-receipts" */
/** @import { Stored } from "./table.js" */

/** After these statuses, as after a 5xx, a retry runs. */
const RELEASED = [401, 403, 407, 421, 425, 429];
/** A provider can send these for a key that has charged. Express copies them from the errors of its SDK. */
const IN_DOUBT = [400, 408, 409];
const MAX_LIMIT = 2 ** 31 - 1;

/** @param {Public.Options} options */
function readOptions({
  caller,
  table: tableName = "receipts",
  rollback4xx = false,
  isolation,
  timeoutMs = 60_000,
  maxBodyBytes = 10 * 1024 * 1024,
  // The other properties of a database error can contain the receipt.
  onError = (error) => console.error(error.stack),
  ...unknown
}) {
  const isLimit = (/** @type {number} */ value) => Number.isInteger(value) && value > 0 && value <= MAX_LIMIT;
  const [name] = Object.keys(unknown);
  if (name) throw fault(`there is no option ${name}`);
  if (isolation !== undefined && !LEVELS.includes(isolation))
    throw fault(`isolation must be one of: ${LEVELS.join(", ")}`);
  if ((caller !== undefined && typeof caller !== "function") || typeof onError !== "function")
    throw fault("caller and onError must be functions");
  if (typeof rollback4xx !== "boolean") throw fault("rollback4xx must be true or false");
  if (!isLimit(timeoutMs) || !isLimit(maxBodyBytes))
    throw fault(`timeoutMs and maxBodyBytes must be from 1 to ${MAX_LIMIT}`);
  return { caller, table: table.quote(tableName), rollback4xx, isolation, timeoutMs, maxBodyBytes, onError };
}

/** @type {typeof Public.receipts} */
const receipts = (db, options = {}) => {
  const settings = readOptions(options);
  const pool = adopt(db);
  installGuard();
  let tableChecked = false;

  /** @type {(attempt: Attempt, req: Request, res: Response, next: () => void) => Promise<Stored>} */
  const runHandler = async (attempt, req, res, next) => {
    checkBody(req);
    const finish = async () => {
      const held = holdResponse(res, settings.maxBodyBytes);
      context.run(Object.assign(contextOf(res), { attempt }), next);
      const response = await held;
      // connect-timeout sets this when it responds for a handler that is still running.
      attempt.timedOut ||= Reflect.get(req, "timedout") === true;
      if (attempt.hasStableId && IN_DOUBT.includes(response.status) && isDefaultErrorPage(res)) {
        attempt.refuse(
          `an uncaught error with status ${response.status} may come from a provider that has charged; ` +
            "if it is final, catch it and respond",
        );
      }
      await attempt.settle(response.status);
      return response;
    };
    running.add(attempt);
    try {
      const response = await within(finish(), settings.timeoutMs);
      attempt.timedOut ||= !response;
      if (!response) throw attempt.failure ?? fault("the handler took longer than timeoutMs");
      checkBody(req);
      return response;
    } finally {
      attempt.close();
      running.delete(attempt);
    }
  };

  /** @type {(receipt: string, req: Request, res: Response, next: () => void) => Promise<Stored>} */
  const runOnce = async (receipt, req, res, next) => {
    if (!/^[0-9a-f]{64}$/.test(receipt)) throw fault("Idempotency-Receipt must have 64 hex digits");
    await bufferBody(req, settings.maxBodyBytes);
    const caller = settings.caller?.(req, res) ?? "";
    if (!["string", "number", "bigint"].includes(typeof caller)) throw fault("caller must return a string or a number");
    const client = await pool.acquire();
    const attempt = new Attempt(pool, client, receipt);
    // Without a listener, a broken connection ends the process.
    const onBreak = (/** @type {Error} */ error) => (attempt.failure ??= error);
    client.on("error", onBreak);
    try {
      if (!tableChecked) await table.check(client, settings.table);
      tableChecked = true;
      const named = settings.caller && String(caller);
      const claimed = await table.claim(client, settings.table, receipt, named, settings.isolation);
      const isReplay = typeof claimed !== "string";
      const response = isReplay ? claimed : await runHandler(attempt, req, res, next);
      if (isReplay || response.status >= 500 || RELEASED.includes(response.status)) await client.query("ROLLBACK");
      else await table.commit(client, claimed, receipt, response, settings.rollback4xx && response.status >= 400);
      pool.release(client.off("error", onBreak));
      return response;
    } catch (error) {
      // This rolls back, even if a query is still running.
      pool.destroy(client);
      throw error;
    }
  };

  return (req, res, next) => {
    const receipt = req.get("Idempotency-Receipt");
    const own = contextOf(res);
    if (receipt === undefined) return context.run(own, next);
    if (own.attempt) return next(own.attempt.refuse("the request passes two receipt middlewares; remove one"));
    const { writeHead, flushHeaders, write, end } = res;
    const failed = { status: 500, headers: Object.entries(res.getHeaders()), body: Buffer.alloc(0) };
    withoutReceipt(async () => {
      let response = /** @type {Stored} */ (failed);
      try {
        response = await runOnce(receipt, req, res, next);
      } catch (error) {
        settings.onError(/** @type {Error} */ (error));
      } finally {
        // If the handler fails later, Express destroys the connection. So no other payment may use it.
        if (own.attempt?.timedOut) res.shouldKeepAlive = false;
        send(Object.assign(res, { writeHead, flushHeaders, write, end }), receipt, response);
        if (own.attempt?.timedOut) ignoreLateResponse(res);
      }
    }).catch((error) => {
      console.error(error.stack);
      res.destroy();
    });
  };
};

/** @type {typeof Public.stableId} */
const stableId = (label) => {
  const attempt = context.getStore()?.attempt;
  if (!attempt || attempt.closed) throw fault("stableId works only during a request with a receipt");
  if (typeof label !== "string") throw fault("the label of stableId must be a string");
  attempt.hasStableId = true;
  const bytes = createHash("sha256").update(`${attempt.receipt}:${label}`).digest();
  bytes[6] = (bytes[6] & 0x0f) | 0x80;
  bytes[8] = (bytes[8] & 0x3f) | 0x80;
  return bytes.toString("hex", 0, 16).replace(/(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
};

/**
 * Resolves the result inside the context, because a query of Knex only starts then.
 * @type {typeof Public.withoutReceipt}
 */
const withoutReceipt = (work) => context.run(OUTSIDE, () => Promise.resolve(work()));

module.exports = { receipts, stableId, withoutReceipt };
