// The console at 320 pixels, and with the keyboard alone. Run it with tests/console/run.sh.
// @ts-check

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { test } from "node:test";

import { findings, open } from "./browser.mjs";
import { LOSSES, NARROW, assertOnScreen, cutOff, hasFocus, loseReply, tabTo, withUnknown } from "./person.mjs";

const TOKEN = "0123456789abcdef";

test("the keyboard alone finds a payment, resolves it, and releases keys whose replies get lost", async () => {
  const [paid, ...unpaid] = Array.from({ length: 4 }, () => randomUUID());
  const { upstream, gateway } = await withUnknown([paid, ...unpaid], { token: TOKEN });
  const page = await open(gateway, { viewport: NARROW, expected: new RegExp(`${LOSSES.source}|status of 401`) });
  const { keyboard } = page;
  const button = (/** @type {string} */ name) => page.getByRole("dialog").getByRole("button", { name }).last();
  await page.getByLabel("Admin token").waitFor();
  await keyboard.type(`${TOKEN}\n`);
  await page.getByRole("heading", { name: "4 payments may have run" }).waitFor();

  await tabTo(page.getByRole("searchbox"));
  await keyboard.type(`${paid}\n`);
  const match = page.locator("#matches").getByRole("button", { name: paid });
  await page.getByRole("button", { name: "Clear" }).waitFor();
  await tabTo(match);
  assert.deepEqual(await cutOff(page), []);
  await keyboard.press("Enter");
  await tabTo(button("It ran…"));
  await keyboard.press("Enter");
  await assertOnScreen(page.getByLabel("Body"));
  await keyboard.type('{"id": "ch_1"}');
  await tabTo(page.getByLabel("Reason"));
  await keyboard.type("ch_1 is in the API");
  await tabTo(button("Store this response"));
  assert.deepEqual(await cutOff(page), []);
  await keyboard.press("Enter");
  await page.getByText("stored the response").waitFor();
  await assertOnScreen(page.locator(".done"));
  assert.ok(await hasFocus(button("Next:")));
  assert.deepEqual(await cutOff(page), []);
  await keyboard.press("Escape");
  assert.ok(await hasFocus(match));

  await page.route("**/release", loseReply);
  await page.getByRole("heading", { name: "3 payments may have run" }).waitFor();
  await tabTo(page.getByLabel("Select all"));
  await keyboard.press("Space");
  await tabTo(page.getByRole("button", { name: "They did not run…" }));
  assert.deepEqual(await cutOff(page), []);
  await keyboard.press("Enter");
  await tabTo(page.getByLabel("I have checked at the API"));
  await keyboard.press("Space");
  await tabTo(page.locator("#bulk").getByLabel("Reason"));
  await keyboard.type("not in the API\n");
  await assertOnScreen(page.getByText("Released 0 keys. 3 keys are free by a decision that may not be yours.", { exact: true }));
  await assertOnScreen(button("Close"));
  assert.ok(await hasFocus(button("Close")));
  assert.deepEqual([await cutOff(page), await findings(page)], [[], []]);
  await keyboard.press("Enter");
  await page.locator("#decisions:focus").waitFor();

  assert.deepEqual(await gateway.pay(paid), { status: 201, body: '{"id": "ch_1"}' });
  for (const key of unpaid) await gateway.pay(key);
  assert.deepEqual([paid, ...unpaid].map((key) => upstream.count(key)), [1, 2, 2, 2]);
});

test("no view cuts off a long name or a button", async () => {
  const long = (/** @type {string} */ start) => start + "W".repeat(40);
  const tenant = `${long("X-")}-Tenant`;
  const rules = `scope: [X-Api-Key, ${tenant}], store_key: always, references: { order: "header:X-Order" }`;
  const routes = `
  - { name: ${long("a")}, match: { path_prefix: /a }, upstream: payments, idempotency: { ${rules}, receipts: true } }
  - { name: ${long("b")}, match: { path_prefix: /b }, upstream: payments, idempotency: { ${rules}, mode: bypass } }
  - { name: ${long("c")}, match: { path_prefix: /c }, upstream: payments, idempotency: { ${rules} } }
  - { name: ${long("d")}, match: { path_prefix: /d }, upstream: payments, idempotency: { ${rules}, mode: watch } }`;
  const access = `operators: { ${long("o").toLowerCase()}: { token: ${TOKEN}, role: decider } }`;
  const { gateway } = await withUnknown([], { routes, access });
  const pay = (/** @type {string} */ key, /** @type {string} */ fault, path = "/c") => {
    const headers = { [tenant]: "shop", "X-Order": long("order"), "X-Request-Id": long("id"), "X-Test": fault };
    return gateway.pay(long(key), headers, `${path}/${long("path")}`);
  };
  for (const [key, fault] of [["cut", "cut"], ["bad", "502"], ["failed", "500"], ["failed", "500"], ["paid", ""]]) {
    await pay(key, fault);
  }
  await pay("awaits", "cut", "/a");
  for (const fault of ["502", ""]) await pay("watched", fault, "/d");
  const page = await open(gateway, { viewport: NARROW, expected: /status of 40[149]/ });
  const sheet = page.getByRole("dialog");
  const check = async (/** @type {string} */ view) => assert.deepEqual(await cutOff(page), [], view);
  const click = (/** @type {string} */ name, within = page) => within.getByRole("button", { name }).first().click();

  await page.getByLabel("Admin token").waitFor();
  await check("the login");
  await page.keyboard.type(`${TOKEN}\n`);
  for (const part of ["#unknown li", "#awaiting li", "#blocked li", "#rows tr", "#held-back table", "#upstreams td"]) {
    await page.locator(part).first().waitFor();
  }
  for (const summary of await page.locator("summary").all()) await summary.click();
  await page.getByRole("searchbox").fill(long("order"));
  await click("Find");
  await page.getByRole("button", { name: "Clear" }).waitFor();
  await check("the page");

  await page.getByLabel("Select all").check();
  await check("the selection");
  for (const choice of ["They ran…", "They did not run…"]) {
    await click(choice);
    await sheet.getByText("The same as a command").click();
    await check(choice);
    await click("Cancel");
  }

  await click("failed", page.locator("#rows"));
  await click("Release it…");
  await sheet.getByText("A request began").waitFor();
  await check("a stored failure");
  await page.keyboard.press("Escape");

  await click("It did not run: cut");
  await sheet.getByText("A request began").waitFor();
  for (const part of [".consequence", ".check"]) await assertOnScreen(sheet.locator(part));
  await check("a release");
  await click("It ran…", sheet);
  await sheet.getByLabel("Reason").fill(long("reason"));
  await sheet.getByLabel("Your name").fill(long("name"));
  await sheet.getByText("The same as a command").click();
  await check("a response");
  await click("Store 201");
  await sheet.getByText("stored the response").waitFor();
  await check("a decision");

  await click("Next:");
  await sheet.getByText("A request began").waitFor();
  const decision = { reason: "by a colleague", status: 201 };
  const url = page.url().replace("#key=", "api/v1/keys/");
  await page.request.post(`${url}/resolve`, { data: decision, headers: { Authorization: `Bearer ${TOKEN}` } });
  await assertOnScreen(sheet.locator(".changed"));
  await check("a change");
});
