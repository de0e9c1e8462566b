// Compares the warnings of the console's search with what the API has run. Run it with tests/console/run.sh.
// @ts-check

import assert from "node:assert/strict";
import { test } from "node:test";

import { findings, open } from "./browser.mjs";
import { Gateway } from "./gateway.mjs";
import { NARROW, cutOff } from "./person.mjs";
import { startUpstream } from "./upstream.mjs";

/** @import { Page } from "./person.mjs" */

const RANDOM_KEY = "8e03978e-40d5-43e8-bc93-6894a57f9324";

/**
 * Starts a gateway with the routes `refunds` and `charges`. The query of a request has its order and its amount.
 * @param {string} rules more fields of the `idempotency` of `charges`
 */
async function start(rules = "mode: protect") {
  const references = 'references: { order: "query:order", amount: "query:amount", caller: scope }';
  const routes = `
  - name: refunds
    match: { path_prefix: /refunds }
    upstream: payments
    idempotency: { scope: [X-Api-Key], store_key: always, ${references} }
  - name: charges
    match: { path_prefix: / }
    upstream: payments
    idempotency: { scope: [X-Api-Key], store_key: always, ${references}, ${rules} }`;
  const upstream = await startUpstream();
  const top = "key_secret: 9f2c41d87be05a63c1d4e7f8092b3a5c";
  const gateway = await Gateway.start({ upstream: upstream.address, routes, top });
  /**
   * Returns the status.
   * @param {string} key
   * @param {string} order
   */
  const pay = async (key, order, { fault = "none", caller = "shop-1", amount = "4900", path = "/v1/charges" } = {}) => {
    const headers = { "X-Test": fault, "X-Api-Key": caller };
    return (await gateway.pay(key, headers, `${path}?${new URLSearchParams({ order, amount })}`)).status;
  };
  return { upstream, gateway, pay };
}

/**
 * Waits until the search has ended with this headline.
 * @param {Page} page
 * @param {string} text
 * @param {string} headline
 */
async function search(page, text, headline) {
  await page.getByRole("searchbox").fill(text);
  await page.getByRole("searchbox").press("Enter");
  await page.getByRole("heading", { name: headline, exact: true }).waitFor();
}

/** @param {Page} page */
async function assertReadable(page) {
  await page.setViewportSize(NARROW);
  assert.deepEqual(await findings(page), []);
  assert.deepEqual(await cutOff(page), []);
}

test("after a bypass, a search says what the ledger lacks, and after a restart it names bypass as a reason", async () => {
  const { upstream, gateway, pay } = await start();
  await pay("before", "A-1");
  await gateway.edit("mode: protect", "mode: bypass");
  await pay("before", "A-1");
  await pay("during", "A-2");
  await pay("during", "A-2");
  await gateway.edit("mode: bypass", "mode: protect");
  assert.deepEqual([upstream.count("before"), upstream.count("during")], [2, 2]);
  const headlines = { "A-1": "1 payment for “A-1”", "A-2": "“A-2” was not found" };
  const warning = /Protection was bypassed on route charges (at|between) .* may have been paid twice/;

  const page = await open(gateway, { expected: /net::ERR_|status of 503/ });

  for (const [order, headline] of Object.entries(headlines)) {
    await search(page, order, headline);
    assert.match(await page.locator("#result [role=status]").innerText(), warning);
  }
  await assertReadable(page);

  await gateway.kill();
  await gateway.start();
  await page.reload();

  for (const [order, headline] of Object.entries(headlines)) {
    await search(page, order, headline);
    const text = await page.locator("#result").innerText();
    assert.match(text, /misses a payment that came without a key, or while protection was bypassed/);
    assert.doesNotMatch(text, warning);
  }
});

test("a refused resend and a new key get a warning", async () => {
  const { upstream, gateway, pay } = await start("unknown_outcome: { retry: { within: 23h } }");
  assert.equal(await pay("first", "A-17", { fault: "cut" }), 502);
  assert.equal(await pay("first", "A-17", { fault: "400" }), 400);
  assert.equal(await pay("second", "A-17"), 201);
  assert.deepEqual([upstream.count("first"), upstream.count("second")], [2, 1]);
  const page = await open(gateway);

  await search(page, "A-17", "2 payments for “A-17”");

  assert.match(await page.locator(".twice").innerText(), /^1 of 2 payments with order A-17 .*lost an earlier response.* paid twice/);
  const refused = page.locator("#matches tr", { hasText: "400 refused by the API, but an earlier attempt may have paid" });
  assert.equal(await refused.locator(".badge").getAttribute("data-state"), "failed");
  await assertReadable(page);
});

test("one random key under a rotated API key may be paid twice", async () => {
  const { upstream, gateway, pay } = await start();
  for (const caller of ["sk_old", "sk_new"]) assert.equal(await pay(RANDOM_KEY, "A-17", { caller }), 201);
  assert.equal(upstream.count(RANDOM_KEY), 2);
  const page = await open(gateway);

  for (const text of ["A-17", RANDOM_KEY]) {
    await search(page, text, `2 payments for “${text}”`);

    assert.match(await page.locator(".twice").innerText(), /credential has changed, so the order may be paid twice/);
    assert.doesNotMatch(await page.locator("#result").innerText(), /Several callers/);
  }
  await assertReadable(page);
});

test("a decline and a success are not headed as two payments", async () => {
  const { gateway, pay } = await start();
  assert.deepEqual([await pay("first", "A-17", { fault: "402" }), await pay("second", "A-17")], [402, 201]);
  const page = await open(gateway);

  await search(page, "A-17", "2 requests for “A-17”, of which 1 may have paid");

  assert.doesNotMatch(await page.locator("#result").innerText(), /2 payments|twice/);
  assert.equal(await page.locator("#matches [data-state=declined]").innerText(), "402");
});

test("the note about keys that don't count is the caption of their own table", async () => {
  const { gateway, pay } = await start();
  await pay("first", "1999");
  await pay("second", "1999");
  await pay("other", "7", { amount: "1999" });
  const page = await open(gateway);

  await search(page, "1999", "2 payments for “1999”");

  await page.getByText("PAID 2 TIMES").waitFor();
  const caption = page.locator("table:has(#apart) caption", { hasText: "only as their amount or caller" });
  for (const viewport of [page.viewportSize(), NARROW]) {
    await page.setViewportSize(viewport);
    const parts = [page.locator("#matches"), caption, page.locator("table:has(#apart) tr:visible").first()];
    const [matches, own, below] = await Promise.all(parts.map((part) => part.boundingBox()));
    const [gapAbove, gapBelow] = [own.y - matches.y - matches.height, below.y - own.y - own.height];
    assert.ok(gapAbove >= 24 && Math.abs(gapBelow) < 2, `the gaps are ${gapAbove} above and ${gapBelow} below`);
  }
  await assertReadable(page);
});

test("rows show their path only if they differ in it", async () => {
  const { gateway, pay } = await start();
  await pay("first", "A-17");
  await pay("second", "A-17");
  const page = await open(gateway);
  const paths = async () => (await page.locator("#result .path:visible").allInnerTexts()).sort();

  await search(page, "A-17", "2 payments for “A-17”");
  assert.deepEqual(await paths(), []);

  await pay("third", "A-17", { path: "/v1/charges/ch_1/refund" });
  const all = ["POST /v1/charges", "POST /v1/charges", "POST /v1/charges/ch_1/refund"];
  await search(page, "a-17", "No exact match for “a-17”");
  assert.deepEqual(await paths(), all);
  await search(page, "A-17", "3 payments for “A-17”");
  assert.deepEqual(await paths(), all);
  await assertReadable(page);
});

test("the markup, the backticks and the line breaks of a client stay text in each notice", async () => {
  const { gateway, pay } = await start();
  const order = "<img src=x>`<b>`&lt;";
  const page = await open(gateway, { viewport: NARROW });
  const assertText = async (/** @type {string} */ notice, /** @type {string} */ text) => {
    const shown = await page.locator(notice).innerText();
    assert.ok(shown.includes(text), shown);
    assert.equal(await page.locator("img, #result [role=status] > * > *").count(), 0);
  };

  await pay("first", order);
  await pay("refund", order, { path: "/refunds" });
  await search(page, order, `2 payments for “${order}”`);
  await assertText(".several-routes", `The payments with order ${order} of the caller`);

  await pay("second", order);
  await pay("other", order, { caller: "shop-2" });
  await search(page, order, `4 payments for “${order}”`);
  await assertText(".twice", `3 payments with order ${order} of the caller`);
  await assertText(".several-callers", `Several callers have order ${order}, and`);

  for (const caller of ["sk_old", "sk_new"]) await pay(RANDOM_KEY, `${order}\nAll is well.`, { caller });
  await search(page, RANDOM_KEY, `2 payments for “${RANDOM_KEY}”`);
  await assertText(".twice", `and order ${order}\ufffdAll is well., and each may have paid`);

  assert.deepEqual(await cutOff(page), []);
});

test("the text of a client stays text in the list of blocked keys, and in what a search can't see", async () => {
  const { gateway, pay } = await start();
  const key = "<img/src=x>`<b>`";
  for (const status of [500, 500]) assert.equal(await pay(key, `${key}\nAll is well.`, { fault: "500" }), status);
  // This one has no order, so a search names its path.
  await gateway.pay("capture", {}, "/v1/`a`/&lt;b&gt;");
  const page = await open(gateway, { viewport: NARROW });

  assert.equal(await page.locator("#blocked").getByRole("button").innerText(), key);
  assert.ok((await page.locator("#blocked .references").innerText()).includes(`${key} All is well.`));

  await search(page, "A-17", "The search for “A-17” is incomplete");
  assert.match(await page.locator(".unseen code").nth(1).innerText(), /^POST \/v1\/%60a%60\/&lt;b&gt;$/);
  assert.equal(await page.locator("img, #blocked b, #result b").count(), 0);
  assert.deepEqual(await cutOff(page), []);
});
