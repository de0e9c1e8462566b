// Blocked orders and the tables of held-back requests in a real browser. Run it with tests/console/run.sh.
// @ts-check

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { after, test } from "node:test";

import { findings, open } from "./browser.mjs";
import { Gateway } from "./gateway.mjs";

const RECIPE = readFileSync(new URL("../../config/recipes/order.yaml", import.meta.url), "utf8");
const ROUTES = RECIPE.split("\nroutes:")[1].replaceAll("upstream: api", "upstream: payments");

/**
 * Starts a shop that doesn't send `Nothing-Paid`, behind the recipe `order`. It refuses the card `typo`
 * with 400, and redirects after a payment. It charges the card `slow`, but then responds with 400, too.
 * @param {string} routes
 */
async function start(routes = ROUTES) {
  /** @type {string[]} */
  const paid = [];
  const shop = createServer((request, response) => {
    request.resume().on("end", () => {
      if (request.headers["x-card"] === "typo") return response.writeHead(400).end();
      const cart = request.url?.split("/")[2] ?? "";
      paid.push(cart);
      if (request.headers["x-card"] === "slow") return response.writeHead(400).end();
      response.writeHead(302, { location: `/thanks/${cart}/<img src=x>?token=secret` }).end();
    });
  });
  await once(shop.listen(0, "127.0.0.1"), "listening");
  after(() => shop.close().closeAllConnections());
  const { port } = /** @type {import("node:net").AddressInfo} */ (shop.address());
  const gateway = await Gateway.start({ upstream: `127.0.0.1:${port}`, routes });
  const pay = async (/** @type {string} */ cart, card = "good") => {
    const headers = { "X-Api-Key": "shop-1", "X-Card": card };
    const address = `http://${gateway.address}/carts/${cart}/complete`;
    return (await fetch(address, { method: "POST", headers, body: "{}", redirect: "manual" })).status;
  };
  return { gateway, pay, paid };
}

test("an operator sees a blocked order, looks it up and releases it, and the buyer pays", async () => {
  const { gateway, pay, paid } = await start();
  assert.deepEqual([await pay("A-16"), await pay("A-16")], [302, 302]);
  assert.deepEqual([await pay("A-17", "typo"), await pay("A-17"), await pay("A-17")], [400, 400, 400]);
  assert.deepEqual(paid, ["A-16"]);

  const page = await open(gateway, { expected: /status of 404/ });

  await page.getByRole("heading", { name: "An order is blocked" }).waitFor();
  assert.equal(await page.getByText("No payment with a lost response is waiting for your decision").count(), 0);
  const counts = await page.locator("#counts p:first-child").allTextContents();
  assert.deepEqual(counts.slice(0, 2), ["1 duplicate stopped", "2 requests blocked by a stored error"]);
  const rows = await page.locator("#held-back tbody tr").allInnerTexts();
  assert.deepEqual(rows, ["400\tyes\t2", "302 /thanks/…/…\tno\t1"]);
  await page.locator("#held-back").getByText("The API sent 2 responses to store.").waitFor();
  assert.match(await page.locator("#blocked li").innerText(), /A-17.*Stored 400/s);
  assert.deepEqual(await findings(page), []);

  await page.locator("#blocked").getByRole("button").click();
  await page.locator("#key").getByText("Look the payment up at the provider").waitFor();
  await page.getByRole("button", { name: "Release it…" }).click();
  await page.getByLabel("Reason").fill("the provider has no payment");
  await page.getByLabel("I have checked at the provider").check();
  await page.getByRole("button", { name: "Release the key" }).click();
  await page.locator("#blocked").waitFor({ state: "hidden" });

  assert.deepEqual([await pay("A-17"), await pay("A-17")], [302, 302]);
  assert.deepEqual(paid, ["A-16", "A-17"]);
  await page.keyboard.press("Escape");
  await page.getByRole("heading", { name: "No payment with a lost response is waiting for your decision" }).waitFor();
});

test("by the runbook, an operator frees the 280 unpaid ones of 300 blocked orders", async () => {
  const { gateway, pay, paid } = await start();
  await pay("good");
  const carts = Array.from({ length: 300 }, (_, number) => `A-${number}`);
  await Promise.all(carts.map((cart, at) => pay(cart, at % 15 ? "typo" : "slow").then(() => pay(cart))));
  const charged = new Set(paid.slice(1));
  assert.equal(charged.size, 20);
  /** @type {string[]} */
  const scans = [];
  const prepare = (/** @type {{ on: Function }} */ blank) =>
    blank.on("request", (/** @type {{ url: () => string }} */ it) => /status=/.test(it.url()) && scans.push(it.url()));
  const page = await open(gateway, { prepare });
  const count = () => page.getByRole("button", { name: "Count the orders’ stored errors" }).click();
  const release = (/** @type {string[]} */ lines) =>
    gateway.keys("release --completed --ids - --reason unpaid --yes", lines.join("\n"));

  await page.getByRole("heading", { name: /^At least \d+ orders are blocked$/ }).waitFor();
  await page.getByText("This covers the orders that blocked a request in 7 days").waitFor();
  assert.deepEqual(scans, []);
  await count();
  await page.getByText("300 orders had a stored 4xx or 5xx").waitFor();
  assert.deepEqual(await findings(page), []);

  const { stdout } = await gateway.keys("list --route complete --status 4xx --limit 10000 --csv");
  const [header, ...rows] = stdout.trim().split("\n");
  const isCharged = (/** @type {string} */ row) => charged.has(row.split(",")[header.split(",").indexOf("ref.order")]);
  const released = await release([header, ...rows.filter((row) => !isCharged(row))]);
  assert.equal(released.stdout, "released 280 of 280 keys\n");
  assert.match(released.stderr, /An order's 4xx can follow a charge/);
  await count();
  await page.getByText("20 orders had a stored 4xx or 5xx").waitFor();
  assert.equal(await page.getByText("No payment with a lost response is waiting for your decision").count(), 0);

  await Promise.all(carts.map((cart) => pay(cart)));
  assert.deepEqual(paid.slice(1).sort(), carts.toSorted());

  // The shop refunds the others. Only a count shows that no order is left.
  await release([header, ...rows.filter(isCharged)]);
  await page.reload();
  await page.getByRole("heading", { name: "More orders may be blocked" }).waitFor();
  await count();
  await page.getByText("no order had a stored 4xx or 5xx").waitFor();
  await page.reload();
  await page.locator(".verdict[data-mood=good]").waitFor();

  assert.deepEqual([await pay("B-1", "typo"), await pay("B-1")], [400, 400]);
  const [{ id }] = (await gateway.ask("keys?status=4xx")).keys;
  await gateway.keys(`release ${id} --completed --reason unpaid --yes`);
  await page.reload();
  await page.getByRole("heading", { name: "More orders may be blocked" }).waitFor();
});

test("shadow mode shows what the shop responded, on a phone too, and proposes no release", async () => {
  const { gateway, pay } = await start(ROUTES.replace("idempotency:\n", "$&      mode: watch\n"));
  await pay("A-17", "typo");
  while (!(await gateway.ask("keys")).keys.length);
  await pay("A-17");
  while (!(await gateway.ask("report")).would_hold_back.complete);

  const page = await open(gateway, { viewport: { width: 360, height: 740 } });

  await page.getByRole("rowheader", { name: "400, then 302 /thanks/…/…" }).waitFor();
  const text = await page.locator("#held-back").innerText();
  assert.match(text, /Only the shop's code can tell/);
  assert.doesNotMatch(text, /release/);
  assert.equal(await page.evaluate(() => document.documentElement.scrollWidth - innerWidth), 0);
});
