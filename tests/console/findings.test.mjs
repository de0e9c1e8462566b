// What the probe has found, in a key's sheet and in the forms that release it. Run it with tests/console/run.sh.
// @ts-check

import assert from "node:assert/strict";
import { test } from "node:test";

import { findings, open } from "./browser.mjs";
import { Gateway } from "./gateway.mjs";
import { LOSSES, NARROW, PROBE, cutOff, fillRelease, prepareBulkRelease, press, shows } from "./person.mjs";
import { startUpstream } from "./upstream.mjs";

/** @import { Page, Route } from "./person.mjs" */

const FOUND = /probe has found something for this key.*no final state/;
const SECOND_BOX = "Release the key despite this warning.";

/**
 * Starts a gateway whose probe has asked about each of these unknown keys, and has found nothing.
 * @param {string[]} keys
 * @param {object} settings see `Gateway.start`
 */
async function start(keys, settings = {}) {
  const upstream = await startUpstream();
  const gateway = await startGateway({ upstream: upstream.address, durability: "memory", ...settings });
  for (const key of keys) await gateway.cut(key);
  const page = await open(gateway, { expected: LOSSES });
  await page.getByText("The API doesn't know this key").nth(keys.length - 1).waitFor();
  /** @type {{ keys: { id: string, request: { key: string } }[] }} */
  const unknown = await gateway.ask("keys?state=unknown");
  const idOf = (/** @type {string} */ key) => unknown.keys.find(({ request }) => request.key === key)?.id;
  const ask = (/** @type {string} */ key) => gateway.ask(`keys/${idOf(key)}/ask`, {});
  /** @type {(key: string, status: string) => void} */
  const showCharge = (key, status) => {
    const charge = { account: "shop-1", created: Math.ceil(Date.now() / 1000), status };
    upstream.searchReturns(200);
    upstream.finds((/** @type {string} */ path) => (path.includes(key) ? [charge] : []));
  };
  return { upstream, gateway, page, idOf, ask, showCharge };
}

/** @param {object} settings see `Gateway.start` */
async function startGateway(settings) {
  const gateway = await Gateway.start({ probe: PROBE, ...settings });
  while (!(await fetch(`http://${gateway.admin}/readyz`)).ok) await new Promise((resolve) => setTimeout(resolve, 50));
  return gateway;
}

/**
 * Presses the button of the form, which must stay because of its second box.
 * @param {Page} page
 */
async function assertNeedsSecondBox(page) {
  await press(page, "Release the key");
  await page.locator("label:has(input:invalid:focus)", { hasText: SECOND_BOX }).waitFor();
}

test("a bulk release frees no key with a finding after the search has failed, and says why", async () => {
  const { upstream, gateway, page, ask, showCharge } = await start(["pending", "unseen"]);
  showCharge("pending", "pending");
  await ask("pending");
  upstream.searchReturns(500);

  await prepareBulkRelease(page);
  await press(page, "Release 2 keys");

  await shows(page, "Released 0 keys. 2 did not change");
  await shows(page, /^pending.*probe has found something for this key.*no final state.*by itself/, "li");
  await shows(page, /^unseen.*can't show that the API lacks this key.*status 500.*by itself/, "li");
  for (const key of ["pending", "unseen"]) assert.equal((await gateway.pay(key)).status, 409);
  assert.equal(upstream.count(), 2);
});

test("a bulk release frees the other keys, also if the API no longer shows what the probe has found", async () => {
  const { upstream, gateway, page, ask, showCharge } = await start(["pending", "unseen"]);
  showCharge("pending", "pending");
  await ask("pending");
  upstream.finds(() => []);
  await page.locator("#unknown").getByText(FOUND).waitFor();

  await prepareBulkRelease(page);
  await shows(page, FOUND, "li");
  await page.setViewportSize(NARROW);
  assert.deepEqual([await cutOff(page), await findings(page)], [[], []]);
  await press(page, "Release 2 keys");

  await shows(page, "Released 1 key. 1 did not change");
  assert.equal((await gateway.pay("pending")).status, 409);
  assert.equal((await gateway.pay("unseen")).status, 201);
  assert.deepEqual([upstream.count("pending"), upstream.count("unseen")], [1, 2]);
});

test("the form keeps its warning after the search has failed, and needs a second confirmation", async () => {
  const { upstream, gateway, page, ask, showCharge } = await start(["order-1"]);
  showCharge("order-1", "pending");
  await ask("order-1");
  await page.getByRole("button", { name: "It did not run: order-1" }).click();
  await shows(page, FOUND, "form");

  upstream.searchReturns(500);
  await press(page, "Ask it now");
  await shows(page, "with status 500", "form");
  await shows(page, FOUND, "form");
  await fillRelease(page);
  await assertNeedsSecondBox(page);
  assert.equal((await gateway.pay("order-1")).status, 409);
  assert.equal(upstream.count(), 1);
  assert.deepEqual(await findings(page), []);

  await page.getByLabel(SECOND_BOX).check();
  await press(page, "Release the key");
  await shows(page, "Decided. The next retry runs the payment.");
  assert.equal((await gateway.pay("order-1")).status, 201);
  assert.equal(upstream.count(), 2);
});

test("a finding that the open form has not shown yet stops its release", async () => {
  const { upstream, gateway, page, ask, showCharge } = await start(["order-1"]);
  await page.getByRole("button", { name: "It did not run: order-1" }).click();
  await fillRelease(page);
  assert.equal(await page.getByLabel(SECOND_BOX).count(), 0);
  const findFirst = async (/** @type {Route} */ route) => {
    showCharge("order-1", "pending");
    await ask("order-1");
    await route.continue();
  };
  await page.route("**/release", findFirst, { times: 1 });

  await press(page, "Release the key");

  await shows(page, "The key was not released", "form");
  await shows(page, FOUND, "form");
  await assertNeedsSecondBox(page);
  assert.equal((await gateway.pay("order-1")).status, 409);
  assert.equal(upstream.count(), 1);
});

test("the confirmation of a failed question confirms no later finding", async () => {
  const { upstream, gateway, page, ask, showCharge } = await start(["order-1"]);
  upstream.searchReturns(500);
  await ask("order-1");
  await page.getByRole("button", { name: "It did not run: order-1" }).click();
  await fillRelease(page);
  await page.getByLabel(SECOND_BOX).check();

  showCharge("order-1", "pending");
  await ask("order-1");

  await shows(page, FOUND, "form");
  await assertNeedsSecondBox(page);
  assert.equal((await gateway.pay("order-1")).status, 409);
  assert.equal(upstream.count(), 1);
});

for (const status of [401, 500]) {
  test(`a question that gets ${status} shows that status, and holds the release back`, async () => {
    const { upstream, gateway, page } = await start(["order-1"]);
    await page.getByRole("button", { name: "It did not run: order-1" }).click();
    await fillRelease(page);
    upstream.searchReturns(status);

    await press(page, "Ask it now");

    const reply = `the API responded to the question with status ${status}`;
    for (const part of [".evidence", ".story"]) await shows(page, reply, part);
    await shows(page, `Careful: the probe can't show that the API lacks this key: ${reply}`, "form");
    await assertNeedsSecondBox(page);
    assert.equal((await gateway.pay("order-1")).status, 409);
    assert.equal(upstream.count(), 1);

    await page.getByLabel(SECOND_BOX).check();
    await press(page, "Release the key");
    await shows(page, "Decided.");
    assert.equal((await gateway.pay("order-1")).status, 201);
    assert.equal(upstream.count(), 2);
  });
}

test("a question that finds the payment is shown as a success", async () => {
  const { upstream, gateway, page, showCharge } = await start(["order-1"]);
  await page.locator("#unknown").getByRole("button", { name: "order-1", exact: true }).click();
  showCharge("order-1", "succeeded");

  await press(page, "Ask it now");

  await shows(page, "The key is settled. Retries get 201", ".done");
  await shows(page, "The gateway found the payment at the API", ".story");
  assert.equal(await page.getByText("This key has changed").count(), 0);
  assert.equal((await gateway.pay("order-1")).status, 201);
  assert.equal(upstream.count(), 1);
});

test("another gateway doesn't say that the API returned what the probe has stored", async () => {
  const zookeeper = `{ servers: ["${process.env.ONCEGATE_TEST_ZK}"], root: /findings, session_timeout: 40s }`;
  const ledger = `{ kind: zookeeper, timeout: 20s, zookeeper: ${zookeeper} }`;
  const { upstream, gateway, idOf, ask, showCharge } = await start(["order-1"], { ledger });
  showCharge("order-1", "succeeded");
  assert.equal((await ask("order-1")).state, "completed");
  const other = await startGateway({ upstream: upstream.address, ledger });

  const page = await open(other, { path: `/#key=${idOf("order-1")}` });

  await shows(page, "A response was stored: status 201. This gateway can’t tell whether", ".story");
  assert.doesNotMatch(await page.getByRole("dialog").innerText(), /The API returned/i);
  await shows(page, "Retries get 201", "header");
  // The host is part of a request, and these gateways share no address.
  assert.equal((await gateway.pay("order-1")).status, 201);
  assert.equal(upstream.count(), 1);
});
