// References, receipts, `release_after` and stored failures in a real browser. Run it with tests/console/run.sh.
// @ts-check

import assert from "node:assert/strict";
import { createHmac } from "node:crypto";
import { test } from "node:test";

import { findings, open } from "./browser.mjs";
import { Gateway } from "./gateway.mjs";
import { startUpstream } from "./upstream.mjs";

/** @typedef {Awaited<ReturnType<typeof open>>} Page */

const REFUSALS = /status of (401|404|409|503)/;
const REFERENCES = "store_key: true, references: { order: 'header:X-Order' }";
const FAILS = { "X-Test": "500" };
const CUT = { "X-Test": "cut" };

/**
 * Starts a gateway with the route /v1/charges. Its route /v1/transfers also has receipts.
 * @param {string} rules more fields of `idempotency`
 * @param {object} settings see `Gateway.start`
 */
async function start(rules = REFERENCES, settings = {}) {
  const upstream = await startUpstream();
  const routes = `
  - name: charges
    match: { path_prefix: /v1/charges }
    upstream: payments
    idempotency: { scope: [X-Api-Key], namespace: charges, ${rules} }
  - name: transfers
    match: { path_prefix: /v1/transfers }
    upstream: payments
    idempotency: { scope: [X-Api-Key], namespace: transfers, receipts: true, circuit_breaker: false, ${REFERENCES} }`;
  const gateway = await Gateway.start({ upstream: upstream.address, routes, ...settings });
  /** @type {(key: string, headers?: Record<string, string>) => Promise<{ status: number }>} */
  const transfer = (key, headers) => gateway.pay(key, headers, "/v1/transfers");
  return { upstream, gateway, transfer };
}

/**
 * Opens the only stored 5xx, and fills in the form that releases it.
 * @param {Page} page
 */
async function prepareRelease(page) {
  await page.getByRole("button", { name: "Stored 5xx" }).click();
  await page.locator("#rows").getByText("201", { exact: true }).waitFor({ state: "detached" });
  await page.locator("#rows").getByRole("button").click();
  await page.getByRole("button", { name: "Release it…" }).click();
  await page.getByLabel("Reason").fill("the database was down");
  await page.getByLabel("I have checked").check();
}

test("references are in the lists and on the page of a key, and markup stays text", async () => {
  const { gateway, transfer } = await start();
  const order = `<img src=x onerror="document.title='gone'"><b>${"7".repeat(70)}</b>`;
  await gateway.pay("order-1", { ...CUT, "X-Order": order });
  await gateway.cut("order-2");
  await transfer("transfer-1", { ...CUT, "X-Order": order });
  const page = await open(gateway, { viewport: { width: 360, height: 740 } });

  for (const list of ["#unknown", "#awaiting", "#rows"]) {
    await page.locator(list).getByText(order, { exact: true }).first().waitFor();
  }
  const overhang = () => document.documentElement.scrollWidth - innerWidth;
  assert.equal(await page.evaluate(overhang), 0);
  await page.getByLabel("Select all").check();
  await page.getByRole("button", { name: "They ran…" }).click();
  await page.locator("#bulk").getByText(order, { exact: true }).waitFor();
  await page.getByRole("button", { name: "Cancel" }).click();
  await page.locator("#unknown").getByRole("button", { name: "order-1", exact: true }).click();
  for (const part of [".evidence", ".details"]) {
    await page.locator(part).getByText(order, { exact: true }).waitFor();
  }

  assert.equal(await page.locator("img, .references b").count(), 0);
  assert.equal(await page.title(), "(2) oncegate");
  assert.deepEqual(await findings(page), []);
});

test("keys that await a retry call for no action, and are left out of bulk decisions", async () => {
  const { gateway, transfer } = await start();
  await transfer("transfer-1", CUT);
  const page = await open(gateway);
  await page.getByRole("heading", { name: "1 key awaits a retry" }).waitFor();
  await page.getByRole("heading", { name: "No payment with a lost response is waiting for your decision" }).waitFor();
  await page.locator("#rows").getByText("awaits a retry").waitFor();
  assert.equal(await page.title(), "oncegate");
  assert.deepEqual(await findings(page), []);

  await page.locator("#awaiting").getByRole("button", { name: "transfer-1" }).click();
  await page.locator("#key").getByText("You need not decide").waitFor();
  assert.equal(await page.getByRole("button", { name: "It ran…" }).count(), 0);
  await page.getByText("Decide anyway").click();
  await page.getByRole("button", { name: "It did not run…" }).click();
  await page.getByText("The API deletes old receipts").waitFor();
  await page.keyboard.press("Escape");

  await gateway.cut("order-1");
  await gateway.cut("order-2");
  await page.getByRole("heading", { name: "2 payments may have run" }).waitFor();
  await page.getByLabel("Select all").check();
  await page.getByRole("button", { name: "They did not run…" }).click();
  await page.getByRole("textbox", { name: "Reason" }).fill("not in the API");
  await page.getByLabel("none of these payments ran").check();
  await page.getByRole("button", { name: "Release 2 keys" }).click();
  await page.getByText("Released 2 keys.").waitFor();
  assert.equal((await gateway.ask("status")).keys_awaiting_retry, 1);

  assert.equal((await transfer("transfer-1")).status, 201);
  await page.locator("#awaiting").waitFor({ state: "hidden" });
});

test("a key that needs a person is listed behind many older ones that await a retry", async () => {
  const { gateway, transfer } = await start(REFERENCES, { durability: "memory" });
  for (let number = 0; number < 120; number += 1) await transfer(`transfer-${number}`, FAILS);
  await gateway.cut("order-1");
  const page = await open(gateway);

  await page.getByRole("button", { name: "It ran: order-1" }).waitFor();
  await page.getByRole("heading", { name: "120 keys await a retry" }).waitFor();
  assert.equal(await page.title(), "(1) oncegate");
});

test("a key needs a person as soon as its route stops sending retries", async () => {
  const { gateway, transfer } = await start();
  await transfer("transfer-1", CUT);
  const page = await open(gateway);
  await page.locator("#awaiting").getByRole("button", { name: "transfer-1" }).click();
  await page.getByText("Decide anyway").waitFor();

  await transfer("transfer-2", { "X-Test": "no-echo" });

  await page.locator("#key").getByRole("button", { name: "It ran…" }).waitFor();
  await page.keyboard.press("Escape");
  await page.getByRole("heading", { name: "1 payment may have run" }).waitFor();
  await page.locator("#banner").getByText("receipts is suspended on route transfers").waitFor();
  // The steps are folded, so the warning must be visible without them.
  await page.locator("#banner").getByText("Don't reload or restart any gateway").waitFor();
  await page.locator("#awaiting").waitFor({ state: "hidden" });
});

test("the page shows what release_after lacks, and a question can then free a key", async () => {
  const probe = `probe: { request: "GET /v1/charges?key={key}", host: api, list: /data,
      caller: /account, created: /created, every: 1h, release_after: 4s,
      answers: [{ when: { /status: succeeded }, status: 201 }] }`;
  const timeouts = "connect_timeout: 2s, request_timeout: 2s";
  const { upstream, gateway } = await start(probe, { timeouts });
  for (const key of ["order-1", "order-2", "order-3"]) await gateway.cut(key);
  const page = await open(gateway, { expected: REFUSALS });
  const condition = "The probe frees it: once the search finds a control";
  await page.locator("#unknown").getByText(condition).nth(2).waitFor();
  await page.locator("#unknown").getByRole("button", { name: "order-1", exact: true }).click();
  await page.locator("#key").getByText(condition).waitFor();

  await gateway.pay("control-1");
  const payment = { account: "shop-1", created: Math.ceil(Date.now() / 1000), status: "succeeded" };
  upstream.finds((/** @type {string} */ path) => (path.includes("control-1") ? [payment] : []));
  // The list loses the key at once, however long its next refresh takes.
  await page.route(/state=unknown/, () => {});
  await page.getByRole("button", { name: "Ask it now" }).click();
  await page.getByText("The key is settled. The next retry runs the payment.").waitFor();
  await page.getByText("The probe freed the key").waitFor();
  await page.keyboard.press("Escape");

  await page.getByRole("heading", { name: "2 payments may have run" }).waitFor();
  await page.getByLabel("Select all").check();
  await page.getByRole("button", { name: "They did not run…" }).click();
  await page.getByLabel("Reason").fill("not in the API");
  await page.getByLabel("I have checked at the API").check();
  await page.getByRole("button", { name: "Release 2 keys" }).click();
  await page.getByText("Released 0 keys. 2 keys are free by a decision that may not be yours.").waitFor();
  await page.getByText("It was free already. The probe released the key").nth(1).waitFor();
});

test("a stored 5xx is found and released after a warning, and a 201 is not", async () => {
  const { upstream, gateway } = await start();
  await gateway.pay("order-1");
  await gateway.pay("order-2", { ...FAILS, "X-Order": "A-17" });
  const [{ fencing_token: token }] = (await gateway.ask("keys?status=5xx")).keys;
  const page = await open(gateway, { expected: REFUSALS });
  await page.locator("#rows tr", { hasNotText: "A-17" }).getByRole("button").click();
  await page.getByText("201, with a body").waitFor();
  assert.equal(await page.getByRole("button", { name: "Release it…" }).count(), 0);
  await page.keyboard.press("Escape");

  await prepareRelease(page);
  await page.getByText("A 500 can follow a commit").waitFor();
  await page.getByText(`This releases attempt 1, with fencing token ${token}.`).waitFor();
  await page.locator(".details").getByText("A-17").waitFor();
  const command = await page.locator("#key pre").textContent();
  assert.match(command, new RegExp(`--fencing-token ${token}\\W+--completed`));
  assert.deepEqual(await findings(page), []);
  await page.getByLabel("Your name").fill("ann");
  await page.getByRole("button", { name: "Release the key" }).click();

  await page.getByText("ann freed the key, and discarded its stored response: status 500").waitFor();
  assert.equal((await gateway.pay("order-2")).status, 201);
  assert.equal(upstream.count("order-2"), 2);
  await page.getByText("No key has a stored 5xx.").waitFor();
});

test("a stored 404 is released as a failure", async () => {
  const { upstream, gateway } = await start();
  await gateway.pay("order-1", { "X-Test": "404" });
  const page = await open(gateway, { expected: REFUSALS });
  await page.locator("#rows").getByRole("button").click();

  await page.getByRole("button", { name: "Release it…" }).click();
  await page.getByLabel("Reason").fill("the deploy lacked the path");
  await page.getByLabel("this request changed nothing").check();
  await page.getByRole("button", { name: "Release the key" }).click();

  await page.getByText("discarded its stored response: status 404").waitFor();
  assert.equal((await gateway.pay("order-1")).status, 201);
  assert.equal(upstream.count(), 2);
});

test("the release of a stored 5xx never frees a later attempt", async () => {
  const { upstream, gateway } = await start();
  await gateway.pay("order-1", FAILS);
  const page = await open(gateway, { expected: REFUSALS });
  await prepareRelease(page);

  // Somebody else is faster, and the retry fails again.
  await page.route("**/release", async (/** @type {{ continue: Function }} */ request) => {
    const [{ id, fencing_token }] = (await gateway.ask("keys?status=500")).keys;
    await gateway.ask(`keys/${id}/release`, { reason: "a bug", fencing_token, completed: true });
    await gateway.pay("order-1", FAILS);
    await request.continue();
  });
  await page.getByRole("button", { name: "Release the key" }).click();

  await page.getByText("This key has changed while you looked at it").waitFor();
  assert.equal((await gateway.pay("order-1")).status, 500);
  assert.equal(upstream.count(), 2);
});

test("a release that other gateways may have missed keeps its form for a second try", async () => {
  const { gateway } = await start();
  await gateway.pay("order-1", FAILS);
  const page = await open(gateway, { expected: REFUSALS });
  await prepareRelease(page);
  const json = { code: "decision-not-stored", detail: "release it again" };
  /** @param {{ fetch: Function, fulfill: Function }} request */
  const failLate = (request) => request.fetch().then(() => request.fulfill({ status: 503, json }));
  await page.route("**/release", failLate, { times: 1 });

  await page.getByRole("button", { name: "Release the key" }).click();
  await page.locator("#key .badge", { hasText: "absent" }).waitFor();

  await page.getByText("Release it again.").waitFor();
  await page.getByRole("button", { name: "Release the key" }).click();
  await page.getByText("It is free now").waitFor();
});

test("only a decider can release the event of a webhook", async () => {
  const [secret, viewer, decider] = ["secret", "viewer", "decider"].map((it) => it.repeat(5));
  const upstream = await startUpstream();
  const gateway = await Gateway.start({
    upstream: upstream.address,
    access: `operators: { support: { token: ${viewer} }, on-call: { token: ${decider}, role: decider } }`,
    top: `verifiers: { events: { webhook: { sender: github, secrets: [${secret}] } } }`,
    routes: `
  - { name: events, match: { path_prefix: / }, upstream: payments, idempotency: { verifier: events } }`,
  });
  const signature = `sha256=${createHmac("sha256", secret).update("{}").digest("hex")}`;
  const deliver = () =>
    gateway.pay("unused", { "X-GitHub-Delivery": "event-1", "X-Hub-Signature-256": signature });
  const openEvent = async (/** @type {string} */ token) => {
    const page = await open(gateway, { expected: REFUSALS });
    await page.getByRole("textbox", { name: "Admin token" }).fill(token);
    await page.keyboard.press("Enter");
    await page.locator("#rows").getByRole("button").click();
    return page;
  };
  await deliver();

  const viewed = await openEvent(viewer);
  await viewed.getByText("Only a decider can release it").waitFor();
  assert.equal(await viewed.getByRole("button", { name: "Release it…" }).count(), 0);

  const page = await openEvent(decider);
  await page.getByRole("button", { name: "Release it…" }).click();
  await page.getByLabel("Reason").fill("the handler dropped it");
  await page.getByLabel("this event may be handled again").check();
  await page.getByRole("button", { name: "Release the key" }).click();
  await page.getByText("on-call freed the key, and discarded its stored response").waitFor();
  await deliver();
  await deliver();
  assert.equal(upstream.count(), 2);
});
