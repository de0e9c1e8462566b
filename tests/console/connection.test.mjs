// The login, the links, and a gateway that is away. Run it with tests/console/run.sh.
// @ts-check

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer, request } from "node:http";
import { after, test } from "node:test";

import { open } from "./browser.mjs";
import { withUnknown } from "./person.mjs";

/** @import { Page } from "./person.mjs" */

const TOKEN = "0123456789abcdef";
const CALM = "No payment with a lost response is waiting for your decision";

/**
 * @param {Page} page
 * @param {string} token
 */
async function signIn(page, token) {
  await page.getByLabel("Admin token").fill(token);
  await page.keyboard.press("Enter");
}

test("a token that is wrong in any way is asked for again", async () => {
  const { gateway } = await withUnknown([], { token: TOKEN });
  const page = await open(gateway, { expected: /status of 401/ });

  for (const [token, reason] of [
    [`“${TOKEN}”`, /curly quotes/],
    ["  ", /is empty/],
    [`${TOKEN}\u200b`, /invisible spaces/],
    ["a".repeat(16_000), /did not accept/],
    [TOKEN.replace("a", "\u0430"), /another alphabet/],
    ["a".repeat(500_000), /too long/],
    [`0\u0000${TOKEN}`, /no token has/],
    [`"${TOKEN}"`, /did not accept/],
    [`0\u007f${TOKEN}`, /no token has/],
  ]) {
    await signIn(page, String(token));
    await page.getByRole("dialog").getByText(reason).waitFor();
    assert.equal(await page.locator("#connection").textContent(), "");
  }

  await signIn(page, ` ${TOKEN} `);
  await page.getByRole("heading", { name: CALM }).waitFor();
});

test("Escape doesn't close the login, and a link to a key opens after it", async () => {
  const { gateway } = await withUnknown(["order-1"], { token: TOKEN });
  const listed = await fetch(`http://${gateway.admin}/api/v1/keys`, { headers: { Authorization: `Bearer ${TOKEN}` } });
  const [{ id }] = (await listed.json()).keys;
  const page = await open(gateway, { path: `/#key=${id}`, expected: /status of 401/ });
  await page.getByLabel("Admin token").waitFor();

  for (let presses = 0; presses < 3; presses += 1) await page.keyboard.press("Escape");
  // A phone's Back does this.
  await page.locator("#token").evaluate((/** @type {HTMLDialogElement} */ dialog) => dialog.close());

  await signIn(page, TOKEN);
  await page.getByRole("heading", { name: "order-1" }).waitFor();
});

/**
 * What is green on the page, including its icon, and the words that claim health.
 * @param {Page} page
 * @returns {Promise<string[]>}
 */
const signsOfHealth = (page) =>
  page.evaluate(() => {
    const isGreen = (/** @type {string} */ colour) => {
      const [red, green, blue] = (colour.match(/[\d.]+/g) ?? []).map(Number);
      return green > red + 30 && green > blue + 20;
    };
    const green = [...document.querySelectorAll("body *")].filter((element) => {
      const { color, backgroundColor, borderTopColor } = getComputedStyle(element);
      return element.checkVisibility() && [color, backgroundColor, borderTopColor].some(isGreen);
    });
    const icon = document.getElementById("icon")?.getAttribute("href")?.match(/1d8a5c/) ?? [];
    const words = document.body.innerText.match(/\bready\b|Running for|in use|No payment with a lost response/g) ?? [];
    return [...green.map(({ outerHTML }) => outerHTML.slice(0, 80)), ...icon, ...words];
  });

/**
 * Starts a proxy that responds with 502 while the gateway is away, and returns its address.
 * @param {string | undefined} admin
 */
async function proxyTo(admin) {
  const proxy = createServer((incoming, response) => {
    const options = { method: incoming.method, headers: incoming.headers, agent: false };
    const forwarded = request(`http://${admin}${incoming.url}`, options, (reply) =>
      reply.on("error", () => response.destroy()).pipe(response.writeHead(Number(reply.statusCode), reply.headers)),
    );
    incoming.pipe(forwarded).on("error", () => (response.headersSent ? response.destroy() : response.writeHead(502).end()));
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  after(() => proxy.close().closeAllConnections());
  return `127.0.0.1:${/** @type {import("node:net").AddressInfo} */ (proxy.address()).port}`;
}

for (const hasProxy of [false, true]) {
  test(`nothing looks healthy while the gateway is stopped${hasProxy ? " behind a proxy" : ""}`, async () => {
    const { gateway } = await withUnknown([], { durability: "disk" });
    for (const key of ["order-1", "order-1"]) await gateway.pay(key);
    const admin = hasProxy ? await proxyTo(gateway.admin) : gateway.admin;
    const page = await open({ admin }, { expected: /net::ERR_|status of 50[23]/ });
    await page.locator(".verdict[data-mood=good]").waitFor();
    await page.locator("#ledger .dot.good").waitFor();
    await page.locator("#rows").getByRole("button").click();
    await page.getByText("A request began").waitFor();
    assert.notDeepEqual(await signsOfHealth(page), []);

    await gateway.kill();

    await page.locator("#connection").getByText("The gateway does not respond").waitFor();
    await page.getByRole("dialog").getByText("the key may have changed").waitFor();
    assert.deepEqual(await signsOfHealth(page), []);
    assert.equal(await page.locator("footer :is(a, button):visible").count(), 0);

    await gateway.start();
    await page.locator("#facts").getByText("Running for").waitFor();
    await page.getByText("the key may have changed").waitFor({ state: "hidden" });
  });
}

test("the icon of a hidden page, which asks nothing, is not green", async () => {
  const { gateway } = await withUnknown([]);
  await gateway.pay("order-1");
  const page = await open(gateway);
  await page.locator("#icon[href*='1d8a5c']").waitFor({ state: "attached" });

  // A browser without a screen hides no tab.
  await page.evaluate(() => {
    Object.defineProperty(document, "hidden", { value: true });
    document.dispatchEvent(new Event("visibilitychange"));
  });

  assert.doesNotMatch(await page.locator("#icon").getAttribute("href"), /1d8a5c/);
});

test("each link of a console with a token leads to its content, or to a sentence", async () => {
  const { gateway } = await withUnknown([], { token: TOKEN });
  const page = await open(gateway, { expected: /status of 40[014]/ });
  await signIn(page, TOKEN);

  const saved = page.waitForEvent("download");
  await page.locator("footer").getByText("API").click();
  assert.ok(JSON.parse(readFileSync(await (await saved).path(), "utf8")).paths["/api/v1/status"]);

  const opened = page.waitForEvent("popup");
  await page.getByRole("link", { name: "Metrics" }).click();
  const metrics = await opened;
  await metrics.getByText("oncegate_").waitFor();
  await metrics.close();

  for (const id of ["newest", "..", "%", "", "a", "0".repeat(64)]) {
    await page.goto(`http://${gateway.admin}/#key=${id}`);
    await page.getByRole("heading", { name: "This key can’t be shown" }).waitFor();
    await page.keyboard.press("Escape");
    await page.waitForURL((/** @type {URL} */ url) => !url.hash);
  }
  await page.getByRole("heading", { name: CALM }).waitFor();
});
