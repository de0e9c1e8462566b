// Runs the real program as a child process.

import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { after } from "node:test";
import { promisify } from "node:util";

const PROGRAM = process.env.ONCEGATE;

export class Gateway {
  /** @type {string | undefined} */
  address;
  /** @type {string | undefined} */
  admin;
  #process;
  #folder = mkdtempSync(join(tmpdir(), "oncegate-console-"));
  #settings;

  /**
   * `upstream` is an address, `token` the admin token. `access` has more fields of `admin`, `top` more
   * sections, and `timeouts` more fields of the upstream. `allow` is a list of names.
   * Without `token` and `access`, the admin address is open.
   * With `durability: "memory"`, keys don't survive. `ledger` replaces that whole section.
   */
  static async start(settings) {
    const gateway = new Gateway();
    gateway.#settings = settings;
    after(async () => {
      await gateway.kill();
      rmSync(gateway.#folder, { recursive: true });
    });
    await gateway.start(["--init"]);
    return gateway;
  }

  /** Runs `oncegate demo --traffic`, and reads the addresses that it prints. */
  static async demo() {
    const free = ["--listen", "--api", "--admin"].flatMap((option) => [option, "127.0.0.1:0"]);
    const demo = new Gateway();
    after(() => demo.kill());
    demo.#process = spawn(PROGRAM, ["demo", "--traffic", ...free], {
      stdio: ["ignore", "pipe", "inherit"],
    });
    const printed = await line(demo.#process.stdout, (text) => text.includes("console "));
    demo.admin = new URL(printed.trim().split(" ").at(-1)).host;
    return demo;
  }

  /** Starts the program, after a `kill` at the same addresses and with the same keys. */
  async start(flags = []) {
    const file = join(this.#folder, "oncegate.yaml");
    writeFileSync(file, this.#configuration());
    this.#process = spawn(PROGRAM, ["serve", "--config", file, ...flags], {
      stdio: ["ignore", "ignore", "pipe"],
    });
    const started = await line(this.#process.stderr, (text) => text.includes('"gateway started"'));
    ({ address: this.address, admin: this.admin } = JSON.parse(started));
  }

  async kill() {
    if (this.#process.exitCode !== null || this.#process.signalCode !== null) return;
    const exited = once(this.#process, "exit");
    this.#process.kill("SIGKILL");
    await exited;
  }

  /** Replaces a text in the configuration, and reloads it. */
  async edit(before, replacement) {
    const file = join(this.#folder, "oncegate.yaml");
    writeFileSync(file, readFileSync(file, "utf8").replace(before, replacement));
    await promisify(execFile)(PROGRAM, ["reload", "--admin", `http://${this.admin}`]);
  }

  #configuration() {
    const { upstream, token, access, top, durability, routes, timeouts, ledger } = this.#settings;
    const embedded = `{ kind: embedded, embedded: ${durability === "memory" ? "{ durability: memory }" : `{ path: ${join(this.#folder, "ledger.redb")} }`} }`;
    const { allow = [] } = this.#settings;
    return `
allow: [${token || access ? allow : [...allow, "admin-without-token"]}]
listen: { address: "${this.address ?? "127.0.0.1:0"}" }
admin: { address: "${this.admin ?? "127.0.0.1:0"}"${token ? `, token: ${token}` : ""}, ${access ?? ""} }
${top ?? ""}
ledger: ${ledger ?? embedded}
upstreams: { payments: { endpoints: ["http://${upstream}"], ${timeouts ?? ""} } }
routes:${routes ?? this.#routes()}
`;
  }

  /** The route has no circuit breaker, because tests make many unknown keys in a row. */
  #routes() {
    const { probe } = this.#settings;
    return `
  - name: charges
    match: { path_prefix: / }
    upstream: payments
    idempotency: { scope: [X-Api-Key], namespace: charges, circuit_breaker: false, ${probe ? `probe: ${probe}` : "store_key: true"} }
`;
  }

  /** Sends a payment, and returns the answer's status and body. */
  async pay(key, headers = {}, path = "/v1/charges") {
    const response = await fetch(`http://${this.address}${path}`, {
      method: "POST",
      headers: { "X-Api-Key": "shop-1", "Idempotency-Key": key, ...headers },
      body: "{}",
    });
    return { status: response.status, body: await response.text() };
  }

  /** Leaves a key whose outcome is unknown: the connection breaks after the API has charged. */
  async cut(key) {
    const { status } = await this.pay(key, { "X-Test": "cut" });
    if (status !== 502) throw new Error(`the gateway answered ${status}`);
  }

  /** Runs `oncegate keys`, and returns what it prints. Throws if the command fails. */
  async keys(words, input = "") {
    const all = ["keys", ...words.split(" "), "--admin", `http://${this.admin}`];
    const running = promisify(execFile)(PROGRAM, all);
    running.child.stdin.end(input);
    const { stdout, stderr } = await running;
    return { stdout, stderr };
  }

  /** Calls the operator's API. */
  async ask(path, body) {
    const options = body && {
      method: "POST",
      headers: { "Content-Type": "application/json" },
      body: JSON.stringify(body),
    };
    const response = await fetch(`http://${this.admin}/api/v1/${path}`, options);
    return response.json();
  }
}

/** Waits for a line of a program's output. Goes on reading, so that the program never waits. */
export function line(output, isWanted) {
  const read = [];
  return new Promise((resolve, reject) => {
    const lines = createInterface({ input: output });
    lines.on("line", (text) => {
      if (isWanted(text)) resolve(text);
      read.push(text);
    });
    lines.on("close", () => reject(new Error(`the program ended:\n${read.join("\n")}`)));
  });
}
