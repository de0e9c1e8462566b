// Measures a handler with one INSERT. Requests alternate between a process with the package and one without.
import assert from "node:assert/strict";
import { App, createDatabase, newReceipt } from "./harness.mjs";

const WARM_UP = 500;
const REQUESTS = 1500;

for (const stack of ["pg", "knex", "sequelize"]) {
  const db = await createDatabase(stack);
  const apps = await Promise.all(["bare", ""].map((mode) => new App(db, stack, "express", mode).start()));
  for (const [handler, name] of Object.entries({ insert: "alone", pay: "in a transaction" })) {
    const times = [[], []];
    for (let index = 0; index < 2 * (WARM_UP + REQUESTS); index++) {
      const receipt = newReceipt();
      const start = performance.now();
      assert.equal((await apps[index % 2].post(`/usual/${handler}`, receipt)).status, 201);
      times[index % 2].push(performance.now() - start);
    }
    const [bare, full] = times.map((all) => all.slice(WARM_UP).sort((a, b) => a - b)[REQUESTS / 2]);
    console.log(
      `${stack}, ${name}: median ${bare.toFixed(2)} ms without, ${full.toFixed(2)} ms with, ${(full / bare).toFixed(2)} times`,
    );
  }
  await Promise.all(apps.map((app) => app.kill()));
}
