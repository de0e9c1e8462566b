// The lines at the top of the console in a real browser. Run it with tests/console/run.sh.
// @ts-check

import assert from "node:assert/strict";
import { test } from "node:test";

import { findings, open } from "./browser.mjs";
import { Gateway } from "./gateway.mjs";
import { startUpstream } from "./upstream.mjs";

/** @typedef {Awaited<ReturnType<typeof open>>} Page */

const CALM = "No payment with a lost response is waiting for your decision";

const start = async (settings = {}) => Gateway.start({ upstream: (await startUpstream()).address, ...settings });

/**
 * Waits for a text, and returns the mood and the heading of each line.
 * @param {Page} page
 * @param {string | RegExp} text
 */
async function linesWith(page, text) {
  await page.locator("#verdicts").getByText(text).waitFor();
  const read = (/** @type {HTMLElement[]} */ lines) =>
    lines.map((it) => `${it.dataset.mood}: ${it.children[0].textContent}`);
  return page.locator(".verdict").evaluateAll(read);
}

test("the page is green only after a success, and names it", async () => {
  const gateway = await start();
  const page = await open(gateway);
  assert.deepEqual(await linesWith(page, "No request has succeeded or failed today."), [`unseen: ${CALM}`]);
  assert.equal(await page.locator("#counts [data-mood], #upstreams .good").count(), 0);

  await gateway.pay("order-1", { "X-Test": "400" });
  await page.reload();
  assert.deepEqual(await linesWith(page, "None has succeeded on charges."), [`unseen: ${CALM}`]);

  await gateway.pay("order-2");
  await page.reload();
  const share = /^1 of 2 requests got a 2xx or 3xx today, the last at \d{4}-\d\d-\d\d \d\d:\d\d UTC\.$/;
  assert.deepEqual(await linesWith(page, share), [`good: ${CALM}`]);
});

test("a route on which nothing succeeds is named beside the unknown keys", async () => {
  const gateway = await start();
  await gateway.cut("order-lost");
  // The gateway waits three minutes before it sends such a headline.
  const json = await gateway.ask("report?explain=true");
  const failing = { topic: "failing", mood: "bad", text: "Lately with `400`." };
  for (const route of ["charges", "refunds"]) json.notices.headlines.push({ ...failing, route, title: `${route} fails` });
  const respond = (/** @type {{ fulfill: Function }} */ route) => route.fulfill({ json });

  const page = await open(gateway, { prepare: (/** @type {Page} */ blank) => blank.route(/v1\/report/, respond) });

  assert.deepEqual(await linesWith(page, "refunds fails"), [
    "bad: Money at risk: 1 payment may have run",
    "bad: charges fails",
    "bad: refunds fails",
  ]);
  assert.deepEqual(await page.locator(".verdict code").allTextContents(), ["400", "400"]);
  assert.deepEqual(await findings(page), []);
});

test("an empty count of stored errors clears no warning about orders that were reused", async () => {
  const routes = `
  - name: orders
    match: { path: "/orders/{order}" }
    upstream: payments
    idempotency: { scope: [X-Api-Key], key: { from: "path:order", client_key: ignore } }`;
  const gateway = await start({ routes, durability: "memory" });
  // The gateway lists fewer orders than these.
  for (let order = 0; order < 100; order += 1) {
    assert.equal((await gateway.pay("unused", {}, `/orders/${order}?card=1`)).status, 201);
    assert.equal((await gateway.pay("unused", {}, `/orders/${order}?card=2`)).status, 422);
  }
  const page = await open(gateway);

  await page.getByRole("button", { name: "Count the orders’ stored errors" }).click();

  const [first, ...others] = await linesWith(page, "no order had a stored 4xx or 5xx");
  assert.equal(first, "warn: More orders may be blocked");
  assert.match(others.join(), /^note: Double payments were stopped for \d+ orders$/);
});

test("the page says if the report can't be read", async () => {
  const gateway = await start();
  await gateway.pay("order-1");
  const prepare = (/** @type {Page} */ blank) => blank.clock.install();
  const page = await open(gateway, { prepare, expected: /status of 503/ });
  await page.locator(".verdict[data-mood=good]").waitFor();
  const json = { code: "ledger-unavailable", detail: "the disk is full" };
  await page.route(/v1\/report/, (/** @type {{ fulfill: Function }} */ it) => it.fulfill({ status: 503, json }));
  const warning = page.getByRole("heading", { name: "The report can’t be read" });
  while (!(await warning.count())) await page.clock.fastForward(3000);
  assert.deepEqual(await linesWith(page, "the disk is full"), ["warn: The report can’t be read"]);
});

test("equal requests without keys are not called duplicates", async () => {
  const routes = `
  - name: shop
    match: { path_prefix: / }
    upstream: payments
    idempotency: { scope: [X-Api-Key], keyless: { window: 1m } }`;
  const gateway = await start({ routes, allow: ["keyless-bytes", "keyless-scope"] });
  const basket = { method: "POST", headers: { "X-Api-Key": "shop-1" }, body: "{}" };
  for (let sent = 0; sent < 3; sent += 1) await fetch(`http://${gateway.address}/buy`, basket);

  const page = await open(gateway);

  await page.getByText("Some may have been meant").waitFor();
  const counts = await page.locator("#counts p:first-child").allTextContents();
  assert.deepEqual(counts.slice(0, 2), ["0 duplicates stopped", "2 equal requests held back"]);
});

/**
 * @param {Gateway} gateway
 * @param {string} status that of the first key to release
 */
async function release(gateway, status) {
  const [{ id }] = (await gateway.ask(`keys?status=${status}`)).keys;
  await gateway.keys(`release ${id} --completed --reason unpaid --yes`);
}

test("a released 5xx is no money at risk, and the route's tile claims no number of releases", async () => {
  const gateway = await start();
  await gateway.cut("order-lost");
  for (const key of ["order-1", "order-2"]) await gateway.pay(key, { "X-Test": "500" });
  await release(gateway, "5xx");

  const page = await open(gateway, { expected: /status of 404/ });

  assert.deepEqual(await linesWith(page, "1 unknown payment and 1 with a 5xx"), [
    "bad: Money at risk: 1 unknown payment and 1 with a 5xx may have run",
    "warn: 1 payment has a stored 5xx",
  ]);
  const tile = "The API sent 2 responses to store. Releases by hand aren’t counted here.";
  assert.equal(await page.locator("#held-back .note").innerText(), tile);

  await page.getByRole("button", { name: "List those that are still stored" }).click();
  await page.getByRole("heading", { name: "Stored payments" }).waitFor();
  await page.locator("#rows").getByRole("button").click();
  await page.getByRole("button", { name: "Release it…" }).click();
  await page.getByLabel("Reason").fill("the provider has no payment");
  await page.getByLabel("I have checked").check();
  await page.getByRole("button", { name: "Release the key" }).click();

  const onlyUnknown = ["bad: Money at risk: 1 payment may have run"];
  assert.deepEqual(await linesWith(page, "Money at risk: 1 payment"), onlyUnknown);
  await page.goto(`http://${gateway.admin}/`);
  await page.locator("#held-back").getByText(tile).waitFor();
  assert.deepEqual(await linesWith(page, "Money at risk: 1 payment"), onlyUnknown);
});

test("in a ledger that is too large to read, the 5xx are named apart, with what the gateway doesn't know", async () => {
  const gateway = await start({ durability: "memory" });
  // The gateway reads up to 5,000 of them for a headline.
  for (let batch = 0; batch < 51; batch += 1) {
    const fail = (/** @type {unknown} */ _, /** @type {number} */ at) => gateway.pay(`order-${batch}-${at}`, { "X-Test": "500" });
    await Promise.all(Array.from({ length: 100 }, fail));
  }
  await gateway.cut("order-lost");
  await release(gateway, "5xx");
  // Without a success, the route would get a headline of its own on a slow machine.
  await gateway.pay("order-paid");

  const page = await open(gateway);

  assert.deepEqual(await linesWith(page, "got a 5xx today or yesterday"), [
    "bad: Money at risk: 1 payment may have run",
    "warn: 5,100 payments got a 5xx today or yesterday, including any that you have dealt with",
  ]);
});
