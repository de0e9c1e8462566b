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
    lines.map((it) => `${it.dataset.mood}: ${it.children[0].textContent?.replace(/ since .*/, "")}`);
  return page.locator(".verdict").evaluateAll(read);
}

/**
 * Opens the console with the gateway's reports, after `change` has changed them.
 * @param {Gateway} gateway
 * @param {(report: any) => unknown} change
 */
async function openChanged(gateway, change) {
  const json = await gateway.ask("report");
  change(json);
  const respond = (/** @type {{ fulfill: Function }} */ route) => route.fulfill({ json });
  return open(gateway, { prepare: (/** @type {Page} */ blank) => blank.route(/v1\/report/, respond) });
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
  const share = /^1 of 2 requests got a 2xx or 3xx today, the last at \d\d:\d\d\.$/;
  assert.deepEqual(await linesWith(page, share), [`good: ${CALM}`]);
});

for (const [cause, headers] of Object.entries({ 400: { "X-Test": "400" }, "key-missing": null })) {
  test(`a route on which each request fails with ${cause} is named beside the unknown keys`, async () => {
    const gateway = await start();
    await gateway.cut("order-lost");
    await gateway.pay("order-paid");
    const withoutKey = { method: "POST", headers: { "X-Api-Key": "shop-1" } };
    for (let number = 0; number < 20; number += 1) {
      await (headers ? gateway.pay(`order-${number}`, headers) : fetch(`http://${gateway.address}/`, withoutKey));
    }

    // The gateway waits three minutes before it gives this verdict.
    const page = await openChanged(gateway, (report) => (report.attempts.charges.nothing_succeeds = true));

    await page.getByRole("heading", { name: "may have run" }).waitFor();
    assert.deepEqual(await linesWith(page, new RegExp(`About \\d+ requests failed, lately with ${cause}\\.`)), [
      "bad: Money at risk: 1 payment may have run",
      "bad: Nothing has succeeded on charges",
    ]);
    assert.deepEqual(await findings(page), []);
  });
}

test("an empty count of stored errors clears no warning about orders that were reused", async () => {
  const gateway = await start();
  await gateway.pay("order-1");
  const reused = { blocked_keys_complete: false, orders_were_reused: true };
  const page = await openChanged(gateway, (report) => Object.assign(report, reused));

  await page.getByRole("button", { name: "Count the orders’ stored errors" }).click();

  assert.deepEqual(await linesWith(page, "no order had a stored 4xx or 5xx"), ["warn: More orders may be blocked"]);
});

test("the page says if a gateway is too old to count, or if the report can't be read", async () => {
  const gateway = await start();
  await gateway.pay("order-1");

  const mixed = await openChanged(gateway, (report) => (report.attempts_complete = false));
  assert.deepEqual(await linesWith(mixed, "ends at midnight"), ["warn: A gateway was too old to count successes"]);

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

test("in a ledger that is too large to read, the 5xx are named apart, with what the page doesn't know", async () => {
  const gateway = await start();
  await gateway.cut("order-lost");
  await gateway.pay("order-1", { "X-Test": "500" });
  await release(gateway, "5xx");
  let pages = 0;
  const respond = (/** @type {{ fulfill: Function }} */ route) =>
    route.fulfill({ json: { keys: [], unreadable: [], next: `page-${(pages += 1)}` } });

  const page = await open(gateway, { prepare: (/** @type {Page} */ blank) => blank.route(/status=5xx/, respond) });

  await page.getByRole("heading", { name: "Money at risk" }).waitFor();
  assert.deepEqual(await linesWith(page, "got a 5xx today or yesterday"), [
    "bad: Money at risk: 1 payment may have run",
    "warn: 1 payment got a 5xx today or yesterday, which you may have dealt with already",
  ]);
  assert.equal(pages, 5);
});
