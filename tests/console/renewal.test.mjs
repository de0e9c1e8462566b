// @ts-check
// The scripts in docs/use-cases/browser-forms.md renew a form's hidden field only after the shop's own response.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { test } from "node:test";

import { open } from "./browser.mjs";
import { Gateway } from "./gateway.mjs";

/** @param {string} heading */
function scriptBelow(heading) {
  const section = readFileSync("docs/use-cases/browser-forms.md", "utf8").split(`\n## ${heading}\n`)[1];
  return section.split("```js\n")[1].split("```")[0];
}

// Django's admin pages come with jQuery.
const django = execFileSync(process.env.ONCEGATE_SHOP_PYTHON ?? "", [
  "-c",
  "import django; print(django.__path__[0], end='')",
]);
const jquery = readFileSync(`${django}/contrib/admin/static/admin/js/vendor/jquery/jquery.min.js`);

const FIELD = '<input type="hidden" name="page" value="first">';
const SEND = scriptBelow("Send the form from a script");
const CLICK = "const click = () => send(document.forms[0]).then((it) => it.status, () => 0);";
const RENEW = "document.forms[0].elements.page.value = crypto.randomUUID()";
// Like WooCommerce's checkout. Its event also follows a network error.
const CHECKOUT = `const click = () => new Promise((resolve) => {
  const data = jQuery("form").serialize();
  jQuery.ajax({ type: "POST", url: "/?wc-ajax=checkout", data, dataType: "json" }).always((...all) => {
    if (all[0].result !== "success") jQuery(document.body).trigger("checkout_error");
    resolve(all[2].status ?? all[0].status);
  });
});`;
const ON_ERROR = `jQuery(document.body).on("checkout_error", () => ${RENEW});`;

/** @type {Record<string, string>} */
const PAGES = {
  "/script": `${FIELD}<script>${SEND}${CLICK}</script>`,
  "/woocommerce": `<script>${jquery}</script><script>${scriptBelow("WooCommerce")}${CHECKOUT}</script>`,
  "/after-each-response": `${FIELD}<script>${SEND}
    const click = () => send(document.forms[0]).then((it) => it.status, () => 0).finally(() => ${RENEW});</script>`,
  "/after-each-error": `${FIELD}<script>${jquery}</script><script>${ON_ERROR}${CHECKOUT}</script>`,
};

let runs = 0;
/** What happens to the next click. */
let fate = "";

const shop = createServer((request, response) => {
  if (request.method === "GET") {
    response.setHeader("Content-Type", "text/html");
    return response.end(`<form class="checkout" action="/">${PAGES[request.url ?? ""] ?? ""}</form>`);
  }
  runs += 1;
  if (fate === "cut") return request.socket.destroy();
  if (fate === "redirect") return response.writeHead(303, { Location: "/thanks" }).end();
  response.writeHead(Number(fate) || 200, { "Content-Type": "application/json" });
  return response.end(JSON.stringify({ result: fate.includes("decline") ? "failure" : "success" }));
});
await once(shop.listen(0, "127.0.0.1").unref(), "listening");

const gateway = await Gateway.start({
  upstream: `127.0.0.1:${/** @type {import("node:net").AddressInfo} */ (shop.address()).port}`,
  durability: "memory",
  routes: `
  - name: checkout
    match: { path_prefix: / }
    upstream: payments
    errors: html
    idempotency: { scope: ["cookie:sessionid"], keyless: { window: 10m }, fingerprint: { body: form } }`,
});

/**
 * Loads a page for a new buyer.
 * @param {string} path
 */
async function load(path) {
  runs = 0;
  const page = await open({ admin: gateway.address }, { path, expected: /Failed to load resource/ });
  await page.context().addCookies([{ name: "sessionid", value: crypto.randomUUID(), url: page.url() }]);
  await page.evaluate("new Promise((ready) => (window.jQuery ?? setTimeout)(ready))");
  await page.route(
    (/** @type {URL} */ url) => url.pathname === "/",
    async (/** @type {{ fetch: Function, abort: Function, fulfill: Function, continue: Function }} */ route) => {
      if (fate === "proxy") return route.fulfill({ status: 429 });
      if (!fate.startsWith("lost")) return route.continue();
      await route.fetch();
      return route.abort();
    },
  );
  return page;
}

/**
 * Returns the status of each click, and how often the shop ran.
 * @param {string} path
 * @param {string[]} fates
 */
async function clicks(path, fates) {
  const page = await load(path);
  const statuses = [];
  for (fate of fates) statuses.push(await page.evaluate("click()"));
  return [statuses, runs];
}

/** @type {[string, string[], number[]][]} */
const MAY_HAVE_PAID = [
  ["the gateway's 502 and 409", ["cut", "", ""], [502, 409, 409]],
  ["a network error and a proxy's 429", ["lost", "proxy", ""], [0, 429, 200]],
  ["the shop's 500 and its replay", ["500", "", ""], [500, 500, 500]],
];

for (const [path, careless] of [
  ["/script", "/after-each-response"],
  ["/woocommerce", "/after-each-error"],
]) {
  for (const [name, fates, statuses] of MAY_HAVE_PAID) {
    test(`${path} pays once after ${name}`, async () => {
      assert.deepEqual(await clicks(path, fates), [statuses, 1]);
    });
  }

  test(`${path} runs an equal form after a decline, also after a replayed one`, async () => {
    const fates = ["decline", "lost decline", "", ""];
    assert.deepEqual(await clicks(path, fates), [[200, 0, 200, 200], 3]);
  });

  test(`a script that renews the field ${careless} pays twice after the gateway's 502`, async () => {
    assert.deepEqual(await clicks(careless, ["cut", ""]), [[502, 200], 2]);
  });
}

test("/script runs an equal form after the shop's success, 402 and redirect", async () => {
  const fates = ["", "402", "redirect", ""];
  assert.deepEqual(await clicks("/script", fates), [[200, 402, 200, 200], 4]);
});

test("/script keeps the field of a lost request when an earlier click gets its response late", async () => {
  const page = await load("/script");
  fate = "decline";
  await page.evaluate(`{
    const real = fetch;
    const released = new Promise((resolve) => (window.release = resolve));
    window.fetch = (...all) => (window.arrived = real(...all)).then((it) => released.then(() => it));
    window.late = click();
    window.fetch = real;
    arrived.then(click);
  }`);
  fate = "lost";
  await page.evaluate("click().then(release).then(() => late)");
  fate = "";
  assert.deepEqual([await page.evaluate("click()"), runs], [200, 2]);
});
