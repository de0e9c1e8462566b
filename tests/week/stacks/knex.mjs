// A shop in Express and Knex, with the package for receipts.

import Knex from "knex";
import { receipts } from "oncegate-receipts";
import { app, charge, serve } from "./shop.mjs";

const knex = Knex({ client: "pg", connection: process.env.DATABASE_URL });

app.use(receipts(knex));

app.post("/v1/payments", async (req, res) => {
  const { reference, amount } = req.body;
  const [payment] = await knex("payments").insert({ account: req.get("X-Account"), reference, amount }, "*");
  const intent = await charge(payment);
  await knex("payments").where({ id: payment.id }).update({ charge: intent.id });
  res.status(201).json({ id: payment.id });
});

serve();
