// A person keeps their place: the focus, selected text, typed text and the page. Run it with tests/console/run.sh.
// @ts-check

import assert from "node:assert/strict";
import { test } from "node:test";

import { open } from "./browser.mjs";
import { LOSSES, hasFocus, withUnknown } from "./person.mjs";

/** @import { Locator, Page } from "./person.mjs" */

/**
 * Marks each text below `part` like a selection, except those with a number. Returns a function that lists those
 * that a refresh has replaced or moved since.
 * @param {Locator} part
 */
async function watch(part) {
  const marks = await part.evaluateHandle((/** @type {Element} */ root) => {
    const texts = document.createTreeWalker(root, NodeFilter.SHOW_TEXT);
    const marks = [];
    while (texts.nextNode()) {
      const { parentElement, nodeValue } = texts.currentNode;
      if (parentElement?.closest("svg") || !/^\D*[a-z]\D*$/.test(nodeValue ?? "")) continue;
      const range = new Range();
      range.selectNodeContents(texts.currentNode);
      marks.push({ range, text: nodeValue });
    }
    return marks;
  });
  return () =>
    marks.evaluate((/** @type {{ range: Range, text: string }[]} */ all) =>
      all.filter(({ range }) => range.collapsed).map(({ text }) => text),
    );
}

/** @param {Page} page */
const selected = (page) => page.evaluate(() => String(getSelection()));

test("a refresh replaces no text that stays on the page", async () => {
  const { gateway } = await withUnknown(["order-1", "order-2"]);
  for (const fault of ["201", "201", "500", "500"]) await gateway.pay(`paid-${fault}`, { "X-Test": fault });
  // The page then refreshes ten times as often, and reads the report every three seconds.
  const prepare = (/** @type {Page} */ blank) =>
    blank.addInitScript("{ const wait = setTimeout; window.setTimeout = (work, time) => wait(work, time / 10); }");
  const page = await open(gateway, { prepare });
  for (const part of ["#blocked li", "#rows tr", "#upstreams td", "#ledger p", "#version a"]) {
    await page.locator(part).first().waitFor();
  }
  await page.locator("#unknown").getByRole("button", { name: "order-1", exact: true }).click();
  await page.locator("#key .details").waitFor();
  const parts = ["#key", "#facts", "#unknown", "#rows", "#did", "#blocked", ".behind", "footer"];
  const watched = await Promise.all(parts.map((part) => watch(page.locator(part))));
  const copy = page.locator("#key .details").getByRole("button", { name: "Copy order-1" }).first();
  await copy.focus();
  await page.locator("#key .details code").first().selectText();

  for (const key of ["paid-201", "order-1"]) await gateway.pay(key);
  await gateway.cut("order-3");

  await page.getByText("1 retry was refused").waitFor();
  await page.getByText("2 duplicates stopped").waitFor();
  for (const list of ["#unknown", "#rows"]) await page.locator(list).getByText("order-3").first().waitFor();
  assert.equal(await selected(page), "order-1");
  assert.ok(await hasFocus(copy));
  assert.deepEqual((await Promise.all(watched.map((lost) => lost()))).flat(), []);
});

test("new payments push no row off a list while somebody uses it", async () => {
  const { gateway } = await withUnknown(["order-1"]);
  await gateway.pay("paid", { "X-Order": "A-17" });
  const page = await open(gateway);
  const button = page.getByRole("button", { name: "It ran: order-1", exact: true });
  await button.focus();
  await page.locator("#rows").getByText("A-17").selectText();

  for (let number = 0; number < 20; number += 1) await gateway.cut(`later-${number}`);

  for (const list of ["#unknown", "#rows"]) await page.locator(list).getByText("later-19").first().waitFor();
  assert.ok(await hasFocus(button));
  assert.equal(await selected(page), "A-17");
});

test("the controls above the list keep the focus when their counts and their order change", async () => {
  const { gateway } = await withUnknown(["order-1", "order-2"]);
  await gateway.pay("bad-1", { "X-Test": "502" });
  const page = await open(gateway);
  const cause = page.locator("#causes").getByRole("button", { name: "The API returned 502" });
  await cause.focus();
  for (const key of ["bad-2", "bad-3"]) await gateway.pay(key, { "X-Test": "502" });
  await page.getByRole("button", { name: "The API returned 502 (3)" }).waitFor();
  assert.ok(await hasFocus(cause));

  await page.getByLabel("Select all").check();
  const release = page.getByRole("button", { name: "They did not run…" });
  await release.focus();
  await gateway.cut("order-3");
  await page.getByRole("heading", { name: "6 payments may have run" }).waitFor();
  await page.keyboard.press("Enter");
  await page.getByRole("heading", { name: "These 5 payments did not run" }).waitFor();
});

test("when a row goes, the focus goes to the next row, and to none of its buttons", async () => {
  const { gateway } = await withUnknown(["order-1", "order-2", "order-3"]);
  const page = await open(gateway, { expected: LOSSES });
  await page.getByRole("button", { name: "It ran: order-3" }).press("Enter");
  await page.getByLabel("Reason").fill("it is in the API");
  await page.keyboard.press("Enter");
  await page.getByText("Decided.").waitFor();
  await page.keyboard.press("Escape");
  await page.locator("#unknown li:focus", { hasText: "order-2" }).waitFor();
  await page.keyboard.press("Tab");
  assert.ok(await hasFocus(page.getByLabel("Select order-2")));

  const [{ id }] = (await gateway.ask("keys?state=unknown")).keys;
  await gateway.ask(`keys/${id}/resolve`, { reason: "by a colleague", status: 201 });
  await page.locator("#unknown li:focus", { hasText: "order-1" }).waitFor();
});

test("a typed response stays, but only for its attempt, and a confirmation never does", async () => {
  const { gateway } = await withUnknown(["order-1", "order-2"]);
  const page = await open(gateway, { expected: LOSSES });
  const [sheet, body] = [page.getByRole("dialog"), page.getByLabel("Body")];
  const resolve = (/** @type {string} */ key) => page.getByRole("button", { name: `It ran: ${key}` }).click();
  await resolve("order-1");
  await body.fill('{"id": "ch_1"}');

  await page.mouse.click(20, 400);
  assert.ok(await hasFocus(body));
  await sheet.getByRole("button", { name: "It did not run…" }).click();
  await page.getByLabel("I have checked").check();
  await sheet.getByRole("button", { name: "It ran…" }).click();
  assert.equal(await body.inputValue(), '{"id": "ch_1"}');
  await sheet.getByRole("button", { name: "It did not run…" }).click();
  assert.equal(await page.getByLabel("I have checked").isChecked(), false);
  await page.keyboard.press("Escape");

  await resolve("order-2");
  await body.waitFor();
  assert.equal(await body.inputValue(), "");
  await page.mouse.click(20, 400);
  await resolve("order-1");
  await sheet.getByRole("button", { name: "Store this response" }).waitFor();
  assert.equal(await body.inputValue(), '{"id": "ch_1"}');

  const [, { id }] = (await gateway.ask("keys?state=unknown")).keys;
  await gateway.ask(`keys/${id}/release`, { reason: "by a colleague" });
  await gateway.cut("order-1");
  await page.getByText("This key has changed").waitFor();
  await page.keyboard.press("Escape");
  await resolve("order-1");
  await body.waitFor();
  assert.equal(await body.inputValue(), "");
});

test("the bodies for many keys survive Escape, and are checked again", async () => {
  const { gateway } = await withUnknown(["order-1", "order-2"]);
  const page = await open(gateway);
  const body = page.getByLabel("Body of the response for order-1");
  await page.getByLabel("Select all").check();
  await page.getByRole("button", { name: "They ran…" }).click();
  await body.fill('{"id": ');

  await page.keyboard.press("Escape");
  await page.getByRole("button", { name: "They ran…" }).click();

  assert.equal(await body.inputValue(), '{"id": ');
  assert.equal(await page.locator("#bulk textarea:invalid").count(), 1);
});

test("Back closes a dialog and stays in the console, and a closed dialog leaves no step behind", async () => {
  const { gateway } = await withUnknown(["order-1", "order-2"]);
  const [{ id }] = (await gateway.ask("keys?state=unknown")).keys;
  const page = await open(gateway, { path: `/#key=${id}` });
  const heading = page.getByRole("heading", { name: "order-2" });
  const back = async () => {
    await page.getByRole("dialog").waitFor();
    await page.goBack();
    await page.getByRole("dialog").waitFor({ state: "hidden" });
    assert.equal(page.url(), `http://${gateway.admin}/`);
  };
  await heading.waitFor();
  await back();
  await page.goForward();
  await heading.waitFor();
  await page.reload();
  await back();

  await page.getByLabel("Select all").check();
  await page.getByRole("button", { name: "They ran…" }).click();
  await back();
  assert.ok(await hasFocus(page.getByRole("button", { name: "They ran…" })));

  // The second sheet opens before the browser has left the entry of the first.
  await page.getByRole("button", { name: "It ran: order-1" }).click();
  await page.evaluate(() => {
    const sheet = /** @type {HTMLDialogElement} */ (document.getElementById("key"));
    const next = /** @type {HTMLElement} */ (document.querySelector("#unknown [data-action=show]"));
    sheet.addEventListener("close", () => next.click(), { once: true });
    sheet.close();
  });
  await page.waitForURL(`**/#key=${id}`);
  await heading.waitFor();
  await page.keyboard.press("Escape");
  await page.waitForURL((/** @type {URL} */ url) => !url.hash);
  await page.goBack();
  assert.equal(page.url(), "about:blank");
});

test("a new route leaves what was typed into the search by caller", async () => {
  const route = (/** @type {string} */ name) =>
    `\n  - { name: ${name}, match: { path: /${name} }, upstream: payments, idempotency: { scope: [X-Api-Key] } }`;
  const { gateway } = await withUnknown([], { routes: route("charges") });
  const page = await open(gateway);
  await page.getByText("Other ways to search").click();
  await page.getByLabel("X-Api-Key").fill("shop-1");

  await gateway.edit("routes:", `routes:${route("refunds")}`);

  await page.locator(".lookup option", { hasText: "refunds" }).waitFor({ state: "attached" });
  assert.equal(await page.locator(".lookup select").inputValue(), "charges");
  assert.equal(await page.getByLabel("X-Api-Key").inputValue(), "shop-1");
});
