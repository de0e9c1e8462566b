// @ts-check
// The console's search, where a text can mean several payments. Run it with tests/console.sh.

import assert from "node:assert/strict";
import { test } from "node:test";

import { findings, open } from "./browser.mjs";
import { Gateway } from "./gateway.mjs";
import { startUpstream } from "./upstream.mjs";

/**
 * The id of a caller's key.
 * @param {Gateway} gateway
 * @param {string} key
 * @param {string} caller
 * @returns {Promise<string>}
 */
async function idOf(gateway, key, caller) {
  const scope = { "X-Api-Key": caller };
  return (await gateway.ask("keys/lookup", { route: "charges", key, scope })).id;
}

test("a key is never taken for the id of another payment", async () => {
  const gateway = await Gateway.start({ upstream: (await startUpstream()).address });
  await gateway.pay("other");
  const other = await idOf(gateway, "other", "shop-1");
  const digits = other.slice(0, 4);
  // The ledger keeps the client's key of an unknown outcome, but not that of a completed one.
  await gateway.pay(digits, { "X-Api-Key": "shop-2" });
  await gateway.pay(digits, { "X-Api-Key": "shop-3", "X-Test": "cut" });
  const page = await open(gateway);
  await page.locator("#rows").getByText(digits, { exact: true }).waitFor();
  /** @param {string} text */
  const search = async (text) => {
    await page.getByRole("searchbox").fill(text);
    await page.getByRole("searchbox").press("Enter");
  };
  /** @param {string} id */
  const opens = async (id) => {
    await page.getByRole("dialog").waitFor();
    assert.equal(new URL(page.url()).hash, `#key=${id}`);
    await page.keyboard.press("Escape");
    await page.waitForURL((/** @type {URL} */ url) => !url.hash);
  };

  await search(digits);
  await page.getByLabel("X-Api-Key").fill("shop-2");
  assert.deepEqual(await findings(page), []);
  await page.getByLabel("X-Api-Key").press("Enter");
  await opens(await idOf(gateway, digits, "shop-2"));

  await search(digits);
  await page.getByRole("button", { name: `A client sent the key ${digits}` }).click();
  await opens(await idOf(gateway, digits, "shop-3"));

  await search(digits);
  await page.getByRole("button", { name: `A key id begins with ${digits}` }).click();
  await opens(other);

  await search(other);
  await opens(other);
});
