// The console during and after an outage of the API. Run it with tests/console/run.sh.
// @ts-check

import assert from "node:assert/strict";
import { test } from "node:test";

import { findings, open } from "./browser.mjs";
import { Gateway } from "./gateway.mjs";
import { startUpstream } from "./upstream.mjs";

const ROUTES = `
  - name: charges
    match: { path_prefix: / }
    upstream: payments
    idempotency:
      scope: [X-Api-Key]
      store_key: always
      references: { amount: "header:X-Amount", order: "header:X-Order" }`;

async function start(routes = ROUTES) {
  const upstream = await startUpstream();
  const gateway = await Gateway.start({ upstream: upstream.address, routes, durability: "memory" });
  const pay = (/** @type {string} */ order, /** @type {string} */ status, caller = "shop-1") =>
    gateway.pay(`${order}.${status}`, { "X-Order": order, "X-Amount": "4900", "X-Test": status, "X-Api-Key": caller });
  return { upstream, gateway, pay };
}

test("stored 5xx are in the headline, and only a replayed success is a stopped duplicate", async () => {
  const { upstream, gateway, pay } = await start();
  for (const status of ["201", "201", "402", "402", "500", "500"]) await pay("A-1", status);
  const page = await open(gateway);

  await page.getByRole("heading", { name: "1 payment has a stored 5xx" }).waitFor();
  assert.equal(await page.locator(".verdict").count(), 1);
  assert.match((await page.locator("#blocked li").allInnerTexts()).join(), /^(?!.*402).*Stored 500/s);
  await page.locator("#rows").getByText("402 refused by the API").waitFor();
  await page.getByRole("button", { name: "List those that are still stored" }).click();
  await page.getByRole("heading", { name: "Stored payments" }).waitFor();
  assert.deepEqual(await page.locator("#rows .result").allTextContents(), ["500 failure, but it may have run"]);
  await page.getByRole("searchbox").fill("A-1");
  await page.getByRole("searchbox").press("Enter");
  await page.getByText(/^1 of 2 payments with order A-1 got a 5xx.* it may be paid twice/).waitFor();
  assert.deepEqual(await findings(page), []);

  for (const status of [502, 409]) assert.equal((await pay("A-2", "502")).status, status);
  await page.reload();
  await page.getByText("retries refused").waitFor();
  await page.getByRole("heading", { name: "1 unknown payment and 1 with a 5xx may have run" }).waitFor();
  const counts = await page.locator("#counts p:first-child").allTextContents();
  assert.deepEqual(counts.slice(0, 3), [
    "1 duplicate stopped",
    "2 retries refused after a lost response or a decline",
    "1 request blocked by a stored error",
  ]);
  assert.equal(upstream.count(), 4);
});

test("money at risk comes before the stored 5xx, and the unknown keys don’t pass for their list", async () => {
  const { gateway, pay } = await start();
  await pay("A-1", "502");
  const page = await open(gateway);
  const listTitle = page.getByRole("heading", { name: "Keys with an unknown outcome" });
  await page.getByRole("heading", { name: "Money at risk" }).waitFor();
  await page.locator("#unknown li").waitFor();
  assert.equal(await listTitle.count(), 0);

  await pay("A-2", "500");
  await page.reload();

  await page.getByRole("heading", { name: "1 unknown payment and 1 with a 5xx" }).waitFor();
  await page.locator("#unknown li").waitFor();
  const titles = await page.locator("#decisions").getByRole("heading").allInnerTexts();
  assert.deepEqual(titles, [
    "Money at risk: 1 unknown payment and 1 with a 5xx may have run",
    "1 payment has a stored 5xx",
    "Keys with an unknown outcome",
  ]);
  const text = await page.locator(".verdict[data-mood=warn] p").innerText();
  assert.match(text, /^[^.]*before you release its key[^.]*expires[^.]*\.$/);
  assert.deepEqual(await findings(page), []);
});

test("no text says that retries get a response whose body is not stored", async () => {
  const { gateway, pay } = await start(`${ROUTES}\n      max_stored_body: 1B`);
  for (const status of [500, 409, 409]) assert.equal((await pay("A-1", "500")).status, status);
  const page = await open(gateway);

  await page.locator("#blocked").getByText("Retries get 409 not-replayable").waitFor();
  await page.locator("#rows").getByText(/Retries get 409 not-replayable.* too large to store/).waitFor();
  await page.locator("#rows").getByRole("button").click();

  const details = page.locator("#key .details");
  await details.waitFor();
  assert.match(await details.innerText(), /Stored response\s+500, without its body/);
  assert.match(await page.locator("#key").innerText(), /Retries get 409 not-replayable/);
  assert.match(await page.locator("#key .story").innerText(), /retr(y|ies) did not run/);
});

test("many unknown keys are five rows and a command, and the oldest sets the deadline", async () => {
  const charges = `${ROUTES}\n      circuit_breaker: false\n      retention: { unknown: 3d }`;
  const refunds = charges.replace("charges", "refunds").replace("prefix: /", "prefix: /refunds").replace("3d", "2d");
  const { gateway, pay } = await start(refunds + charges);
  await gateway.pay("oldest", { "X-Test": "502" }, "/refunds");
  const [{ expires_at: deadline }] = (await gateway.ask("keys?state=unknown")).keys;
  for (let number = 2; number <= 120; number += 1) await pay(`A-${number}`, "502");
  const page = await open(gateway, { viewport: { width: 360, height: 740 } });

  await page.getByText("The newest 5 of 120 keys.").waitFor();
  await page.getByText(`expires at ${deadline.slice(0, 16).replace("T", " ")} UTC`).waitFor();
  assert.match(await page.locator("#unknown .what").first().textContent(), /^order A-1[12]\d amount 4900/);
  assert.equal(await page.evaluate(() => document.documentElement.scrollWidth - innerWidth), 0);
  const command = await page.locator("#unknown-csv code").textContent();
  const { stdout } = await gateway.keys(command.replaceAll(/^oncegate keys | --admin \S+| >.*/g, ""));
  assert.equal(stdout.trim().split("\n").length, 1 + 120);
});

test("the banner shows an open circuit breaker until a payment succeeds", async () => {
  const { gateway, pay } = await start();
  let number = 0;
  const next = (/** @type {string} */ fault) => pay(`A-${(number += 1)}`, fault, `shop-${number}`);
  let status = 500;
  while (status === 500) ({ status } = await next("500"));
  assert.equal(status, 503);

  const page = await open(gateway);

  const banner = page.getByRole("heading", { name: "The circuit breaker is open on route charges" });
  await banner.waitFor();
  await page.getByText("New payments of that kind get 503").waitFor();
  while ((await next("201")).status !== 201);
  await banner.waitFor({ state: "detached" });
});
