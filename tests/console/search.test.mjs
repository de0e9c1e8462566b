// @ts-check
// The console's search and its first page. Run it with tests/console/run.sh.

import assert from "node:assert/strict";
import { test } from "node:test";

import { findings, open } from "./browser.mjs";
import { Gateway } from "./gateway.mjs";
import { startUpstream } from "./upstream.mjs";

/** @typedef {Awaited<ReturnType<typeof open>>} Page */

const ROUTES = `
  - name: charges
    match: { path_prefix: / }
    upstream: payments
    idempotency:
      scope: [X-Api-Key]
      store_key: always
      references: { order: "header:X-Order", amount: "header:X-Amount" }`;

/**
 * @param {Page} page
 * @param {string} text
 */
async function search(page, text) {
  await page.getByRole("searchbox").fill(text);
  await page.getByRole("searchbox").press("Enter");
}

test("an order is found without its caller, and is never missed in silence", async () => {
  const upstream = await startUpstream();
  const gateway = await Gateway.start({ upstream: upstream.address, routes: ROUTES });
  const markup = "<img src=x>`<b>`";
  await gateway.pay("first", { "X-Order": "1234" });
  await gateway.pay("first", { "X-Order": "1234" });
  await gateway.pay("second", { "X-Order": "1234" });
  await gateway.pay("third", { "X-Order": markup, "X-Api-Key": "shop-2", "X-Test": "cut" });
  await gateway.pay("fourth", { "X-Order": "9", "X-Amount": "1234", "X-Api-Key": "shop-3" });
  const page = await open(gateway, { viewport: { width: 360, height: 740 } });
  /** @type {string[]} */
  const urls = [];
  page.on("request", (/** @type {{ url: () => string }} */ request) => urls.push(request.url()));
  const names = (/** @type {string} */ list) => page.locator(`${list} button`).allTextContents();

  await page.getByText("1 duplicate stopped").waitFor();
  await page.getByText("1 equal request ran under another key").waitFor();
  await page.getByText("Each gateway compares only its own requests").waitFor();
  await page.getByText("Only this gateway’s").waitFor();
  assert.deepEqual(await names("#rows"), ["fourth", "third", "second", "first"]);

  await search(page, "1234");
  await page.getByRole("heading", { name: "2 payments for “1234”", exact: true }).waitFor();
  await page.getByText(/^2 payments with order 1234 got a success.* PAID 2 TIMES.* can also belong to different callers/s).waitFor();
  assert.deepEqual([await names("#matches"), await names("#apart")], [["second", "first"], ["fourth"]]);
  assert.deepEqual(await findings(page), []);
  assert.equal(await page.evaluate(() => document.documentElement.scrollWidth - innerWidth), 0);

  await search(page, markup);
  await page.locator("#matches").getByText("The connection to the API broke").waitFor();
  assert.equal(await page.locator("img, #search h3 *").count(), 0);
  await search(page, "12345");
  await page.getByText("“12345” was not found").waitFor();

  // A response that ends early, and one that never comes.
  const body = '{"progress":{"seen":7}}\n';
  const cutOff = (/** @type {{ fulfill: Function }} */ route) => route.fulfill({ body });
  await page.route("**/keys/find", cutOff, { times: 1 });
  await search(page, "1234");
  await page.getByText("The search was cut off").waitFor();
  await page.route("**/keys/find", () => {}, { times: 1 });
  await search(page, "12345");
  const aborted = page.waitForEvent("requestfailed");
  await page.getByRole("button", { name: "Stop" }).click();
  assert.match((await aborted).url(), /keys\/find$/);
  await page.getByText("You stopped the search").waitFor();
  assert.equal(await page.getByText("not found").count(), 0);
  const paths = [...urls, page.url()].map((url) => url.replace(String(gateway.admin), ""));
  assert.doesNotMatch(paths.join(), /1234|img/);

  const [, , second] = (await gateway.ask("keys/newest")).keys;
  await gateway.ask(`keys/${second.id}/erase`, { reason: "the customer asked" });
  await page.locator("#rows").getByRole("button", { name: "first" }).focus();
  await page.locator("#rows").getByText("erased").waitFor();
  assert.deepEqual(await names("#rows"), ["fourth", "third", second.id.slice(0, 12), "first"]);
  assert.equal(await page.locator(":focus").textContent(), "first");
});

test("other orders with the same amount get no warning, and a decision renews one", async () => {
  const gateway = await Gateway.start({ upstream: (await startUpstream()).address, routes: ROUTES });
  await gateway.pay("first", { "X-Order": "1999", "X-Amount": "500" }, "/1");
  await gateway.pay("second", { "X-Order": "7", "X-Amount": "1999" }, "/2");
  await gateway.pay("third", { "X-Order": "8", "X-Amount": "1999" }, "/3");
  const page = await open(gateway);
  await page.getByText("0 duplicates stopped").waitFor();
  assert.equal(await page.locator("#counts").getByText("equal request").count(), 0);

  await search(page, "1999");
  await page.getByRole("heading", { name: "1 payment for “1999”", exact: true }).waitFor();
  assert.equal(await page.locator(".twice").textContent(), "");

  await gateway.pay("fourth", { "X-Order": "8", "X-Test": "cut" });
  await search(page, "8");
  await page.getByText("1 of 2 payments with order 8 got no result, and may have run").waitFor();
  const [{ id }] = (await gateway.ask("keys?state=unknown")).keys;
  await gateway.ask(`keys/${id}/resolve`, { reason: "it is in the API", status: 201 });
  await page.getByText("2 payments with order 8 got a success").waitFor();
});

test("a charge with its refund gets a calm note, and two charges stay an alarm beside it", async () => {
  const refunds = ROUTES.replace("charges", "refunds").replace("path_prefix: /", "path_prefix: /refunds");
  const gateway = await Gateway.start({ upstream: (await startUpstream()).address, routes: refunds + ROUTES });
  await gateway.pay("first", { "X-Order": "17" });
  await gateway.pay("first", { "X-Order": "17" });
  await gateway.pay("first", { "X-Order": "17" }, "/refunds");
  const page = await open(gateway);
  await page.getByText("1 duplicate stopped").waitFor();
  assert.equal(await page.getByText("Held back by").count(), 0);

  await search(page, "17");
  await page.getByText(/one success on each of these routes: charges, refunds.*before a refund/s).waitFor();
  assert.equal(await page.locator(".twice").textContent(), "");
  assert.deepEqual(await findings(page), []);

  await gateway.pay("second", { "X-Order": "17" });
  await search(page, "17");
  await page.locator(".twice", { hasText: "(2 on charges, 1 on refunds)" }).waitFor();
  assert.equal(await page.locator(".several-routes").textContent(), "");
  await page.getByText("find-a-payment.md#find-orders-that-were-paid-twice").waitFor();
});

test("the advice to protect a route ends when the route is protected", async () => {
  const routes = `${ROUTES}\n      mode: watch`;
  const gateway = await Gateway.start({ upstream: (await startUpstream()).address, routes });
  await gateway.pay("first", { "X-Order": "17" });
  await gateway.pay("first", { "X-Order": "17" });
  const page = await open(gateway);
  const card = page.locator("#counts li", { hasText: "1 duplicate would have been stopped" });
  await card.getByText("write mode: protect once a route is ready").waitFor();

  await gateway.edit("mode: watch", "mode: protect");
  await page.reload();
  await card.getByText("No route is in shadow mode now.").waitFor();
  assert.doesNotMatch(await card.innerText(), /mode: protect/);
});

test("a key without a stored name is found by its caller or its id", async () => {
  const gateway = await Gateway.start({ upstream: (await startUpstream()).address });
  await gateway.pay("order-9");
  const [{ id }] = (await gateway.ask("keys/newest")).keys;
  const page = await open(gateway, { expected: /status of 404/ });
  const opens = async () => {
    await page.getByRole("dialog").getByText("201, with a body of 13 bytes").waitFor();
    assert.equal(new URL(page.url()).hash, `#key=${id}`);
    await page.keyboard.press("Escape");
    await page.waitForURL((/** @type {URL} */ url) => !url.hash);
  };

  await search(page, "order-9");
  await page.getByText("The search for “order-9” is incomplete").waitFor();
  await page.locator("#result").getByText(/Routes without store_key: always.*charges/).waitFor();

  await page.getByText("Other ways to search").click();
  await page.getByLabel("X-Api-Key").fill("shop-2");
  await page.getByLabel("X-Api-Key").press("Enter");
  await page.getByText("The key is absent").waitFor();
  await page.getByLabel("X-Api-Key").fill("shop-1");
  await page.getByLabel("X-Api-Key").press("Enter");
  await opens();

  await page.getByLabel("Key id").fill(id.slice(0, 4));
  await page.getByLabel("Key id").press("Enter");
  await opens();
});

test("near matches are listed apart, and a key without its order is never ruled out", async () => {
  const gateway = await Gateway.start({ upstream: (await startUpstream()).address, routes: ROUTES });
  await gateway.pay("first", { "X-Order": "ORD-1234", "X-Test": "303" });
  await gateway.pay("second", { "X-Order": "ORD-1234", "X-Test": "303" });
  const [{ id }] = (await gateway.ask("keys/newest")).keys;
  const page = await open(gateway, { viewport: { width: 360, height: 740 } });
  const names = async (/** @type {string} */ list) =>
    (await page.locator(`${list} button`).allTextContents()).sort();

  await search(page, "#ord-1234");
  await page.getByRole("heading", { name: "No exact match for “#ord-1234”" }).waitFor();
  assert.deepEqual([await names("#matches"), await names("#near")], [[], ["first", "second"]]);
  assert.equal(await page.getByRole("dialog").count(), 0);
  assert.deepEqual(await findings(page), []);
  assert.equal(await page.evaluate(() => document.documentElement.scrollWidth - innerWidth), 0);

  await search(page, id);
  await page.getByText("The text is a key's id").waitFor();
  assert.deepEqual(await names("#near"), ["second"]);

  await search(page, "ORD-1234");
  await page.getByText(/^If the 2 payments with order ORD-1234 are one order, it may have been charged up to 2 times/).waitFor();
  await page.getByText("2 of the matches got a redirect. That can follow a charge or a refusal").waitFor();
  assert.deepEqual(await names("#near"), []);

  await gateway.pay("third", {}, `/v1/charges/&lt;b&gt;/${"x".repeat(10_000)}`);
  await search(page, "A-17");
  await page.getByText("The search for “A-17” is incomplete").waitFor();
  await page.getByText(/without a reference for their order.*: 1 on charges.*such as a capture/).waitFor();
  assert.match(await page.locator(".unseen code").nth(1).innerText(), /^POST \/v1\/charges\/&lt;b&gt;\/x{1002}…$/);
  assert.equal(await page.evaluate(() => document.documentElement.scrollWidth - innerWidth), 0);
});

test("a stored 4xx is released after a lookup, and a paid order is never offered", async () => {
  const upstream = await startUpstream();
  const routes = `
  - name: orders
    match: { path: "/orders/{order}" }
    upstream: payments
    idempotency:
      scope: [X-Api-Key]
      key: { from: "path:order", client_key: ignore }
      store_key: always${ROUTES}`;
  const gateway = await Gateway.start({ upstream: upstream.address, routes });
  await gateway.pay("refused", { "X-Order": "A-17", "X-Test": "400" });
  await gateway.pay("unused", {}, "/orders/paid");
  await gateway.pay("unused", { "X-Test": "303" }, "/orders/moved");
  const page = await open(gateway, { expected: /status of 404/ });
  const dialog = page.getByRole("dialog");
  const offer = dialog.getByRole("button", { name: "Release it…" });
  const show = (/** @type {string} */ name) =>
    page.locator("#rows").getByRole("button", { name }).click();

  await show("paid");
  await dialog.getByText("the order is probably paid").waitFor();
  assert.equal(await offer.count(), 0);
  await page.keyboard.press("Escape");
  await page.waitForURL((/** @type {URL} */ url) => !url.hash);

  await show("moved");
  await dialog.getByText("The buyer may have been charged").waitFor();
  assert.equal(await offer.count(), 0);
  await dialog.getByText("The redirect was no confirmation").click();
  await offer.waitFor();
  await page.keyboard.press("Escape");
  await page.waitForURL((/** @type {URL} */ url) => !url.hash);

  await show("refused");
  await dialog.getByText("Look the payment up at the provider").waitFor();
  await dialog.locator(".evidence").getByText("A-17").waitFor();
  await offer.click();
  await page.getByLabel("Reason").fill("the provider has no charge");
  assert.equal(await dialog.locator("form:invalid").count(), 1);
  await page.getByLabel("I have checked").check();
  assert.deepEqual(await findings(page), []);
  await page.getByRole("button", { name: "Release the key" }).click();
  await page.getByText("discarded its stored response: status 400").waitFor();
  assert.equal((await gateway.pay("refused")).status, 201);
  assert.equal(upstream.count("refused"), 2);
});

test("a client can parse the response to a payment that ran, if nobody wrote a body", async () => {
  const upstream = await startUpstream();
  const gateway = await Gateway.start({ upstream: upstream.address });
  const keys = ["one", "blank", "empty", "many-a", "many-b"];
  for (const key of keys) await gateway.cut(key);
  const page = await open(gateway);

  for (const [key, status, body, button] of [
    ["one", "201", "", "Store 201 with the body {}"],
    ["blank", "200", " \n", "Store 200 with the body {}"],
    ["empty", "204", "", "Store 204 without a body"],
  ]) {
    await page.getByRole("button", { name: `It ran: ${key}` }).click();
    await page.getByRole("dialog").getByLabel("Status").fill(status);
    await page.getByLabel("Body").fill(body);
    await page.getByLabel("Reason").fill("it is in the API");
    await page.getByRole("button", { name: button }).click();
    await page.getByText(`Decided. Retries get ${status}`).waitFor();
    await page.keyboard.press("Escape");
    await page.waitForURL((/** @type {URL} */ url) => !url.hash);
  }
  await page.getByRole("heading", { name: "2 payments may have run" }).waitFor();
  await page.getByLabel("Select all").check();
  await page.getByRole("button", { name: "They ran…" }).click();
  await page.locator("#bulk").getByLabel("Reason").fill("they are in the API");
  await page.getByRole("button", { name: "Store 2 responses" }).click();
  await page.getByText("Stored 2 responses.").waitFor();

  const retries = await Promise.all(keys.map((key) => gateway.pay(key)));
  assert.deepEqual(retries.map(({ body }) => body), ["{}", "{}", "", "{}", "{}"]);
  assert.equal(upstream.count(), keys.length);
});

test("a payment that is gone after its window is not taken for no payment", async () => {
  const upstream = await startUpstream();
  const routes = `${ROUTES}\n      keyless: { window: 1s }`;
  const allow = ["keyless-bytes", "keyless-scope"];
  const gateway = await Gateway.start({ upstream: upstream.address, routes, allow });
  const page = await open(gateway);
  await page.getByText("No new payments at this gateway.").waitFor();

  const headers = { "X-Api-Key": "shop-1" };
  await fetch(`http://${gateway.address}/pay`, { method: "POST", headers, body: "{}" });

  await page.getByText("The newest payments are no longer stored.").waitFor();
  assert.equal(upstream.count(), 1);
});
