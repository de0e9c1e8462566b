// @ts-check
// Charges an invoice like a billing job. It passes no key, so Stripe's SDK makes a new one each time.

import Stripe from "stripe";

import { serve } from "./calls.mjs";

/** @param {{ port: number, invoice: string, card: string }} call */
async function charge({ port, invoice, card }) {
  const stripe = new Stripe("sk_test_1", { protocol: "http", host: "127.0.0.1", port, telemetry: false });
  const payment = { amount: 500, currency: "eur", confirm: true, payment_method: card };
  return stripe.paymentIntents.create({ ...payment, metadata: { invoice } }).then(
    (intent) => intent.status,
    (error) => error.code ?? error.type,
  );
}

await serve(charge);
