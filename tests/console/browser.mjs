// Opens the console in a real browser, and notes everything that must not happen there.

import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { after, afterEach } from "node:test";

const installed = createRequire(`${process.env.ONCEGATE_CONSOLE_TOOLS}/`);
const { chromium } = installed("playwright-core");
const AXE = installed.resolve("axe-core/axe.min.js");

export const browser = await chromium.launch({
  executablePath: process.env.CHROMIUM,
  args: [
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-gpu",
    "--disable-quic",
    "--disable-sync",
    "--no-first-run",
  ],
});
after(() => browser.close());

let contexts = [];
afterEach(async () => {
  const opened = contexts;
  contexts = [];
  for (const { context, complaints, expected } of opened) {
    await context.close();
    const wrong = complaints.filter((complaint) => !expected?.test(complaint));
    assert.deepEqual(wrong, [], "the browser complains");
  }
});

/**
 * Opens the console. After the test, it must have no error in the browser's console and no request to
 * another host. `expected` matches the errors that belong to the test. `prepare` gets the page before it loads.
 * @param {{ admin?: string }} gateway
 * @param {{ expected?: RegExp, prepare?: Function, path?: string, scheme?: string, [option: string]: unknown }} [settings]
 */
export async function open(gateway, settings = {}) {
  const { expected, prepare, path = "/", scheme = "http", ...options } = settings;
  const context = await browser.newContext({ viewport: { width: 1280, height: 900 }, ...options });
  const complaints = [];
  contexts.push({ context, complaints, expected });
  const page = await context.newPage();
  page.setDefaultTimeout(30_000);
  page.on("pageerror", (error) => complaints.push(String(error)));
  // A dialog reads its key every few seconds. Once this page has freed the key, 404 is the right response.
  const freed = new Set();
  page.on("console", (message) => {
    const isFreed = freed.has(message.location().url) && message.text().includes("status of 404");
    if (message.type() === "error" && !isFreed) complaints.push(message.text());
  });
  page.on("request", (request) => {
    if (request.url().endsWith("/release")) freed.add(request.url().replace(/\/release$/, ""));
    const { protocol, host } = new URL(request.url());
    if (protocol !== "data:" && host !== gateway.admin) complaints.push(`asks ${request.url()}`);
  });
  await prepare?.(page);
  await page.goto(`${scheme}://${gateway.admin}${path}`);
  return page;
}

/** What an accessibility checker finds wrong with what the page shows now. */
export async function findings(page) {
  // The policy of the page forbids scripts of others, but not those of the debugger.
  const { readFileSync } = await import("node:fs");
  await page.evaluate(readFileSync(AXE, "utf8"));
  const { violations } = await page.evaluate(() =>
    axe.run(document, { resultTypes: ["violations"] }),
  );
  return violations.map(
    ({ id, nodes }) => `${id}: ${nodes.map(({ html }) => html.slice(0, 150)).join(" | ")}`,
  );
}
