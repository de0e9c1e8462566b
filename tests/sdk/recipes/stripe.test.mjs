// The recipes `stripe` and `stripe-order`, and `--api-keeps-keys`, with Stripe's SDK for Node.js.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";

import { compare, failure, installed, Provider } from "./compare.mjs";

const Stripe = installed("stripe");

const error = (status, type, code, headers) => [status, { error: { type, code, message: code } }, headers];
const BUSY = error(503, "api_error", "busy", { "Stripe-Should-Retry": "true" });

/** Follows docs.stripe.com/idempotency: it saves a response only after the endpoint has begun to run. */
class Mock extends Provider {
  respond({ path, headers, body }) {
    const isV2 = path.startsWith("/v2/");
    const fields = isV2 ? JSON.parse(body) : Object.fromEntries(new URLSearchParams(body));
    const key = headers["idempotency-key"];
    const request = `${path} ${body}`;
    if (!this.keys.has(key)) {
      if (Number(fields.amount) <= 0) return error(400, "invalid_request_error", "parameter_invalid_integer");
      if (fields.payment_method === "pm_declined") {
        this.keys.set(key, { request, response: error(402, "card_error", "card_declined") });
      }
    }
    return this.execute(key, request, { path, fields }, (id) => [200, { id }]);
  }

  reused() {
    return error(400, "idempotency_error", "reused");
  }
}

function connect(port) {
  const options = { host: "127.0.0.1", port, protocol: "http", telemetry: false };
  // The SDK for PHP sends no key by default. That for Node.js always makes one.
  const httpClient = Stripe.createFetchHttpClient((url, request) => {
    const headers = new Headers(request.headers);
    headers.delete("Idempotency-Key");
    return fetch(url, { ...request, headers });
  });
  const stripe = new Stripe("sk_test_1", options);
  const pay = (invoice, fields, idempotencyKey) =>
    stripe.paymentIntents.create(
      { amount: 500, currency: "eur", confirm: true, metadata: { invoice }, ...fields },
      idempotencyKey && { idempotencyKey },
    );
  const refund = (invoice, id, amount = 100) =>
    stripe.refunds.create({ payment_intent: "pi_1", amount, metadata: { invoice, refund: id } });
  return { stripe, pay, refund, keyless: new Stripe("sk_test_1", { ...options, httpClient }) };
}

test("the gateway waits as long as the SDK", () => {
  const seconds = new Stripe("sk_test_1").getApiField("timeout") / 1000;
  const schema = JSON.parse(execFileSync(process.env.ONCEGATE, ["schema"], { encoding: "utf8" }));
  const upstream = schema.properties.upstreams.additionalProperties;
  assert.equal(upstream.properties.request_timeout.default, `${seconds}s`);
});

compare({
  init: ["--recipe stripe"],
  Mock,
  connect,
  good: {
    "two equal calls without a key both run": async ({ keyless }) => [
      await keyless.customers.create({ name: "A" }),
      await keyless.customers.create({ name: "A" }),
    ],
    "a call that failed validation is corrected under the same key": async ({ pay }, _, id) => [
      (await failure(pay(id, { amount: 0 }, id))).code,
      await pay(id, {}, id),
    ],
    "a call to /v2 is corrected under the same key": async ({ stripe }, _, idempotencyKey) => {
      const send = (amount) =>
        stripe.rawRequest("POST", "/v2/money_management/outbound_payments", { amount }, { idempotencyKey });
      return [(await failure(send(0))).code, await send(5)];
    },
    "an idempotency error doesn't block the call that Stripe knows": async ({ pay }, mock, id) => {
      mock.faults = [{ after: error(400, "invalid_request_error", "saved") }];
      return [
        (await failure(pay(id, {}, id))).code,
        (await failure(pay(id, { amount: 600 }, id))).rawType,
        await pay(id, {}, id),
      ];
    },
    "another card with a new key pays after a decline": async ({ pay }, _, id) => [
      (await failure(pay(id, { payment_method: "pm_declined" }, id))).code,
      await pay(id, {}, `${id}-2`),
    ],
    "the SDK's retries pay once after a 503 and a lost response": ({ pay }, mock, id) => {
      mock.faults = [{ before: BUSY }, { after: "close" }];
      return pay(id, {}, id);
    },
  },
  duplicates: {
    "a key that Stripe has pruned pays once": async ({ pay }, mock, id) => {
      await pay(id, {}, id);
      mock.keys.clear();
      await pay(id, {}, id);
    },
    "an idempotency error after a lost response doesn't free the key": async ({ pay }, mock, id) => {
      mock.faults = [{ after: error(502, "api_error", "lost", { "Stripe-Should-Retry": "false" }) }];
      await failure(pay(id, {}, id));
      mock.keys.get(id).request = "another request";
      assert.equal((await failure(pay(id, {}, id))).rawType, "idempotency_error");
      mock.keys.clear();
      await Promise.allSettled([pay(id, { amount: 600 }, id)]);
    },
  },
  repeats: {
    "a repeated call is replayed": async ({ pay }, _, id) => [await pay(id, {}, id), await pay(id, {}, id)],
  },
});

// An API of the user's own that honours keys. Its load balancer's 503 has none of Stripe's headers.
const UNAVAILABLE = error(503, "api_error", "unavailable");

compare({
  init: ["--recipe keys --path /v1 --caller Authorization --api-keeps-keys 24h --allow scope-authorization"],
  Mock,
  connect,
  good: {
    "the SDK's retry pays after a 503": ({ pay }, mock, id) => {
      mock.faults = [{ before: UNAVAILABLE }];
      return pay(id);
    },
    "the SDK's retry gets the payment that a 503 has hidden": ({ pay }, mock, id) => {
      mock.faults = [{ after: UNAVAILABLE }];
      return pay(id);
    },
  },
});

const payments = {
  good: {
    "two invoices of the same amount are both paid": async ({ pay }, _, id) => [
      await pay(`${id}a`),
      await pay(`${id}b`),
    ],
    "an invoice is paid after a validation error and a decline": async ({ pay }, _, id) => [
      (await failure(pay(id, { amount: 0 }))).code,
      (await failure(pay(id, { payment_method: "pm_declined" }))).code,
      await pay(id),
    ],
    "a paid invoice gets two equal partial refunds": async ({ pay, refund }, _, id) => [
      await pay(id),
      await refund(id, id),
      await refund(id, `${id}-2`),
    ],
  },
  duplicates: {
    "a job that runs again pays once": async ({ pay }, _, id) => [await pay(id), await pay(id)],
    "a job that gave up after a lost response pays once": async ({ pay }, mock, id) => {
      mock.faults = [{ after: error(502, "api_error", "lost", { "Stripe-Should-Retry": "false" }) }];
      await failure(pay(id));
      await pay(id);
    },
  },
};

compare({ init: ["--recipe stripe-order"], Mock, connect, ...payments });

compare({
  init: ["", " --path /v1/refunds", " --path /v1/charges"].map((flags) => `--recipe stripe-order${flags}`),
  Mock,
  connect,
  good: {
    ...payments.good,
    "a refund is corrected": async ({ refund }, _, id) => [
      (await failure(refund(id, id, 0))).code,
      await refund(id, id),
    ],
  },
  duplicates: {
    ...payments.duplicates,
    "a job that runs again refunds once": async ({ refund }, _, id) => [
      await refund(id, id),
      await refund(id, id),
    ],
    "a charge doesn't pay an invoice that a PaymentIntent has paid": async ({ pay, stripe }, _, invoice) => {
      await pay(invoice);
      await Promise.allSettled([stripe.charges.create({ amount: 500, metadata: { invoice } })]);
    },
  },
});
