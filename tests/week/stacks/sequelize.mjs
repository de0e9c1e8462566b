// A shop in Express and Sequelize, with the package for receipts.

import { receipts } from "oncegate-receipts";
import { DataTypes, Sequelize } from "sequelize";
import { app, charge, serve } from "./shop.mjs";

const sequelize = new Sequelize(process.env.DATABASE_URL, { logging: false });
const Payment = sequelize.define(
  "payment",
  { account: DataTypes.TEXT, reference: DataTypes.TEXT, amount: DataTypes.INTEGER, charge: DataTypes.TEXT },
  { timestamps: false },
);

app.use(receipts(sequelize));

app.post("/v1/payments", async (req, res) => {
  const { reference, amount } = req.body;
  const { id } = await sequelize.transaction(async (transaction) => {
    const payment = await Payment.create({ account: req.get("X-Account"), reference, amount }, { transaction });
    const intent = await charge(payment);
    return payment.update({ charge: intent.id }, { transaction });
  });
  res.status(201).json({ id });
});

serve();
