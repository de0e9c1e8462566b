// Decisions whose replies are lost or late. Run it with tests/console/run.sh.
// @ts-check

import assert from "node:assert/strict";
import { test } from "node:test";

import { open } from "./browser.mjs";
import { LOSSES, PROBE, hasFocus, loseReply, prepareBulkRelease, withUnknown } from "./person.mjs";

/** @import { Page, Route } from "./person.mjs" */

/** Without a reply, the page can't tell its own release from that of somebody else. */
const FREE = "free by a decision that may not be yours.";

const orders = (/** @type {number} */ count) => Array.from({ length: count }, (_, number) => `order-${number}`);

/**
 * @param {Page} page
 * @param {string} text
 */
const result = (page, text) => page.locator("#bulk").getByText(text, { exact: true }).waitFor();

test("a release without a reply never counts as unchanged, however the reply was lost", async () => {
  const { upstream, gateway } = await withUnknown(orders(4));
  const page = await open(gateway, { expected: LOSSES });
  /** @type {((route: Route) => Promise<void>)[]} */
  const fates = [
    loseReply,
    (route) => route.fetch().then(() => route.fulfill({ status: 504, body: "<h1>Gateway Timeout</h1>" })),
    (route) => route.fetch().then(() => route.fulfill({ status: 200, body: '{"id":' })),
    (route) => route.abort(),
  ];
  await page.route("**/release", (/** @type {Route} */ route) => fates.shift()?.(route));
  await prepareBulkRelease(page);

  await page.getByRole("button", { name: "Release 4 keys" }).click();

  await result(page, `Released 0 keys. 1 may be released: see above. 3 keys are ${FREE}`);
  const doubtful = await page.locator("#bulk li", { hasText: "If it stays in the list" }).locator("code").innerText();
  for (const key of orders(4)) await gateway.pay(key);
  assert.deepEqual([upstream.count(doubtful), upstream.count()], [1, 4 + 3]);
});

test("keys stay in doubt while the gateway is away, and the result follows when it is back", async () => {
  const { gateway } = await withUnknown(orders(2), { durability: "disk" });
  const page = await open(gateway, { expected: /net::ERR_|status of (404|503)/ });
  /** @type {Route[]} */
  const carriedOut = [];
  await page.route("**/release", async (/** @type {Route} */ route) => {
    await route.fetch();
    if (carriedOut.push(route) < 2) return;
    await gateway.kill();
    for (const lost of carriedOut) await lost.abort();
  });
  await prepareBulkRelease(page);

  await page.getByRole("button", { name: "Release 2 keys" }).click();

  await result(page, "Released 0 keys. 2 may be released: see above.");
  await gateway.start();
  await result(page, `Released 0 keys. 2 keys are ${FREE}`);
});

test("a stored response without a reply is not claimed as one's own", async () => {
  const { upstream, gateway } = await withUnknown(orders(2));
  const page = await open(gateway, { expected: LOSSES });
  await page.route("**/resolve", loseReply, { times: 1 });
  await page.getByLabel("Select all").check();
  await page.getByRole("button", { name: "They ran…" }).click();
  await page.getByLabel("Reason").fill("they are in the API");

  await page.getByRole("button", { name: "Store 2 responses" }).click();

  await result(page, "Stored 1 response. 1 key has a stored response that may not be yours.");
  for (const key of orders(2)) assert.equal((await gateway.pay(key)).status, 201);
  assert.equal(upstream.count(), 2);
});

/** @type {Record<string, (page: Page) => Promise<unknown>>} */
const STOPS = {
  Stop: (page) => page.getByRole("button", { name: "Stop" }).click(),
  Escape: (page) => page.keyboard.press("Escape"),
  Back: (page) => page.goBack(),
};

for (const [name, stop] of Object.entries(STOPS)) {
  test(`${name} ends a release of many keys, and says how far it came`, async () => {
    const { upstream, gateway } = await withUnknown(orders(8));
    const page = await open(gateway, { expected: LOSSES });
    /** @type {Route[]} */
    const held = [];
    await page.route("**/release", (/** @type {Route} */ route) => held.push(route));
    await prepareBulkRelease(page);
    await page.getByRole("button", { name: "Release 8 keys" }).click();
    await page.getByText("waiting for the gateway").nth(4).waitFor();

    await stop(page);

    await result(page, "Stopped. Released 0 keys. 5 may be released: see above. 3 were not sent.");
    await page.route("**/release", (/** @type {Route} */ route) => route.continue());
    for (const route of held) await route.continue();
    await result(page, "Stopped. Released 5 keys. 3 were not sent.");
    const unsent = await page.locator("#bulk li", { hasText: "Not sent" }).locator("code").allTextContents();
    for (const key of orders(8)) await gateway.pay(key);
    assert.deepEqual([unsent.map((/** @type {string} */ key) => upstream.count(key)), upstream.count()], [[1, 1, 1], 8 + 5]);
    await page.getByRole("button", { name: "Close" }).click();
    await page.getByRole("dialog").waitFor({ state: "hidden" });
  });
}

test("a key about which the API was still being asked at Stop is not released afterwards", async () => {
  const { upstream, gateway } = await withUnknown(orders(2), { routes: undefined, probe: PROBE });
  const page = await open(gateway);
  await page.getByText("The API doesn't know this key").nth(1).waitFor();
  /** @type {PromiseWithResolvers<void>} */
  const { promise: stopped, resolve: go } = Promise.withResolvers();
  await page.route("**/ask", (/** @type {Route} */ route) => stopped.then(() => route.continue()));
  await prepareBulkRelease(page);
  await page.getByRole("button", { name: "Release 2 keys" }).click();
  await page.getByText("waiting for the gateway").nth(1).waitFor();

  await page.getByRole("button", { name: "Stop" }).click();
  go();

  await page.locator("#bulk li[data-mood]").nth(1).waitFor();
  await result(page, "Stopped. Released 0 keys. 2 were not sent.");
  for (const key of orders(2)) await gateway.pay(key);
  assert.equal(upstream.count(), 2);
});

test("after a release without a reply, the sheet doesn't say that nothing was decided", async () => {
  const { upstream, gateway } = await withUnknown(["order-1"]);
  const page = await open(gateway, { expected: LOSSES });
  await page.getByRole("button", { name: "It did not run: order-1" }).click();
  await page.getByLabel("Reason").fill("not in the API");
  await page.getByLabel("I have checked at the API").check();
  const release = page.getByRole("button", { name: "Release the key" });

  await page.route("**/release", (/** @type {Route} */ route) => route.fulfill({ status: 502 }), { times: 1 });
  await release.click();
  await page.getByText("This page can’t tell whether the decision is stored.").waitFor();
  assert.ok(await hasFocus(release));

  await page.route("**/release", async (/** @type {Route} */ route) => {
    await route.fetch();
    await gateway.cut("order-1");
    await route.abort();
  });
  await release.click();
  await page.getByText("Your decision may have caused this").waitFor();
  assert.equal(await page.getByText("Nothing was decided").count(), 0);
  await page.getByText("Attempt 2 began").or(page.getByText("A request began").nth(1)).waitFor();
  assert.equal(upstream.count(), 2);
});
