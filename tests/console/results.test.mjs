// @ts-check
// What the results of a search say about callers, amounts and the present state. Run it with tests/console/run.sh.

import assert from "node:assert/strict";
import { createHmac } from "node:crypto";
import { test } from "node:test";

import { findings, open } from "./browser.mjs";
import { Gateway } from "./gateway.mjs";
import { startUpstream } from "./upstream.mjs";

/** @typedef {Awaited<ReturnType<typeof open>>} Page */

const JWT_SECRET = "8c1f5e07b3a94d62e7f0a1c9d4b85e36";

const TOP = `key_secret: 9f2c41d87be05a63c1d4e7f8092b3a5c
verifiers: { shops: { jwt: { issuer: shops, audience: api, secrets: [${JWT_SECRET}] } } }`;

/** @param {string} scope */
async function start(scope = "scope: [X-Api-Key]") {
  const routes = `
  - name: charges
    match: { path_prefix: / }
    upstream: payments
    idempotency:
      { ${scope}, store_key: always, references: { order: "header:X-Order", amount: "header:X-Amount", caller: scope } }`;
  const upstream = await startUpstream();
  return { upstream, gateway: await Gateway.start({ upstream: upstream.address, routes, top: TOP }) };
}

/** @param {string} subject */
function bearer(subject) {
  const claims = { iss: "shops", aud: "api", sub: subject, exp: Math.floor(Date.now() / 1000) + 3600 };
  const signed = [{ alg: "HS256" }, claims].map((it) => Buffer.from(JSON.stringify(it)).toString("base64url")).join(".");
  return `Bearer ${signed}.${createHmac("sha256", JWT_SECRET).update(signed).digest("base64url")}`;
}

/**
 * @param {Page} page
 * @param {string} text
 * @param {string} headline
 */
async function search(page, text, headline) {
  await page.getByRole("searchbox").fill(text);
  await page.getByRole("searchbox").press("Enter");
  await page.getByRole("heading", { name: headline, exact: true }).waitFor();
}

test("an amount is no payment of the order, and two merchants have not paid twice", async () => {
  const { gateway } = await start();
  await gateway.pay("north", { "X-Order": "17", "X-Amount": "1999", "X-Api-Key": "sk_north" });
  await gateway.pay("south", { "X-Order": "17", "X-Amount": "17", "X-Api-Key": "sk_south", "X-Test": "cut" });
  const page = await open(gateway, { viewport: { width: 320, height: 740 } });
  await page.locator("#unknown").getByText(/^caller #[0-9a-f-]{17}$/).waitFor();

  await search(page, "1999", "“1999” was not found");
  assert.equal(await page.locator("#apart .matched").textContent(), "matched: amount");

  await search(page, "17", "2 payments for “17”");
  await page.getByText("Several callers have order 17").waitFor();
  assert.equal(await page.locator(".twice").textContent(), "");
  assert.deepEqual(await page.locator("#matches .matched").allTextContents(), ["matched: order, amount", "matched: order"]);
  assert.deepEqual(await findings(page), []);
  assert.equal(await page.evaluate(() => document.documentElement.scrollWidth - innerWidth), 0);

  // The page searches again by itself, and says until then that its warnings are old.
  const repeated = Promise.withResolvers();
  const delay = (/** @type {{ fallback: Function }} */ route) => repeated.promise.then(() => route.fallback());
  await page.route("**/keys/find", delay);
  const [{ id }] = (await gateway.ask("keys?state=unknown")).keys;
  await gateway.ask(`keys/${id}/resolve`, { reason: "it is in the API", status: 201 });
  await page.getByText("A payment has changed since then").waitFor();
  repeated.resolve(null);
  await page.getByText("A payment has changed since then").waitFor({ state: "hidden" });
  await page.getByText("Several callers have order 17").waitFor();
  assert.equal(await page.locator(".twice").textContent(), "");

  await gateway.pay("again", { "X-Order": "17", "X-Api-Key": "sk_north" });
  await search(page, "17", "3 payments for “17”");
  await page.getByText(/^2 payments with order 17 of the caller #\S+ got a success.* PAID 2 TIMES/).waitFor();
  assert.doesNotMatch(await page.content(), /sk_north/);
});

test("a claim stays text", async () => {
  const { upstream, gateway } = await start("verifier: shops, scope: ['claim:sub']");
  const claim = `"<img src=x>\u202e\u001b${"x".repeat(10_000)}`;
  for (const key of ["first", "second"]) await gateway.pay(key, { "X-Order": "17", Authorization: bearer(claim) });
  const page = await open(gateway, { viewport: { width: 320, height: 740 } });

  await search(page, "17", "2 payments for “17”");

  assert.match(await page.locator(".twice").innerText(), /caller "<img src=x>\ufffd\ufffdx+… #\S+ got a success/);
  assert.deepEqual([await page.locator("img").count(), upstream.count()], [0, 2]);
  assert.equal(await page.evaluate(() => document.documentElement.scrollWidth - innerWidth), 0);
});

test("a row follows its payment, and says what its time means", async () => {
  const { upstream, gateway } = await start();
  for (const key of ["retried", "resolved", "reused"]) await gateway.pay(key, { "X-Order": "17", "X-Test": "cut" });
  await gateway.pay("failed", { "X-Order": "17", "X-Test": "500" });
  const page = await open(gateway, { expected: /status of 404/ });
  const row = (/** @type {string} */ name) => page.locator("#matches tr", { has: page.getByRole("button", { name }) });
  const decide = async (/** @type {string} */ key, /** @type {string} */ action, more = {}) =>
    gateway.ask(`keys/${await row(key).getAttribute("data-id")}/${action}`, { reason: "the API says so", ...more });
  const color = (/** @type {string} */ key) =>
    row(key)
      .locator(".badge")
      .evaluate((/** @type {Element} */ badge) => getComputedStyle(badge).color);
  await search(page, "17", "4 payments for “17”");
  assert.match(await row("retried").innerText(), /request began.*may have run/s);

  await decide("retried", "release");
  await decide("reused", "release");
  await decide("failed", "release", { completed: true });
  for (const key of ["retried", "reused", "failed"]) await row(key).getByText("The next retry runs the payment.").waitFor();
  const grey = await color("retried");
  await gateway.pay("reused", { "X-Order": "18" });
  await gateway.pay("retried", { "X-Order": "17" });
  await row("retried").getByText("201 success").waitFor();
  assert.match(await row("retried").innerText(), /response stored.*matched: order/s);
  assert.notEqual(await color("retried"), grey);

  await decide("resolved", "resolve", { status: 201 });
  await row("resolved").getByText("201 success").waitFor();
  assert.doesNotMatch(await row("resolved").innerText(), /request began/);
  await page.getByText("2 payments with order 17 of the caller").waitFor();
  assert.match(await row("reused").innerText(), /order 17.*not stored/s);
  assert.deepEqual([await findings(page), upstream.count("retried")], [[], 2]);
});
