// What the shops in Express share. `X-Account` names the caller.

import express from "express";
import { stableId } from "oncegate-receipts";
import Stripe from "stripe";

const { PORT, PROVIDER_KEY, PROVIDER_PORT } = process.env;
const stripe = new Stripe(PROVIDER_KEY, { host: "127.0.0.1", port: PROVIDER_PORT, protocol: "http", telemetry: false });

export const charge = (payment) =>
  stripe.paymentIntents.create(
    {
      amount: payment.amount,
      currency: "eur",
      description: payment.reference,
      metadata: { payment: stableId("payment") },
    },
    { idempotencyKey: stableId("charge") },
  );

export const app = express().use(express.json());

export function serve() {
  const server = app.listen(Number(PORT), "127.0.0.1");
  process.on("SIGTERM", () => {
    server.close(() => process.exit());
    // `close` leaves those connections open that become idle later.
    setInterval(() => server.closeIdleConnections(), 20);
  });
}
