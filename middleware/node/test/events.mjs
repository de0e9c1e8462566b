// @ts-check
// The cases of tests.mjs in which a listener of a request or a response writes.
import { equal, match } from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { newReceipt } from "./harness.mjs";

/** @import { Socket } from "node:net" */
/** @import { App } from "./harness.mjs" */

/**
 * Sends the body only after the listeners are in place. So its events come from the socket, not from the handler.
 * @type {(app: App, socket: Socket, path: string, ref: string, receipt?: string) => Promise<string>}
 */
const postSlowly = async (app, socket, path, ref, receipt) => {
  const header = receipt ? `Idempotency-Receipt: ${receipt}\r\n` : "";
  socket.write(`POST ${path}/${ref} HTTP/1.1\r\nHost: api\r\n${header}Content-Length: 1\r\n\r\n`);
  await app.event(ref, /listening/);
  socket.write("x");
  const [response] = await once(socket, "data");
  return String(response);
};

/**
 * Runs `work` while a payment hangs. A write that waited for that payment would end with its timeout.
 * @type {(app: App, receipt: string, work: () => Promise<void>) => Promise<void>}
 */
const besidePayment = async (app, receipt, work) => {
  const payment = app.post("/usual/pay", receipt, { then: "pause" });
  await app.event(receipt);
  await work();
  app.child?.send(receipt);
  equal((await payment).status, 201);
};

/** @type {Record<string, (app: App, receipt: string) => Promise<void>>} */
export const eventCases = {
  "a request without a receipt writes at the end of its body, and doesn't wait": (app, receipt) =>
    besidePayment(app, receipt, async () => {
      const [socket, ref] = [connect(Number(app.port), "127.0.0.1"), newReceipt()];
      match(await postSlowly(app, socket, "/at-end/201", ref), /^HTTP\/1.1 201 /);
      equal(await app.rows(ref), 1);
      socket.destroy();
    }),
  "a request without a receipt writes when its client hangs up, and doesn't wait": (app, receipt) =>
    besidePayment(app, receipt, async () => {
      const [socket, ref] = [connect(Number(app.port), "127.0.0.1"), newReceipt()];
      socket.write(`GET /at-hang-up/${ref} HTTP/1.1\r\nHost: api\r\n\r\n`);
      await app.event(ref, /listening/);
      socket.destroy();
      equal(await app.event(ref), "written");
    }),
  async "a listener's write belongs to its own request, not to the last one of its connection"(app) {
    const socket = connect(Number(app.port), "127.0.0.1");
    // After a 503, only the write of a request without a receipt stays.
    for (const hasReceipt of [true, false, true, false]) {
      const ref = newReceipt();
      match(await postSlowly(app, socket, "/at-end/503", ref, hasReceipt ? ref : undefined), /^HTTP\/1.1 503 /);
      equal(await app.rows(ref), hasReceipt ? 0 : 1);
    }
    socket.destroy();
  },
  async "a listener keeps the async context of another library"(app) {
    equal(String((await app.post("/tenant", undefined)).body), "acme");
  },
};
