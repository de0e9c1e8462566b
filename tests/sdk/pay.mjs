// Pays with an SDK for node: one payment for each line of standard input. Each line of standard
// output is what the SDK makes of the answer.
//
//   ONCEGATE_SDKS=FOLDER node pay.mjs stripe|modern-treasury|square

import { createRequire } from "node:module";
import { createInterface } from "node:readline";

import { square } from "./square.mjs";

const installed = createRequire(`${process.env.ONCEGATE_SDKS}/node/`);

const libraries = {
  stripe() {
    const Stripe = installed("stripe");
    return async ({ address, call, id, amount, key, retries }) => {
      const [host, port] = address.split(":");
      const { charges } = new Stripe("sk_test_1", { protocol: "http", host, port, telemetry: false });
      const options = { idempotencyKey: key, maxNetworkRetries: retries };
      switch (call) {
        case "create":
          return charges.create({ amount, currency: "eur", source: "tok_visa" }, options);
        case "update":
          return charges.update(id, { description: "order" }, options);
        case "retrieve":
          return charges.retrieve(id, { maxNetworkRetries: retries });
      }
    };
  },

  "modern-treasury"() {
    const ModernTreasury = installed("modern-treasury");
    return async ({ address, call, id, amount, key, retries }) => {
      const { paymentOrders } = new ModernTreasury({
        apiKey: "test",
        organizationID: "test",
        baseURL: `http://${address}/v1/charges`,
      });
      const options = { idempotencyKey: key, maxRetries: retries };
      switch (call) {
        case "create":
          return paymentOrders.create(
            { amount, type: "ach", direction: "credit", originating_account_id: "a" },
            options,
          );
        case "update":
          return paymentOrders.update(id, { description: "order" }, options);
        case "retrieve":
          return paymentOrders.retrieve(id, { maxRetries: retries });
      }
    };
  },

  square: () => square(installed),
};

const pay = libraries[process.argv[2]]();

for await (const line of createInterface({ input: process.stdin })) {
  pay(JSON.parse(line))
    .then(({ id }) => ({ paid: id }))
    .catch((error) => ({
      raised: error.constructor.name,
      code: error.code ?? error.error?.code ?? error.body?.code,
      message: error.message,
    }))
    .then((outcome) => console.log(JSON.stringify(outcome)));
}
