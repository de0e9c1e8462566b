// What a person does and sees in the console: the keyboard, selected text, and a narrow screen.
// @ts-check

import assert from "node:assert/strict";

import { Gateway } from "./gateway.mjs";
import { startUpstream } from "./upstream.mjs";

/**
 * @typedef {Awaited<ReturnType<typeof import("./browser.mjs").open>>} Page
 * @typedef {ReturnType<Page["locator"]>} Locator
 * @typedef {{ fetch: Function, abort: Function, fulfill: Function, continue: Function, request: Function }} Route
 */

export const NARROW = { width: 320, height: 568 };

/** What the browser logs when a reply is lost, and when the page then reads a key that is free. */
export const LOSSES = /ERR_FAILED|status of (404|409|50\d)/;

/** It asks about each unknown key once, and then only if a person wants that. */
export const PROBE = `{ request: "GET /v1/charges?key={key}", host: api, list: /data, caller: /account,
      created: /created, every: 1h, answers: [{ when: { /status: succeeded }, status: 201 }] }`;

const MAX_TABS = 80;

const ROUTES = `
  - name: charges
    match: { path_prefix: / }
    upstream: payments
    idempotency: { scope: [X-Api-Key], circuit_breaker: false, store_key: always, references: { order: "header:X-Order" } }`;

/**
 * Starts a gateway at which the outcome of each of these keys is unknown. A key is also its order.
 * @param {string[]} keys
 * @param {object} settings see `Gateway.start`
 */
export async function withUnknown(keys, settings = {}) {
  const upstream = await startUpstream();
  const gateway = await Gateway.start({ upstream: upstream.address, routes: ROUTES, durability: "memory", ...settings });
  for (const key of keys) await gateway.pay(key, { "X-Order": key, "X-Test": "cut" });
  return { upstream, gateway };
}

/**
 * Fills in a form for a release, with the box that each such form has.
 * @param {Page} page
 */
export async function fillRelease(page, reason = "not in the API") {
  const form = page.getByRole("dialog");
  await form.getByLabel("Reason").fill(reason);
  await form.getByLabel("I have checked").check();
}

/**
 * Opens the form that releases all unknown keys, and fills it in.
 * @param {Page} page
 * @param {string} [reason]
 */
export async function prepareBulkRelease(page, reason) {
  await page.getByLabel("Select all").check();
  await page.getByRole("button", { name: "They did not run…" }).click();
  await fillRelease(page, reason);
}

/**
 * Waits until the open dialog shows a text.
 * @param {Page} page
 * @param {string | RegExp} text
 * @param {string} part selects a part of the dialog
 */
export const shows = (page, text, part = "") => page.locator(`dialog[open] ${part}`, { hasText: text }).waitFor();

/**
 * Presses a button of the open dialog.
 * @param {Page} page
 * @param {string} name
 */
export const press = (page, name) => page.getByRole("dialog").getByRole("button", { name }).click();

/**
 * Lets the gateway carry out a request, and loses its reply.
 * @param {Route} route
 */
export async function loseReply(route) {
  await route.fetch();
  await route.abort();
}

/** @param {Locator} locator */
export const hasFocus = (locator) => locator.evaluate((/** @type {Element} */ it) => it === document.activeElement);

/**
 * Presses Tab until the element has the focus. It must then be on the screen.
 * @param {Locator} locator
 */
export async function tabTo(locator, key = "Tab") {
  for (let presses = 0; !(await hasFocus(locator)); presses += 1) {
    assert.ok(presses < MAX_TABS, `the keyboard doesn't reach ${locator}`);
    await locator.page().keyboard.press(key);
  }
  await assertOnScreen(locator);
}

/**
 * Waits for an element, and checks that all of it can be seen without scrolling.
 * @param {Locator} locator
 */
export async function assertOnScreen(locator) {
  await locator.waitFor();
  const [box, screen] = [await locator.boundingBox(), locator.page().viewportSize()];
  const fits = box.x >= 0 && box.y >= -1 && box.x + box.width <= screen.width && box.y + box.height <= screen.height + 1;
  assert.ok(fits, `${locator} is off the screen, at ${JSON.stringify(box)}`);
}

/**
 * The texts and controls that reach beyond the side of the screen, or of a box that hides or scrolls them.
 * @param {Page} page
 * @returns {Promise<string[]>}
 */
export const cutOff = (page) =>
  page.evaluate(() => {
    const view = document.querySelector("dialog[open]") ?? document.body;
    const isWide = (/** @type {Element} */ it) => it.scrollWidth > it.clientWidth;
    const found = [document.documentElement, view].filter(isWide).map(({ tagName }) => `${tagName} scrolls sideways`);
    for (const element of view.querySelectorAll(":not(svg, svg *, option)")) {
      const { left, right, width } = element.getBoundingClientRect();
      const hides = getComputedStyle(element).overflowX !== "visible" || element.matches("button, li");
      const isOutside = width > 0 && (left < 0 || right > innerWidth);
      if (isOutside || (hides && isWide(element) && !element.matches("input"))) found.push(element.outerHTML.slice(0, 120));
    }
    return found;
  });
