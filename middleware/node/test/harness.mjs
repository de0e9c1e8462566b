// Starts the payment API with a database of its own, and sends it requests.
import { execFile, fork } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { Agent, request } from "node:http";
import { buffer } from "node:stream/consumers";
import pg from "pg";

const SERVER = `postgres://postgres@127.0.0.1:${Number(process.env.ONCEGATE_PG_PORT) + 1}`;
const agent = new Agent({ keepAlive: true });
const file = (name) => new URL(name, import.meta.url);

export const newReceipt = () => randomBytes(32).toString("hex");

export async function createDatabase(name, files = ["receipts.sql", "guards.sql"], before = "") {
  const admin = new pg.Pool({ connectionString: `${SERVER}/postgres` });
  await admin.query(`CREATE DATABASE ${name}`);
  await admin.end();
  const db = new pg.Pool({ connectionString: `${SERVER}/${name}`, max: 1, idleTimeoutMillis: 0, allowExitOnIdle: true });
  await db.query(before);
  for (const sql of files) await db.query(readFileSync(file(sql), "utf8"));
  await db.query(`CREATE TABLE payments (id serial PRIMARY KEY, ref text NOT NULL, code text UNIQUE);
    CREATE FUNCTION pay(text) RETURNS void LANGUAGE sql AS 'INSERT INTO payments (ref) VALUES ($1)'`);
  return db;
}

export class App {
  events = [];

  constructor(db, stack, framework = "express", mode = "") {
    this.db = db;
    this.arguments = [stack, framework, db.options.connectionString, mode];
  }

  async start(script = "app.mjs") {
    this.child = fork(file(script), this.arguments).on("message", (event) => this.events.push(event));
    this.port = Number(await this.event("port"));
    this.url = `http://127.0.0.1:${this.port}`;
    return this;
  }

  async kill() {
    if (this.child.kill("SIGKILL")) await once(this.child, "exit");
  }

  /** Waits for a report of the application, and removes it. */
  async event(ref, pattern = /./) {
    for (;;) {
      const index = this.events.findIndex((it) => it.ref === ref && pattern.test(it.event));
      if (index >= 0) return this.events.splice(index, 1)[0].event;
      await once(this.child, "message");
    }
  }

  /** The receipt is also the payment's reference, unless the body has another. */
  async post(path, receipt, body = {}, more = {}) {
    const headers = { "Content-Type": "application/json", ...(receipt && { "Idempotency-Receipt": receipt }), ...more };
    const sent = request(this.url + path, { method: "POST", agent, headers }).end(
      JSON.stringify({ ref: receipt, ...body }),
    );
    const [response] = await once(sent, "response");
    return {
      status: response.statusCode,
      headers: response.headers,
      replayed: response.headers["idempotent-replayed"] === "true",
      body: await buffer(response),
    };
  }

  /** @type {(request: string, flags?: string[]) => Promise<{ code: unknown, output: string }>} */
  verify(request, flags = []) {
    const database = `${this.db.options.connectionString}?sslmode=disable`;
    const command = ["receipts", "verify", this.url, "--request", "-", "--database", database, ...flags];
    return new Promise((resolve) => {
      const done = (error, stdout, stderr) => resolve({ code: error ? error.code : 0, output: stdout + stderr });
      execFile(process.env.ONCEGATE_BIN, command, done).stdin.end(request);
    });
  }

  async rows(ref) {
    return (await this.db.query("SELECT FROM payments WHERE ref = $1", [ref])).rowCount;
  }
}
