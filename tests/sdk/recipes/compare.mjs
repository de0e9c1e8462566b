// Makes the same calls at a provider's mock twice: directly, and through the file that `init` writes.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import dns from "node:dns";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import { after, before, describe, test } from "node:test";

export const installed = createRequire(join(process.env.ONCEGATE_SDKS, "node", "package.json"));

// An SDK that ignored its base URL must not reach the real provider, nor a proxy.
const { lookup } = dns;
dns.lookup = (name, ...rest) => {
  assert.equal(name, "127.0.0.1");
  lookup(name, ...rest);
};
process.env.no_proxy = process.env.NO_PROXY = "*";

/** What all mocks have in common. A subclass has `respond`, which returns `[status, body, headers]`. */
export class Provider {
  /** What has been paid, refunded or created. */
  executed = [];
  /** How many requests have arrived. */
  received = 0;
  /** The first request and the saved response of each key. */
  keys = new Map();
  /** For the next calls that execute: `{ before: RESPONSE }`, `{ after: RESPONSE }` or `{ after: "close" }`. */
  faults = [];

  /** Executes the operation, unless the key has a saved response or a fault comes first. */
  execute(key, request, operation, response) {
    const saved = this.keys.get(key);
    if (saved) return saved.request === request ? saved.response : this.reused(saved);
    const fault = this.faults.shift() ?? {};
    if (fault.before) return fault.before;
    this.executed.push(operation);
    const success = response(`${this.executed.length}`);
    if (key) this.keys.set(key, { request, response: success });
    return fault.after ?? success;
  }
}

/** A new folder, which is deleted when the process ends. */
export function folder() {
  const path = mkdtempSync(join(tmpdir(), "oncegate-recipes-"));
  process.on("exit", () => rmSync(path, { recursive: true }));
  return path;
}

/** Returns the port. */
export async function listen(server) {
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  return server.address().port;
}

/**
 * Runs `init` once for each list of flags, and makes the edits that it prints for a file that exists.
 * Then creates the ledger.
 */
function initialize(home, upstream, runs) {
  const file = join(home, "oncegate.yaml");
  for (const flags of runs) {
    const command = ["init", "--upstream", upstream, ...flags.split(" ")];
    const printed = execFileSync(process.env.ONCEGATE, command, { cwd: home, input: "", stdio: "pipe" });
    const lines = readFileSync(file, "utf8").split("\n");
    for (const [, line, added] of `${printed}`.matchAll(/Before line (\d+), insert:\n\n(.*?)\n\n/gs)) {
      lines.splice(line - 1, 0, added);
    }
    writeFileSync(file, lines.join("\n"));
  }
  // Only the ports change, so that tests can run side by side.
  writeFileSync(file, readFileSync(file, "utf8").replaceAll(/:(8080|9090)\b/g, ":0"));
  execFileSync(process.env.ONCEGATE, ["ledger", "init"], { cwd: home, stdio: "pipe" });
}

async function portOf(gateway) {
  const log = [];
  for await (const line of createInterface({ input: gateway.stderr })) {
    if (line.includes('"gateway started"')) return Number(JSON.parse(line).address.split(":")[1]);
    log.push(line);
  }
  assert.fail(log.join("\n"));
}

/**
 * Declares a test for each journey. A journey gets the SDK, the mock, and a name for its keys and orders.
 *
 * - A `good` journey returns what its calls saw. With the gateway, that and the executions are the same.
 * - A `duplicate` executes its operation twice without the gateway, and once with it.
 * - A `repeat` is a duplicate that the provider recognises itself. The gateway keeps it from the provider.
 */
export function compare({ init, Mock, connect, good = {}, duplicates = {}, repeats = {} }) {
  describe(init.join(", then "), () => {
    let mock, gateway, ports;
    let count = 0;
    const server = createServer(async (request, response) => {
      const body = await text(request);
      mock.received += 1;
      const result = mock.respond({ path: request.url, headers: request.headers, body });
      if (result === "close") return request.socket.destroy();
      response.writeHead(result[0], { "Content-Type": "application/json", ...result[2] });
      response.end(JSON.stringify(result[1]));
    });
    before(async () => {
      const [home, direct] = [folder(), await listen(server)];
      initialize(home, `http://127.0.0.1:${direct}`, init);
      gateway = spawn(process.env.ONCEGATE, ["serve"], { cwd: home, stdio: ["ignore", "ignore", "pipe"] });
      ports = [direct, await portOf(gateway)];
      gateway.stderr.resume();
    });
    after(() => {
      gateway?.kill("SIGKILL");
      server.closeAllConnections();
    });

    const each = (journeys, check) => {
      for (const [name, journey] of Object.entries(journeys)) {
        test(name, async () => {
          const [id, sides] = [`order-${++count}`, []];
          for (const port of ports) {
            mock = new Mock();
            const saw = await journey(await connect(port), mock, id);
            sides.push({ saw, executed: mock.executed, received: mock.received });
          }
          check(...sides);
        });
      }
    };
    each(good, (direct, through) => {
      assert.notDeepEqual(direct.executed, []);
      assert.deepEqual([through.saw, through.executed], [direct.saw, direct.executed]);
    });
    each(duplicates, (direct, through) => {
      assert.equal(through.executed.length, 1);
      assert.equal(direct.executed.length, 2);
      assert.deepEqual(through.executed[0], direct.executed[0]);
    });
    each(repeats, (direct, through) => {
      assert.deepEqual([through.saw, through.executed], [direct.saw, direct.executed]);
      assert.equal(through.executed.length, 1);
      assert.equal(through.received, direct.received - 1);
    });
  });
}

/** Returns the error of a call that must fail. */
export function failure(call) {
  return call.then(
    () => assert.fail("the call has succeeded"),
    (error) => error,
  );
}
