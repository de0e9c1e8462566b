// What a key's sheet and the forms say about a retry is true. Run it with tests/console/run.sh.
// @ts-check

import assert from "node:assert/strict";
import { createHmac } from "node:crypto";
import { test } from "node:test";

import { findings, open } from "./browser.mjs";
import { LOSSES, fillRelease, prepareBulkRelease, press, shows, withUnknown } from "./person.mjs";

/** @import { Gateway } from "./gateway.mjs" */
/** @import { Page, Route } from "./person.mjs" */

const MARKUP = "<img/src=x>`a`<b>b</b>";

/**
 * Opens the sheet of the newest key that fits a query.
 * @param {Gateway} gateway
 * @param {object} settings see `open`
 */
async function openSheet(gateway, query = "state=unknown", settings = {}) {
  const [{ id }] = (await gateway.ask(`keys?${query}`)).keys;
  const page = await open(gateway, { path: `/#key=${id}`, expected: LOSSES, ...settings });
  return { page, id };
}

/** @type {(gateway: Gateway, mode: string) => Promise<void>} */
const setMode = (gateway, mode) => gateway.edit("idempotency: {", `idempotency: { mode: ${mode},`);

/** @param {Page} page */
const dialogText = (page) => page.getByRole("dialog").innerText();

test("in bypass, the sheet, the forms and the result say that each retry reaches the API", async () => {
  const { upstream, gateway } = await withUnknown(["order-1", "order-2"]);
  await setMode(gateway, "bypass");
  const page = await open(gateway);
  const reaches = "Each retry reaches the API, because protection is bypassed.";
  await page.getByLabel("Select all").check();
  for (const choice of ["They ran…", "They did not run…"]) {
    await page.getByRole("button", { name: choice }).click();
    await shows(page, reaches, ".consequence");
    await press(page, "Cancel");
  }

  await page.getByRole("button", { name: "It did not run: order-1" }).click();
  for (const part of ["header", "[value=resolve]", "[value=release]", ".consequence"]) await shows(page, reaches, part);
  await shows(page, "a retry may have run since then", "form");
  assert.doesNotMatch(await dialogText(page), /refused|Retries get/);
  await gateway.pay("order-1");
  assert.equal(upstream.count("order-1"), 2);

  await press(page, "It ran…");
  await shows(page, reaches, ".consequence");
  await page.getByRole("dialog").getByLabel("Reason").fill("it is in the API");
  await press(page, "Store 201");
  await shows(page, `Decided. ${reaches}`, ".done");
  assert.doesNotMatch(await dialogText(page), /refused|Retries get/);
  for (const count of [3, 4]) {
    await gateway.pay("order-1");
    assert.equal(upstream.count("order-1"), count);
  }
});

test("the result of a decision follows a later bypass", async () => {
  const { upstream, gateway } = await withUnknown(["order-1"]);
  const { page } = await openSheet(gateway);
  await press(page, "It ran…");
  await page.getByLabel("Reason").fill("it is in the API");
  await press(page, "Store 201");
  await shows(page, "Decided. Retries get 201", ".done");

  await setMode(gateway, "bypass");

  await shows(page, "Decided. Each retry reaches the API", ".done");
  await gateway.pay("order-1");
  assert.equal(upstream.count(), 2);
});

test("after a release on a retired route, each retry reaches the API, as the form says", async () => {
  const { upstream, gateway } = await withUnknown(["order-1"]);
  await setMode(gateway, "retire");
  const { page } = await openSheet(gateway);
  const reaches = "Each retry reaches the API, because the route is retired";
  await shows(page, "Retries are refused with 409", "header");
  assert.equal((await gateway.pay("order-1")).status, 409);

  await press(page, "It did not run…");
  for (const part of ["[value=release]", ".consequence"]) await shows(page, reaches, part);
  await fillRelease(page);
  await press(page, "Release the key");

  await shows(page, `Decided. ${reaches}`, ".done");
  for (const count of [2, 3]) {
    await gateway.pay("order-1");
    assert.equal(upstream.count(), count);
  }
});

test("the sheet and the forms of a webhook's lost event say that the next delivery runs", async () => {
  const secret = "secret".repeat(5);
  const { upstream, gateway } = await withUnknown([], {
    top: `verifiers: { events: { webhook: { sender: github, secrets: [${secret}] } } }`,
    routes: `
  - { name: events, match: { path_prefix: / }, upstream: payments, idempotency: { verifier: events } }`,
  });
  const signature = `sha256=${createHmac("sha256", secret).update("{}").digest("hex")}`;
  const deliver = (/** @type {string} */ event, fault = "") =>
    gateway.pay(event, { "X-GitHub-Delivery": event, "X-Hub-Signature-256": signature, "X-Test": fault });
  for (const event of ["event-1", "event-2"]) await deliver(event, "cut");
  const { page } = await openSheet(gateway);
  const runs = "The next delivery runs.";

  await press(page, "It did not run…");
  for (const part of ["header", "[value=release]", ".consequence"]) await shows(page, runs, part);
  await shows(page, "Deliveries get the response that you store", "[value=resolve]");
  assert.doesNotMatch(await dialogText(page), /payment|refused|charge/i);
  await press(page, "Close");
  await prepareBulkRelease(page);
  await shows(page, runs, ".consequence");
  assert.doesNotMatch(await dialogText(page), /payment|refused|charge/i);

  assert.equal((await deliver("event-1")).status, 201);
  await press(page, "Release 2 keys");
  await shows(page, "Released 1 key. 1 did not change");
  assert.equal((await deliver("event-2")).status, 201);
  assert.equal(upstream.count(), 4);
});

test("an order with a 202 was accepted, and is released only behind a confirmation", async () => {
  const routes = `
  - name: orders
    match: { path_prefix: / }
    upstream: payments
    idempotency: { scope: [X-Api-Key], store_key: always, key: { from: "query:order", client_key: ignore } }`;
  const { upstream, gateway } = await withUnknown([], { routes });
  const pay = async (fault = "") => (await gateway.pay("unused", { "X-Test": fault }, "/pay?order=A-17")).status;
  await pay("202");
  const { page } = await openSheet(gateway, "status=202");

  await shows(page, "It was accepted, and may have been paid since. Retries get 202", "header");
  assert.doesNotMatch(await dialogText(page), /probably paid/);
  assert.equal(await page.getByRole("button", { name: "Release it…" }).count(), 0);
  await page.getByText("If the payment has failed since").click();
  await press(page, "Release it…");
  await shows(page, "If it is, the next request pays it twice.", ".consequence");
  await page.getByLabel("Reason").fill("the bank has returned the debit");
  await press(page, "Release the key");
  await page.locator(".check input:invalid:focus").waitFor();
  assert.deepEqual([await pay(), upstream.count()], [202, 1]);
  assert.deepEqual(await findings(page), []);

  await page.getByLabel("nothing was paid for this order").check();
  await press(page, "Release the key");
  await shows(page, "Decided. The next retry runs the payment.", ".done");
  assert.deepEqual([await pay(), await pay(), upstream.count()], [201, 201, 2]);
});

test("the loser of two decisions reads whose decision holds, and its markup stays text", async () => {
  const { upstream, gateway } = await withUnknown(["order-1"]);
  const { page, id } = await openSheet(gateway);
  await press(page, "It ran…");
  await page.getByLabel("Body").fill('{"id": "of the loser"}');
  await page.getByLabel("Reason").fill("it is in the API");
  await page.route("**/resolve", async (/** @type {Route} */ route) => {
    await gateway.ask(`keys/${id}/resolve`, { actor: `ann${MARKUP}`, reason: MARKUP, status: 402, body: "declined" });
    await route.continue();
  });

  await press(page, "Store this response");

  const holds = `ann${MARKUP} stored status 402 (“${MARKUP}”), and that decision holds.`;
  await shows(page, `The gateway has refused the decision that you sent. ${holds} Retries get 402`, ".changed");
  assert.equal(await page.locator("img, .changed p :is(b, code)").count(), 0);
  assert.deepEqual(await gateway.pay("order-1"), { status: 402, body: "declined" });
  assert.equal(upstream.count(), 1);
});

test("two bulk forms for the same keys each count only their own releases", async () => {
  const keys = ["order-1", "order-2", "order-3", "order-4", "order-5"];
  const { upstream, gateway } = await withUnknown(keys);
  const [ann, bob] = [await open(gateway, { expected: LOSSES }), await open(gateway, { expected: LOSSES })];
  /** @type {Map<Page, Route[]>} */
  const held = new Map();
  for (const [page, name] of [[ann, "ann"], [bob, "bob"]]) {
    const all = Promise.withResolvers();
    /** @type {Route[]} */
    const routes = [];
    held.set(page, routes);
    await page.route("**/release", (/** @type {Route} */ route) => routes.push(route) === keys.length && all.resolve(null));
    await prepareBulkRelease(page, MARKUP);
    await page.getByLabel("Your name").fill(name);
    await press(page, "Release 5 keys");
    await all.promise;
    routes.sort((one, other) => one.request().url().localeCompare(other.request().url()));
  }

  for (const at of keys.keys()) {
    for (const page of at < 2 ? [ann, bob] : [bob, ann]) {
      const route = held.get(page)?.[at];
      await route?.fulfill({ response: await route.fetch() });
    }
  }

  await shows(ann, "Released 2 keys. 3 keys are free by a decision that may not be yours.", ".outcome");
  await shows(bob, "Released 3 keys. 2 keys are free by a decision that may not be yours.", ".outcome");
  await ann.getByText(`bob released the key (“${MARKUP}”), and that decision holds.`).nth(2).waitFor();
  await bob.getByText(`ann released the key (“${MARKUP}”), and that decision holds.`).nth(1).waitFor();
  assert.equal(await ann.locator("img, .batch .result *").count(), 0);
  for (const key of [...keys, ...keys]) await gateway.pay(key);
  assert.equal(upstream.count(), 5 + 5);
});

test("a sheet loads by itself once the ledger is back", async () => {
  const { gateway } = await withUnknown(["order-1"]);
  let isDown = true;
  const json = { code: "ledger-unavailable", detail: "the ledger does not respond" };
  const respond = (/** @type {Route} */ route) => (isDown ? route.fulfill({ status: 503, json }) : route.continue());
  const prepare = (/** @type {Page} */ blank) => blank.route(/v1\/keys/, respond);
  const { page } = await openSheet(gateway, "state=unknown", { prepare });
  await shows(page, "The ledger does not respond. This page keeps trying.", "header");

  isDown = false;

  await shows(page, "order-1", "h2");
  await shows(page, "A request began", ".story");
  assert.doesNotMatch(await dialogText(page), /can’t be shown|keeps trying/);
  await press(page, "It did not run…");
  await fillRelease(page);
  await press(page, "Release the key");
  await shows(page, "Decided.");
});

test("a sheet follows its key after the release, until it is paid", async () => {
  const { upstream, gateway } = await withUnknown(["order-1"]);
  const { page, id } = await openSheet(gateway);
  await press(page, "It did not run…");
  await fillRelease(page);
  await press(page, "Release the key");
  await shows(page, "Decided. The next retry runs the payment.", ".done");

  await gateway.cut("order-1");
  await shows(page, /Another attempt has begun since.*Retries are refused.*Look again and decide/, ".done");
  await gateway.ask(`keys/${id}/release`, { reason: "by a colleague" });
  await shows(page, "It is free now. The next retry runs the payment.", ".done");
  await gateway.pay("order-1");

  await shows(page, "Another attempt has begun since: success. Retries get 201", ".done");
  await shows(page, "completed", ".badge");
  await shows(page, "The API returned: status 201", ".story");
  assert.doesNotMatch(await dialogText(page), /The next retry runs/);
  assert.equal((await gateway.pay("order-1")).status, 201);
  assert.equal(upstream.count(), 3);
});

test("the release form says that another key has paid the order, and that key's markup stays text", async () => {
  const { gateway } = await withUnknown(["order-1", "order-2"]);
  await gateway.pay(MARKUP, { "X-Order": "order-1" });
  const page = await open(gateway);

  await page.getByRole("button", { name: "It did not run: order-1" }).click();

  await shows(page, `Another key has paid this order: “${MARKUP}” has 201 on route charges.`, "form .problem");
  assert.equal(await page.locator("img, .other-payer *").count(), 0);
  await press(page, "Close");
  await page.getByRole("button", { name: "It did not run: order-2" }).click();
  await shows(page, "order-2", "h2");
  await page.locator(".other-payer:empty").waitFor({ state: "attached" });
});

test("a reason of only spaces doesn't end the bulk form", async () => {
  const { upstream, gateway } = await withUnknown(["order-1", "order-2"]);
  const page = await open(gateway);
  await prepareBulkRelease(page, "   ");

  await press(page, "Release 2 keys");

  await page.locator("#bulk .pair input:invalid:focus").waitFor();
  assert.equal((await gateway.pay("order-1")).status, 409);
  await page.getByLabel("Reason").fill("not in the API");
  await press(page, "Release 2 keys");
  await shows(page, "Released 2 keys.");
  assert.equal((await gateway.pay("order-1")).status, 201);
  assert.equal(upstream.count("order-1"), 2);
});
