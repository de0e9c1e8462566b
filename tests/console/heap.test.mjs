// The console while ZooKeeper's heap fills up. Run it with tests/console/run.sh.
// @ts-check

import assert from "node:assert/strict";
import { test } from "node:test";

import { findings, open } from "./browser.mjs";
import { Gateway } from "./gateway.mjs";
import { NARROW, cutOff } from "./person.mjs";
import { startUpstream } from "./upstream.mjs";

test("the status line shows how full a store is, if its capacity is known", async () => {
  const upstream = await startUpstream();
  const zookeeper = `{ servers: ["${process.env.ONCEGATE_TEST_ZK}"], root: /heap, heap: 64MiB }`;
  const ledger = `{ kind: zookeeper, zookeeper: ${zookeeper} }`;
  const gateway = await Gateway.start({ upstream: upstream.address, ledger });
  const page = await open(gateway, { viewport: NARROW });
  await page.getByText("0 % full", { exact: true }).waitFor();

  const json = { ...(await gateway.ask("status")), store_used_percent: 100 };
  await page.route(/v1\/status/, (/** @type {{ fulfill: Function }} */ route) => route.fulfill({ json }));
  const full = page.getByText("100 % full, refuses new keys");
  await full.waitFor();
  await page.locator("#ledger .lease").first().waitFor();
  assert.deepEqual(await cutOff(page), []);
  assert.deepEqual(await findings(page), []);

  json.store_used_percent = null;
  await page.getByText("% full").waitFor({ state: "detached" });
});
