// Each role in a real browser, with a token and behind an SSO proxy. Run it with tests/console/run.sh.

import assert from "node:assert/strict";
import { generateKeyPairSync, sign } from "node:crypto";
import { once } from "node:events";
import { createServer, request } from "node:http";
import { after, test } from "node:test";

import { findings, open } from "./browser.mjs";
import { Gateway } from "./gateway.mjs";
import { startUpstream } from "./upstream.mjs";

const VIEWER = "token-of-the-support";
const DECIDER = "token-of-who-is-on-call";
const DECISIONS = /It ran|It did not run|They ran|Ask it now/;

async function start(settings) {
  const upstream = await startUpstream();
  const gateway = await Gateway.start({ upstream: upstream.address, ...settings });
  await gateway.cut("order-1");
  await gateway.cut("order-2");
  return { upstream, gateway };
}

async function signIn(gateway, token) {
  const page = await open(gateway, { expected: /status of 401/ });
  await page.getByRole("textbox", { name: "Admin token" }).fill(token);
  await page.getByRole("textbox", { name: "Admin token" }).press("Enter");
  await page.getByRole("heading", { name: "may have run" }).waitFor();
  return page;
}

/** Serves on a free port until the tests end, and returns the address. */
async function serve(respond) {
  const server = createServer(respond).listen(0, "127.0.0.1");
  await once(server, "listening");
  after(() => server.close().closeAllConnections());
  return `127.0.0.1:${server.address().port}`;
}

async function resolve(page, key) {
  await page.getByRole("button", { name: `It ran: ${key}` }).click();
  await page.getByLabel("Body").fill('{"id": "ch_1"}');
  await page.getByLabel("Reason").fill("ch_1 is in the API");
  await page.getByRole("button", { name: "Store this response" }).click();
}

test("a viewer sees keys and who decided, and only a decider gets the buttons", async () => {
  const { upstream, gateway } = await start({
    access: `operators: { support: { token: ${VIEWER} }, on-call: { token: ${DECIDER}, role: decider } }`,
  });
  const viewer = await signIn(gateway, VIEWER);
  await viewer.locator("#facts").getByText("support (viewer)").waitFor();
  assert.equal(await viewer.getByRole("checkbox").count(), 0);
  assert.equal(await viewer.getByRole("button", { name: DECISIONS }).count(), 0);
  assert.deepEqual(await findings(viewer), []);
  await viewer.locator("#unknown").getByRole("button", { name: "order-1" }).click();
  await viewer.getByText("You are a viewer").waitFor();
  assert.equal(await viewer.getByRole("button", { name: DECISIONS }).count(), 0);

  const decider = await signIn(gateway, DECIDER);
  await decider.locator("#facts").getByText("on-call (decider)").waitFor();
  await resolve(decider, "order-1");

  for (const page of [decider, viewer]) await page.getByText("on-call stored the response").waitFor();
  assert.deepEqual(await gateway.pay("order-1"), { status: 201, body: '{"id": "ch_1"}' });
  assert.equal(upstream.count(), 2);
});

test("behind an SSO proxy the page asks for no token, and says when the session ends", async () => {
  const { publicKey, privateKey } = generateKeyPairSync("ed25519");
  const keys = [publicKey.export({ format: "jwk" })];
  const jwks = await serve((_, response) => response.end(JSON.stringify({ keys })));
  const { upstream, gateway } = await start({
    access: "sso: { verifier: staff, viewer: { groups: support }, decider: { groups: payments } }",
    top: `verifiers: { staff: { timeout: 50s, jwt: { issuer: id, audience: console, jwks: "http://${jwks}/" } } }`,
  });
  let groups = ["support"];
  const jwt = () => {
    const exp = Math.floor(Date.now() / 1000) + 600;
    const parts = [{ alg: "EdDSA" }, { iss: "id", aud: "console", sub: "ann", exp, groups }];
    const text = parts.map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"));
    return [...text, sign(null, text.join("."), privateKey).toString("base64url")].join(".");
  };
  const proxy = await serve((incoming, response) => {
    if (!groups) return response.writeHead(302, { Location: "/login" }).end();
    const url = `http://${gateway.admin}${incoming.url.replace("/oncegate", "")}`;
    const headers = { ...incoming.headers, authorization: `Bearer ${jwt()}` };
    const forwarded = request(url, { method: incoming.method, headers }, (answer) =>
      answer.pipe(response.writeHead(answer.statusCode, answer.headers)),
    );
    incoming.pipe(forwarded).on("error", () => response.destroy());
  });

  const page = await open({ admin: proxy }, { path: "/oncegate/" });
  await page.locator("#facts").getByText("sso:ann (viewer)").waitFor();
  await page.getByRole("heading", { name: "2 payments may have run" }).waitFor();
  assert.equal(await page.getByRole("button", { name: DECISIONS }).count(), 0);

  groups = ["payments"];
  await resolve(page, "order-1");
  await page.getByText("sso:ann stored the response").waitFor();
  assert.equal((await gateway.pay("order-1")).status, 201);
  assert.equal(upstream.count(), 2);

  groups = null;
  await page.locator("#connection").getByText("reload the page to sign in again").waitFor();
});
