// What the console says about shadow mode, in a real browser. Run it with tests/console/run.sh.
// @ts-check

import assert from "node:assert/strict";
import { test } from "node:test";

import { findings, open } from "./browser.mjs";
import { Gateway } from "./gateway.mjs";
import { startUpstream } from "./upstream.mjs";

/** @typedef {Awaited<ReturnType<typeof open>>} Page */

const RULES = "idempotency: { scope: [X-Api-Key], mode: watch, max_request_body: 1KiB }";

const ROUTES = `
  - name: charges
    match: { path_prefix: /v1/charges }
    upstream: payments
    ${RULES}`;

async function start() {
  const upstream = await startUpstream();
  const gateway = await Gateway.start({ upstream: upstream.address, routes: ROUTES });
  const payWithoutKey = async (path = "") => {
    const request = { method: "POST", headers: { "X-Api-Key": "nightly-job" }, body: "{}" };
    return (await fetch(`http://${gateway.address}/v1/charges${path}`, request)).status;
  };
  /** Pays twice with one key, and waits until the gateway has compared the requests. */
  const payTwice = async (/** @type {string} */ key, first = {}, second = {}) => {
    const keys = async () => (await gateway.ask("keys")).keys.length;
    const duplicates = async () => (await gateway.ask("report")).routes.charges.duplicates;
    const keysBefore = await keys();
    await gateway.pay(key, first);
    while ((await keys()) === keysBefore);
    const duplicatesBefore = await duplicates();
    await gateway.pay(key, second);
    while ((await duplicates()) === duplicatesBefore);
  };
  return { upstream, gateway, payWithoutKey, payTwice };
}

/** @param {Page} page */
const moods = (page) =>
  page.locator(".verdict").evaluateAll((/** @type {HTMLElement[]} */ lines) => lines.map((it) => it.dataset.mood));

test("the first screen says what keeps a route from being ready, until the file has its cure", async () => {
  const { upstream, gateway, payWithoutKey, payTwice } = await start();
  await payTwice("order-1");
  const page = await open(gateway, { viewport: { width: 360, height: 740 } });
  await page.getByRole("heading", { name: "Route charges has had too few requests to tell" }).waitFor();

  for (const path of ["/search", "/search", "/%3Cimg%20src=x%3E/<b>"]) assert.equal(await payWithoutKey(path), 201);
  await page.reload();

  await page.getByRole("heading", { name: "Route charges is not ready for protection" }).waitFor();
  await page.getByRole("heading", { name: "No payment with a lost response" }).waitFor();
  assert.deepEqual(await moods(page), ["warn", "unseen"]);
  await page.locator(".verdict[data-mood=unseen]").getByText("Shadow mode doesn't stop duplicates").waitFor();
  const text = await page.locator(".verdict").first().innerText();
  assert.match(text, /Fix first\s+POST \/v1\/charges\/search: 2 requests had no key, last seen 20/);
  assert.match(text, /only if this path moves no money/);
  assert.match(text, /POST \/v1\/charges\/…\/…: 1 request had no key/);
  assert.equal(await page.evaluate(() => document.documentElement.scrollWidth - innerWidth), 0);
  assert.deepEqual(await findings(page), []);

  const route = await page.locator(".verdict pre").innerText();
  await gateway.edit("  - name: charges", `${route}\n  - name: charges`);
  await page.getByText("/v1/charges/search").first().waitFor({ state: "detached" });
  await gateway.edit("mode: watch", "mode: watch, required: false");
  await Promise.all(Array.from({ length: 98 }, (_, number) => gateway.pay(`good-${number}`)));
  await page.locator(".verdict[data-mood=good]").getByText("Route charges is ready for protection").waitFor();
  await page.getByText("To stop them, write mode: protect for charges.").waitFor();

  await gateway.edit("mode: watch", "mode: protect");
  await page.getByText("No route is in shadow mode now.").waitFor();
  assert.doesNotMatch(await page.locator("#verdicts").innerText(), /ready|Shadow mode/);
  assert.equal(upstream.count(), 103);
});

test("a route that only forwards now has no switch ahead", async () => {
  const { gateway, payWithoutKey } = await start();
  await gateway.pay("order-1");
  await payWithoutKey();
  const page = await open(gateway);
  await page.getByText("is not ready for protection").waitFor();

  await gateway.edit(RULES, "");
  await page.reload();
  await page.getByText("0 duplicates would have been stopped").waitFor();
  assert.equal(await page.getByText("for protection").count(), 0);
});

test("the table of what would be blocked appears once a first response is no 201", async () => {
  const { gateway, payTwice } = await start();
  await payTwice("paid");
  const page = await open(gateway);
  await page.getByText("1 duplicate would have been stopped").waitFor();
  assert.equal(await page.locator("#held-back li").count(), 0);

  await payTwice("form", { "X-Test": "200" }, { "X-Test": "303" });
  await page.reload();

  await page.getByText("A 200 or a redirect can be a failure, too.").waitFor();
  const rows = await page.locator("#held-back tbody tr").allInnerTexts();
  assert.deepEqual(rows.sort(), ["200, then 303\tmaybe\t1", "201, then 201\tno\t1"]);
});

test("only a success after a 403 brings the advice to release a 403", async () => {
  const { gateway, payTwice } = await start();
  await payTwice("refused", { "X-Test": "403" }, { "X-Test": "403" });
  const page = await open(gateway);
  const advice = page.getByText('"403": release');
  await page.getByRole("rowheader", { name: "403, then 403" }).waitFor();
  assert.equal(await advice.count(), 0);

  await payTwice("cured", { "X-Test": "403" });
  await page.reload();

  await advice.waitFor();
  assert.deepEqual(await findings(page), []);
});

test("retries after an outage will need a decision, and a client's own decline won't", async () => {
  const { upstream, gateway, payTwice } = await start();
  await payTwice("declined", { "X-Test": "402" });
  const page = await open(gateway, { viewport: { width: 320, height: 740 } });
  await page.getByText("too few requests to tell").waitFor();
  assert.equal(await page.getByText("Will need a decision").count(), 0);

  for (const fault of ["502", "cut", "403"]) await payTwice(`order-${fault}`, { "X-Test": fault });
  assert.equal(upstream.count(), 8);
  await page.reload();

  await page.getByRole("heading", { name: "Will need a decision" }).waitFor();
  await page.getByRole("heading", { name: "No payment with a lost response" }).waitFor();
  assert.deepEqual(await moods(page), ["unseen", "good"]);
  const text = await page.locator(".verdict").first().innerText();
  assert.match(text, /Up to 3 retries in 7 days followed a lost response or a stored error\./);
  assert.match(text, /its first try may have charged.*503 with Retry-After, but never after a timeout/s);
  const rows = await page.locator("#held-back tbody tr").allInnerTexts();
  assert.deepEqual(rows.sort(), [
    "402, then 201\tmaybe\t1",
    "403, then 201\tyes\t1",
    "502, then 201\tyes\t1",
    "no response, then 201\tyes\t1",
  ]);
  assert.equal(await page.evaluate(() => document.documentElement.scrollWidth - innerWidth), 0);
  assert.deepEqual(await findings(page), []);
});

test("a retry after an outcome that only a rule makes unknown will need a decision", async () => {
  const { upstream, gateway, payTwice } = await start();
  const rule = "response_rules: [{ status: 200, body: { /id: ch_1 }, then: unknown }]";
  await gateway.edit("mode: watch", `mode: watch, ${rule}`);
  await payTwice("pending", { "X-Test": "200" });
  assert.equal(upstream.count("pending"), 2);

  const page = await open(gateway);

  await page.getByText("1 outcome in 7 days would have been unknown. A retry can then get 409").waitFor();
  assert.equal((await moods(page))[0], "unseen");
});

for (const [fault, words] of Object.entries({ 502: "the API returned 502", cut: "no whole response came in time" })) {
  test(`a watched key says that ${words}, and that a retry runs again`, async () => {
    const { upstream, gateway, payTwice } = await start();
    await payTwice("order-1", { "X-Test": fault });
    assert.equal(upstream.count("order-1"), 2);
    const page = await open(gateway);
    await page.getByRole("button", { name: "List all stored keys" }).click();
    await page.locator("#rows").getByText(`in shadow mode, ${words}`).waitFor();

    await page.locator("#rows").getByRole("button").click();

    await page.locator("#key .details").waitFor();
    const text = await page.locator("#key").innerText();
    assert.match(text, new RegExp(`ran in shadow mode, and ${words}\\. Each retry reaches the API`));
    assert.match(await page.locator("#key .story").innerText(), /Shadow mode passed it on/);
    assert.doesNotMatch(text, /status 204|Stored response|too large|Retries get/);
    assert.deepEqual(await findings(page), []);
  });
}
