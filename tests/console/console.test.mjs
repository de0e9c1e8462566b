// The console in a real browser, in front of a real gateway. Run it with tests/console/run.sh.

import assert from "node:assert/strict";
import { test } from "node:test";

import { findings, open } from "./browser.mjs";
import { Gateway } from "./gateway.mjs";
import { startUpstream } from "./upstream.mjs";

const RESTARTS =
  /ERR_CONNECTION_REFUSED|ERR_CONNECTION_RESET|ERR_EMPTY_RESPONSE|ERR_SOCKET_NOT_CONNECTED|status of 503/;
const REFUSALS = /status of (401|404|409)/;

async function start(settings = {}) {
  const upstream = await startUpstream();
  return { upstream, gateway: await Gateway.start({ upstream: upstream.address, ...settings }) };
}

test("an unknown key appears, is resolved, and the retry gets the answer", async () => {
  const { upstream, gateway } = await start();
  const page = await open(gateway);
  await page.getByRole("heading", { name: "No payment with a lost response is waiting for your decision" }).waitFor();

  await gateway.cut("order-6");
  await page.getByRole("heading", { name: "1 payment may have run" }).waitFor();
  await page.getByRole("button", { name: "It ran: order-6" }).click();
  await page.getByLabel("Body").fill('{"id": "ch_1"}');
  await page.getByLabel("Reason").fill("ch_1 is in the API");
  await page.getByLabel("Your name").fill("ann");
  await page.getByRole("button", { name: "Store this response" }).click();

  await page.locator("#key .done").getByText("Retries get 201 until").waitFor();
  await page.getByText("ann stored the response").waitFor();
  assert.equal(await page.locator("#key-title").textContent(), "order-6");
  assert.deepEqual(await gateway.pay("order-6"), { status: 201, body: '{"id": "ch_1"}' });
  assert.equal(upstream.count(), 1);
  await page.getByRole("button", { name: "Close" }).last().click();
  await page.getByRole("heading", { name: "No payment with a lost response is waiting for your decision" }).waitFor();
});

test("the banner names a bypassed route, and a key that no route protects", async () => {
  const routes = `
  - name: charges
    match: { path_prefix: /v2 }
    upstream: payments
    idempotency: { scope: [X-Api-Key], mode: bypass }
  - { name: rest, match: { path_prefix: / }, upstream: payments }`;
  const { gateway } = await start({ routes });
  await gateway.pay("order-1");
  const page = await open(gateway);
  await page.getByRole("heading", { name: "Protection is bypassed on route charges" }).waitFor();
  await page.locator("#banner").getByText("1 request on route rest").waitFor();
});

test("a key is freed only by somebody who has checked, and then the retry runs", async () => {
  const { upstream, gateway } = await start();
  await gateway.cut("order-7");
  const page = await open(gateway);

  await page.getByRole("button", { name: "It did not run: order-7" }).click();
  await page.getByLabel("Reason").fill("not in the API");
  await page.getByRole("button", { name: "Release the key" }).click();
  assert.equal((await gateway.pay("order-7")).status, 409);

  await page.getByLabel("I have checked at the API").check();
  await page.getByRole("button", { name: "Release the key" }).click();
  await page.getByText("Decided.").waitFor();
  // The dialog goes on to follow the key, which is absent until its retry.
  await page.waitForResponse((response) => response.status() === 404);
  assert.equal((await gateway.pay("order-7")).status, 201);
  assert.equal(upstream.count(), 2);
});

test("a decision about an attempt that is over changes nothing, and shows what has changed", async () => {
  const { upstream, gateway } = await start();
  await gateway.cut("order-8");
  const page = await open(gateway, { expected: REFUSALS });
  await page.getByRole("button", { name: "It did not run: order-8" }).click();
  await page.getByLabel("Reason").fill("not in the API");
  await page.getByLabel("I have checked at the API").check();

  // Somebody else frees the key, and the payment runs again with an unknown outcome.
  const { keys } = await gateway.ask("keys?state=unknown");
  const { id, fencing_token } = keys[0];
  await gateway.ask(`keys/${id}/release`, { reason: "not in the API", fencing_token });
  await gateway.cut("order-8");
  // The page may have noticed the change already. Then the button is gone.
  await page
    .getByRole("button", { name: "Release the key" })
    .or(page.getByText("This key has changed"))
    .first()
    .click();

  await page.getByText("This key has changed while you looked at it").waitFor();
  assert.equal((await gateway.ask(`keys/${id}`)).state, "unknown");
  assert.equal((await gateway.pay("order-8")).status, 409);
  assert.equal(upstream.count(), 2);
  await page.getByRole("button", { name: "Look again and decide" }).click();
  await page.getByRole("button", { name: "It did not run…" }).last().waitFor();
});

test("many keys with one cause are decided with one reason", async () => {
  const { upstream, gateway } = await start();
  const orders = Array.from({ length: 12 }, (_, number) => `order-${number}`);
  await Promise.all(orders.map((order) => gateway.cut(order)));
  const page = await open(gateway, { expected: REFUSALS });
  await page.getByRole("heading", { name: "12 payments may have run" }).waitFor();

  await page.getByLabel("Select all").check();
  await page.getByRole("button", { name: "They did not run…" }).click();
  // Somebody else has decided about one of them meanwhile.
  const { keys } = await gateway.ask("keys?state=unknown");
  const { id, fencing_token, request } = keys[0];
  await gateway.ask(`keys/${id}/resolve`, { reason: "it ran", fencing_token, status: 201 });
  await page.getByLabel("Reason").fill("the API was down");
  await page.getByLabel("I have checked at the API").check();
  await page.getByRole("button", { name: "Release 12 keys" }).click();

  await page.getByText("Released 11 keys. 1 did not change").waitFor();
  const refused = page.locator("#bulk li[data-mood=bad]");
  assert.match(await refused.textContent(), new RegExp(`${request.key}.*completed`));
  await page.getByRole("button", { name: "Close" }).click();
  await page.getByRole("heading", { name: "No payment with a lost response is waiting for your decision" }).waitFor();
  await Promise.all(orders.map((order) => gateway.pay(order)));
  assert.equal(upstream.count(request.key), 1);
  assert.equal(upstream.count(), 12 + 11);
});

test("decisions about many keys do not wait for each other", async () => {
  const { gateway } = await start();
  const orders = Array.from({ length: 8 }, (_, number) => `order-${number}`);
  await Promise.all(orders.map((order) => gateway.cut(order)));
  const page = await open(gateway);
  const { promise: enough, resolve: go } = Promise.withResolvers();
  let waiting = 0;
  await page.route("**/release", async (route) => {
    waiting += 1;
    if (waiting === 5) go();
    await enough;
    await route.continue();
  });

  await page.getByRole("heading", { name: "8 payments may have run" }).waitFor();
  await page.getByLabel("Select all").check();
  await page.getByRole("button", { name: "They did not run…" }).click();
  await page.getByLabel("Reason").fill("the API was down");
  await page.getByLabel("I have checked at the API").check();
  await page.getByRole("button", { name: "Release 8 keys" }).click();

  await page.getByText("Released 8 keys.").waitFor();
});

test("a decision may take longer than the session of a lost gateway", async () => {
  const { gateway } = await start();
  await gateway.cut("order-1");
  const page = await open(gateway);
  await page.getByRole("button", { name: "It did not run: order-1" }).click();
  await page.getByLabel("Reason").fill("not in the API");
  await page.getByLabel("I have checked at the API").check();
  await page.evaluate(() => {
    const start = AbortSignal.timeout.bind(AbortSignal);
    window.limits = [];
    AbortSignal.timeout = (limit) => {
      window.limits.push(limit);
      return start(limit);
    };
  });
  await page.getByRole("button", { name: "Release the key" }).click();
  await page.getByText("Decided.").waitFor();

  // The defaults: 15.5 seconds until a session has certainly expired, and 5 for the ledger.
  assert.ok((await page.evaluate(() => Math.max(...window.limits))) > 20_500);
});

test("payments that appear at the API before the decision are not freed", async () => {
  const probe = `{ request: "GET /v1/charges?key={key}", host: api, list: /data, caller: /account,
      created: /created, every: 1h, answers: [{ when: { /status: succeeded }, status: 201 }] }`;
  const { upstream, gateway } = await start({ probe });
  await gateway.cut("order-1");
  await gateway.cut("order-2");
  const page = await open(gateway, { expected: REFUSALS });
  await page.getByText("The API doesn't know this key").nth(1).waitFor();

  const created = Math.floor(Date.now() / 1000);
  const payment = { account: "shop-1", created, status: "pending" };
  upstream.finds((path) => (path.includes("order-") ? [payment] : []));
  await page.getByLabel("Select all").check();
  await page.getByRole("button", { name: "They did not run…" }).click();
  await page.getByLabel("Reason").fill("the API does not know them");
  await page.getByLabel("I have checked at the API").check();
  await page.getByRole("button", { name: "Release 2 keys" }).click();

  await page.getByText("Released 0 keys. 2 did not change").waitFor();
  assert.equal((await gateway.pay("order-1")).status, 409);
  assert.equal(upstream.count(), 2);
});

test("a key named like HTML stays text", async () => {
  const { gateway } = await start();
  // A key with spaces has quotes.
  const name = `"<img src=x onerror=document.title='gone'>"`;
  await gateway.cut(name);
  const page = await open(gateway);

  await page.getByRole("button", { name, exact: true }).first().click();
  await page.getByRole("heading", { name }).waitFor();
  await page.getByText("A request began").waitFor();

  assert.equal(await page.locator("img").count(), 0);
  assert.equal(await page.title(), "(1) oncegate");
});

test("the token is asked for, and stored nowhere", async () => {
  const { gateway } = await start({ token: "0123456789abcdef" });
  const page = await open(gateway, { expected: REFUSALS });

  await page.getByRole("textbox", { name: "Admin token" }).fill("fedcba9876543210");
  await page.getByRole("textbox", { name: "Admin token" }).press("Enter");
  await page.getByText("did not accept this token").waitFor();
  await page.getByRole("textbox", { name: "Admin token" }).fill("0123456789abcdef");
  await page.getByRole("textbox", { name: "Admin token" }).press("Enter");
  await page.getByRole("heading", { name: "No payment with a lost response is waiting for your decision" }).waitFor();

  const stored = await page.evaluate(async () => [
    localStorage.length,
    sessionStorage.length,
    document.cookie,
    (await indexedDB.databases()).length,
    location.href.includes("0123"),
  ]);
  assert.deepEqual(stored, [0, 0, "", 0, false]);
  await page.reload();
  await page.getByRole("textbox", { name: "Admin token" }).waitFor();
});

test("the page waits for a gateway that restarts, and then goes on", async () => {
  const { gateway } = await start();
  const page = await open(gateway, { expected: RESTARTS });
  await page.getByRole("heading", { name: "No payment with a lost response is waiting for your decision" }).waitFor();
  // The page notices a restart only if it knows the first start.
  await page.getByText("Running for").waitFor();

  await gateway.kill();
  await page.getByText("The gateway does not respond").waitFor();
  await gateway.start();

  await page.getByText("The gateway has restarted").waitFor();
  await gateway.cut("order-10");
  await page.getByRole("heading", { name: "1 payment may have run" }).waitFor();
});

test("the page is not calm if the ledger can't be read, and names an outage once", async () => {
  const { gateway } = await start();
  const page = await open(gateway, { expected: /status of 503/ });
  await page.getByRole("heading", { name: "No payment with a lost response is waiting for your decision" }).waitFor();

  const trouble = "the disk is full";
  const json = { code: "ledger-unavailable", detail: trouble };
  await page.route(/\/keys(\/newest)?\?/, (route) => route.fulfill({ status: 503, json }));
  const notices = [{ topic: "ledger-down", mood: "bad", title: "Payments are refused", text: trouble }];
  const status = { ...(await gateway.ask("status")), trouble, ledger_trouble: trouble, notices };
  await page.route("**/status", (route) => route.fulfill({ json: { ...status, ready: false } }));

  await page.getByRole("heading", { name: "Money may be at risk" }).waitFor();
  await page.getByRole("heading", { name: "Payments are refused" }).waitFor();
  await page.getByText("What to do").click();
  await page.locator("#banner").getByText("mode: bypass").waitFor();
  const firstStep = await page.locator("#banner li").first().innerText();
  assert.match(firstStep, /^Don’t restart the gateways.*Don’t run oncegate ledger init/);
  await page.getByText("while the ledger is down").nth(1).waitFor();
  assert.equal(await page.getByText(trouble).count(), 1);
});

test("an unknown key is not hidden by thousands of completed ones", async () => {
  const { gateway } = await start({ durability: "memory" });
  await gateway.cut("order-lost");
  for (let done = 0; done < 5_100; done += 100) {
    await Promise.all(
      Array.from({ length: 100 }, (_, number) => gateway.pay(`order-${done + number}`)),
    );
  }
  const page = await open(gateway);
  await page.getByRole("button", { name: "It ran: order-lost" }).waitFor();
});

test("ten thousand unknown keys are a short list", async () => {
  const { gateway } = await start({ durability: "memory" });
  for (let done = 0; done < 10_000; done += 100) {
    await Promise.all(
      Array.from({ length: 100 }, (_, number) => gateway.cut(`order-${done + number}`)),
    );
  }
  const page = await open(gateway);
  await page.getByRole("heading", { name: "10,000 payments may have run" }).waitFor();

  // The headline is from the report, and the list has its own requests.
  const rows = page.locator("#unknown li");
  await rows.first().waitFor();
  assert.equal(await rows.count(), 5);
  await page.getByRole("button", { name: "Show more" }).first().click();
  assert.equal(await rows.count(), 20);
  assert.match(await rows.first().textContent(), /order-99\d\dPOST/);
});

for (const colorScheme of ["light", "dark"]) {
  test(`an accessibility checker finds nothing in ${colorScheme} mode`, async () => {
    const { gateway } = await start();
    const page = await open(gateway, { colorScheme });
    await page.getByRole("heading", { name: "No payment with a lost response is waiting for your decision" }).waitFor();
    await page.locator(".plot[data-empty]").nth(2).waitFor();
    assert.deepEqual(await findings(page), []);

    await gateway.pay("order-1");
    await Promise.all(["order-2", "order-3"].map((order) => gateway.cut(order)));
    await page.getByRole("heading", { name: "2 payments may have run" }).waitFor();
    assert.deepEqual(await findings(page), []);

    for (const choice of ["It ran…", "It did not run…"]) {
      await page.locator("#unknown li").first().getByText(choice).click();
      await page.getByLabel("Reason").waitFor();
      await page.getByText("A request began").waitFor();
      assert.deepEqual(await findings(page), []);
      await page.keyboard.press("Escape");
    }
    for (const choice of ["They ran…", "They did not run…"]) {
      await page.getByRole("checkbox").first().check();
      await page.getByText(choice).click();
      assert.deepEqual(await findings(page), []);
      await page.keyboard.press("Escape");
    }
  });
}

test("a phone shows everything without scrolling sideways", async () => {
  const { gateway } = await start();
  await gateway.pay("order-1");
  await gateway.cut(`order-${"long".repeat(40)}`);
  // The legend names both reasons, and needs more than one line for them.
  await gateway.pay("order-2", { "X-Test": "502" });
  const page = await open(gateway, {
    viewport: { width: 360, height: 740 },
    isMobile: true,
    hasTouch: true,
  });
  const overhang = () =>
    page.evaluate(() => {
      const shown = document.querySelector("dialog[open]") ?? document.documentElement;
      return shown.scrollWidth - shown.clientWidth;
    });
  await page.getByRole("heading", { name: "2 payments may have run" }).waitFor();
  await page.locator("#rows tr").first().waitFor();
  await page.getByRole("button", { name: "The API returned 502 (1)", exact: true }).waitFor();
  await page.getByText("upstream interrupted 1, upstream unknown 1").waitFor();
  assert.equal(await overhang(), 0);

  await page.getByText("It ran…").first().tap();
  await page.getByText("A request began").waitFor();
  assert.equal(await overhang(), 0);
});

test("the demo with traffic fills the page", async () => {
  const demo = await Gateway.demo();
  const page = await open(demo);
  await page.getByText(/payments? may have run/).waitFor();
  await page.locator("#rows tr", { hasText: /amount \d+.*order-\d+.*201 success$/ }).first().waitFor();
  await page.getByText("executed").first().waitFor();
  await page.getByText("replayed").first().waitFor();
});

test("one slow response does not freeze the list", async () => {
  const { gateway } = await start();
  const { promise: asked, resolve: hold } = Promise.withResolvers();
  const prepare = async (blank) => {
    await blank.clock.install();
    await blank.route(/state=unknown/, hold, { times: 1 });
  };
  const page = await open(gateway, { prepare });
  const stalled = await asked;
  await page.clock.fastForward(5000);
  await stalled.continue();
  await page.getByRole("heading", { name: "No payment with a lost response is waiting for your decision" }).waitFor();

  await gateway.cut("order-1");

  await page.getByRole("heading", { name: "1 payment may have run" }).waitFor();
});
