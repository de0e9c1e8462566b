// Compares the console's banner and headlines with what a real retry gets. Run it with tests/console/run.sh.
// @ts-check

import assert from "node:assert/strict";
import { test } from "node:test";

import { findings, open } from "./browser.mjs";
import { Gateway } from "./gateway.mjs";
import { NARROW, cutOff } from "./person.mjs";
import { startUpstream } from "./upstream.mjs";

/** @import { Page } from "./person.mjs" */

/**
 * Starts a gateway with one route.
 * @param {string} rules the fields of its `idempotency`
 * @param {{ match?: string, top?: string, allow?: string[] }} [settings]
 */
async function start(rules, { match = "path_prefix: /", ...settings } = {}) {
  const routes = `
  - name: charges
    match: { ${match} }
    upstream: payments
    idempotency: { store_key: always, ${rules} }`;
  const upstream = await startUpstream();
  return { upstream, gateway: await Gateway.start({ upstream: upstream.address, routes, ...settings }) };
}

/**
 * The mood and the heading of each headline.
 * @param {Page} page
 */
function headlines(page) {
  const read = (/** @type {HTMLElement[]} */ lines) => lines.map((it) => `${it.dataset.mood}: ${it.children[0].textContent}`);
  return page.locator(".verdict").evaluateAll(read);
}

/** @param {Page} page */
async function assertReadable(page) {
  await page.setViewportSize(NARROW);
  assert.deepEqual(await findings(page), []);
  assert.deepEqual(await cutOff(page), []);
}

test("while protection is bypassed, the headline says that each retry of an unknown key reaches the API", async () => {
  const { upstream, gateway } = await start("scope: [X-Api-Key], mode: protect");
  await gateway.cut("order-1");
  const page = await open(gateway);
  const verdicts = page.locator("#verdicts");
  await verdicts.getByText("Retries are refused with 409").waitFor();
  assert.deepEqual([(await gateway.pay("order-1")).status, upstream.count()], [409, 1]);

  await gateway.edit("mode: protect", "mode: bypass");

  await verdicts.getByText("Each retry reaches the API, because protection is bypassed.").waitFor();
  await page.locator("#unknown").getByText("Each retry reaches the API").waitFor();
  await page.locator("#banner").getByRole("heading", { name: "Protection is bypassed on route charges" }).waitFor();
  assert.deepEqual(await headlines(page), ["bad: Money at risk: 1 payment may have run"]);
  assert.doesNotMatch(await page.locator("#decisions").innerText(), /refused/);
  for (const runs of [2, 3]) assert.deepEqual([(await gateway.pay("order-1")).status, upstream.count()], [201, runs]);
  await assertReadable(page);
});

test("a bypass without unknown keys is not green", async () => {
  const { upstream, gateway } = await start("scope: [X-Api-Key], mode: protect");
  await gateway.pay("order-1");
  const page = await open(gateway);
  await page.locator(".verdict[data-mood=good]").waitFor();

  await gateway.edit("mode: protect", "mode: bypass");

  await page.locator("#banner").getByText("Each retry reaches the API, so a customer can pay twice.").waitFor();
  await page.getByText("The gateway can't notice a lost response or a duplicate on route charges.").waitFor();
  assert.deepEqual(await headlines(page), ["unseen: While protection is bypassed, nothing shows that all is well"]);
  assert.doesNotMatch(await page.locator("#icon").getAttribute("href"), /1d8a5c/);
  assert.deepEqual([(await gateway.pay("order-1")).status, upstream.count()], [201, 2]);
});

test("the lost response of a webhook is no money at risk, and its next delivery runs", async () => {
  const top = "verifiers: { provider: { webhook: { sender: unverified } } }";
  const { upstream, gateway } = await start("verifier: provider", { top });
  await gateway.cut("event-1");

  const page = await open(gateway);

  await page.locator("#verdicts").getByText("The next delivery runs.").waitFor();
  assert.deepEqual(await headlines(page), ["warn: 1 event has an unknown outcome"]);
  assert.doesNotMatch(await page.locator("main").innerText(), /Money at risk|are refused/);
  await assertReadable(page);
  await page.locator("#unknown").getByText("The next delivery runs.").waitFor();

  assert.deepEqual([(await gateway.pay("event-1")).status, upstream.count()], [201, 2]);
  await page.locator(".verdict[data-mood=good]").waitFor();
});

test("the banner shows a breaker that is open for one caller, from before its first refusal until it closes", async () => {
  const { upstream, gateway } = await start("scope: [X-Api-Key]");
  let number = 0;
  const fail = async () => (await gateway.pay(`order-${(number += 1)}`, { "X-Test": "500" })).status;
  while (!(await gateway.ask("status")).routes[0].circuit_open_for_one_caller) assert.equal(await fail(), 500);

  const page = await open(gateway);

  // No request was refused yet, so the banner doesn't depend on the refusals of the last seconds.
  const banner = page.getByRole("heading", { name: "The circuit breaker is open for one caller on route charges" });
  await banner.waitFor();
  assert.doesNotMatch(await page.locator("#banner").innerText(), /In the last/);

  // A few trials can pass.
  while ((await fail()) !== 503);
  const refused = `order-${number}`;
  assert.equal(upstream.count(refused), 0);
  await page.locator("#banner").getByText("What to do").click();
  await page.locator("#banner").getByText("Repair the API.").waitFor();
  assert.deepEqual(await page.locator("#banner h2").allTextContents(), [await banner.textContent()]);
  await assertReadable(page);

  assert.equal((await gateway.pay("other", { "X-Api-Key": "shop-2" })).status, 201);
  await banner.waitFor({ state: "detached" });
  assert.deepEqual([(await gateway.pay(refused)).status, upstream.count(refused)], [201, 1]);
});

test("a second card for a paid order is a stopped double payment, and no buyer who can't pay", async () => {
  const rules = 'scope: [X-Api-Key], key: { from: "path:order", client_key: ignore }';
  const { upstream, gateway } = await start(rules, { match: 'path: "/orders/{order}"' });
  assert.equal((await gateway.pay("unused", {}, "/orders/A-17?card=1")).status, 201);
  assert.equal((await gateway.pay("unused", {}, "/orders/A-17?card=2")).status, 422);
  assert.equal(upstream.count(), 1);

  const page = await open(gateway);

  await page.locator(".verdict[data-mood=good]").waitFor();
  assert.deepEqual(await headlines(page), [
    "good: No payment with a lost response is waiting for your decision",
    "note: A double payment was stopped",
  ]);
  assert.match(await page.locator("#blocked li").innerText(), /A-17.*Stored 201.*A double payment was stopped\./s);
  assert.doesNotMatch(await page.locator("main").innerText(), /unable to pay|can.t pay|may have been charged|is blocked/);
  await assertReadable(page);
});

test("shadow mode lists its newest requests, and finds a key by its caller", async () => {
  const { upstream, gateway } = await start("scope: [X-Api-Key], mode: watch");
  const page = await open(gateway);
  await page.getByText("No new payments at this gateway.").waitFor();

  for (let number = 1; number <= 15; number += 1) await gateway.pay(`order-${number}`);

  await page.locator("#rows tr").nth(14).waitFor();
  assert.equal(await page.locator("#no-keys").isVisible(), false);
  assert.match(await page.locator("#rows tr").first().innerText(), /in shadow mode, the API returned 201/);

  await page.getByText("Other ways to search").click();
  const form = page.locator(".lookup form", { hasText: "Find by caller" });
  assert.deepEqual(await form.getByRole("option").allTextContents(), ["charges"]);
  await form.getByLabel("Client’s key").fill("order-7");
  await form.getByLabel("X-Api-Key").fill("shop-1");
  await form.getByRole("button").click();

  await page.getByRole("dialog").getByText("Each retry reaches the API, because the route is in shadow mode.").first().waitFor();
  const { id } = await gateway.ask("keys/lookup", { route: "charges", key: "order-7", scope: { "X-Api-Key": "shop-1" } });
  assert.equal(new URL(page.url()).hash, `#key=${id}`);
  assert.deepEqual([(await gateway.pay("order-7")).status, upstream.count("order-7")], [201, 2]);
});

test("the headline leaves green three seconds after stored 500s, without a reload", async () => {
  const { upstream, gateway } = await start("scope: [X-Api-Key], circuit_breaker: false");
  await gateway.pay("paid");
  const page = await open(gateway, { prepare: (/** @type {Page} */ blank) => blank.clock.pauseAt(Date.now() + 3_600_000) });
  await page.locator(".verdict[data-mood=good]").waitFor();

  for (let number = 1; number <= 11; number += 1) await gateway.pay(`order-${number}`, { "X-Test": "500" });
  await page.clock.runFor(3000);

  await page.getByRole("heading", { name: "11 payments have a stored 5xx" }).waitFor();
  assert.deepEqual(await headlines(page), ["warn: 11 payments have a stored 5xx"]);
  assert.deepEqual([(await gateway.pay("order-1")).status, upstream.count("order-1")], [500, 1]);
});
