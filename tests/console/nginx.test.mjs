// @ts-check
// A shop behind nginx with TLS gets a gateway, with the file that `oncegate init` writes.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { connect, createServer as createRelay } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { after, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";

import { open } from "./browser.mjs";
import { line } from "./gateway.mjs";

const { ONCEGATE = "", ONCEGATE_SHOP_PYTHON = "" } = process.env;

// nginx and the gateway connect from 127.0.0.1, so the buyer needs another address.
const BUYER = "127.0.0.7";
const NGINX = "127.0.0.2";

const work = mkdtempSync(join(tmpdir(), "oncegate-nginx-"));
/** @type {import("node:child_process").ChildProcess[]} */
const children = [];
after(async () => {
  const running = children.filter((child) => child.exitCode === null && child.kill("SIGKILL"));
  await Promise.all(running.map((child) => once(child, "exit")));
  rmSync(work, { recursive: true });
});

/**
 * @param {string} program
 * @param {string[]} words
 */
function start(program, words, cwd = ".") {
  const child = spawn(program, words, { cwd, stdio: ["ignore", "pipe", "pipe"] });
  children.push(child);
  return child;
}

/** @param {import("node:net").Server} server */
async function listen(server) {
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  return /** @type {import("node:net").AddressInfo} */ (server.address()).port;
}

/** @param {() => boolean | Promise<boolean>} hasHappened */
async function eventually(hasHappened) {
  const signal = AbortSignal.timeout(60_000);
  while (!(await hasHappened())) await pause(20, undefined, { signal });
}

// The provider notes what the shop saw of each charge, and responds only after the second click.
/** @type {unknown[]} */
let charges = [];
let isHeld = true;
const provider = await listen(
  createServer(async (request, response) => {
    const number = charges.push(await json(request));
    await eventually(() => !isHeld);
    response.end(String(number));
  }),
);

const django = start(ONCEGATE_SHOP_PYTHON, [
  "tests/console/shop/secure_shop.py",
  join(work, "shop.sqlite"),
  `http://127.0.0.1:${provider}`,
]);
django.stderr.pipe(process.stderr);
const shop = `127.0.0.1:${await line(django.stdout, () => true)}`;

/**
 * Changes only the ports in the file of `init`. Returns the gateway's address.
 * @param {string} recipe
 */
async function startGateway(recipe) {
  const cwd = mkdtempSync(join(work, recipe));
  const answers = `--upstream http://${shop} --path /checkout/ --caller cookie:sessionid`;
  execFileSync(ONCEGATE, ["init", "--recipe", recipe, ...answers.split(" ")], { cwd, stdio: "pipe" });
  const file = join(cwd, "oncegate.yaml");
  writeFileSync(file, readFileSync(file, "utf8").replace(/:(8080|9090)\b/g, ":0"));
  execFileSync(ONCEGATE, ["ledger", "init"], { cwd, stdio: "pipe" });
  const log = start(ONCEGATE, ["serve"], cwd).stderr;
  const { address, admin } = JSON.parse(
    await line(log, (/** @type {string} */ text) => text.includes('"gateway started"')),
  );
  await eventually(async () => (await fetch(`http://${admin}/readyz`)).ok);
  return String(address);
}

/**
 * Returns the public host. A browser can't choose its own address, so it connects through a relay.
 * @param {string} upstream
 */
async function startNginx(upstream) {
  const relay = createRelay((browser) => {
    const front = connect({ host: NGINX, port, localAddress: BUYER });
    browser.on("error", () => front.destroy()).pipe(front);
    front.on("error", () => browser.destroy()).pipe(browser);
  });
  const port = await listen(relay);
  const cwd = mkdtempSync(join(work, "nginx"));
  const key = "-newkey rsa:2048 -nodes -keyout shop.pem -out shop.pem -subj /CN=shop.localhost";
  execFileSync("openssl", ["req", "-x509", ...key.split(" ")], { cwd, stdio: "pipe" });
  const folders = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
  const config = `
    daemon off;
    master_process off;
    pid nginx.pid;
    error_log stderr notice;
    events {}
    http {
      access_log off;
      ${folders.map((name) => `${name}_temp_path ${name};`).join(" ")}
      server {
        listen ${NGINX}:${port} ssl http2;
        ssl_certificate shop.pem;
        ssl_certificate_key shop.pem;
        location / {
          proxy_pass http://${upstream};
          proxy_set_header Host $http_host;
          proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
          proxy_set_header X-Forwarded-Host $http_host;
          proxy_set_header X-Forwarded-Proto $scheme;
        }
      }
    }`;
  writeFileSync(join(cwd, "nginx.conf"), config);
  const nginx = start("/usr/sbin/nginx", ["-p", cwd, "-c", "nginx.conf", "-e", "stderr"]);
  // It logs this after it has opened its port.
  await line(nginx.stderr, (/** @type {string} */ text) => text.includes("event method"));
  return `shop.localhost:${port}`;
}

/**
 * Signs in and pays with two clicks. Expects this many charges, and the confirmation of the last.
 * @param {string} upstream
 * @param {number} count
 */
async function doubleClick(upstream, count) {
  [charges, isHeld] = [[], true];
  const host = await startNginx(upstream);
  const settings = { scheme: "https", path: "/checkout/", ignoreHTTPSErrors: true };
  const page = await open({ admin: host }, settings);
  await page.getByLabel("Username").fill("buyer");
  await page.getByLabel("Password").fill("teapot");
  await page.getByRole("button", { name: "Sign in" }).click();
  await page.getByRole("button", { name: "Buy" }).hover();

  let posts = 0;
  page.on("request", (/** @type {{ method(): string }} */ request) => {
    if (request.method() === "POST") posts += 1;
  });
  for (const clickCount of [1, 2]) {
    await page.mouse.down({ clickCount });
    await page.mouse.up({ clickCount });
    await eventually(() => posts === clickCount && charges.length >= Math.min(clickCount, count));
  }
  isHeld = false;

  await page.waitForURL(`https://${host}/thanks/`);
  const charge = { buyer: "buyer", url: `https://${host}/checkout/`, client: BUYER };
  assert.deepEqual(charges, Array(count).fill(charge));
  assert.equal(await page.locator("main").textContent(), `Order ${count}`);
}

test("behind nginx alone, a double click is charged twice", () => doubleClick(shop, 2));

test("with the gateway, it is charged once, and the shop sees HTTPS, its host and the buyer", async () => {
  await doubleClick(await startGateway("form"), 1);
});

test("in shadow mode, the shop sees the same, and charges twice", async () => {
  await doubleClick(await startGateway("watch"), 2);
});
