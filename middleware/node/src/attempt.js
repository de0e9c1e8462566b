// @ts-check
// Runs a handler's queries on the receipt's connection, as if each had a connection from the pool.
//
// The savepoint `oncegate_step` follows the last statement or transaction that the handler has committed.
// Savepoints can't overlap, so these take turns.
const { EventEmitter } = require("node:events");
const { setImmediate } = require("node:timers/promises");
const pg = require("pg");
const { LATE, OUTSIDE, context } = require("./guard.js");
const { LEVELS, callQuery, classify } = require("./sql.js");
const { Lock, fault, within } = require("./waiting.js");

const KEEP = "RELEASE oncegate_step; SAVEPOINT oncegate_step";
const UNDO = "ROLLBACK TO oncegate_step";
const READ_ONLY = "SET LOCAL transaction_read_only = on";
const CODES = { aborted: "25P02", readOnly: "25006", serialization: "40001" };

/** @param {string} command */
const emptyResult = (command) => ({ command, rowCount: null, rows: [], fields: [] });

/** One run of a handler. */
class Attempt {
  /** @type {Error | undefined} Once this is set, nothing commits, even if the handler catches the error. */
  failure;
  closed = false;
  /** Whether the middleware has stopped waiting for the handler. */
  timedOut = false;
  /** Whether the handler has asked for a stable id, and so may have called a provider. */
  hasStableId = false;
  /** Whether a connection was released with an open transaction. */
  abandoned = false;
  /** Whether a statement has succeeded since the savepoint. It moves only when the next one needs it. */
  behind = false;
  undoCount = 0;
  /** @type {Loan | undefined} The one whose transaction is open. */
  owner;
  /** Held for a transaction, or for a statement outside one. */
  turn = new Lock();
  /** Held while the connection is busy. */
  wire = new Lock();
  /** @type {Set<Promise<unknown>>} */
  pending = new Set();
  /** @type {PromiseWithResolvers<void>} */
  #ending = Promise.withResolvers();
  done = this.#ending.promise;

  /**
   * @param {object} source the pool
   * @param {pg.Client} client
   * @param {string} receipt
   */
  constructor(source, client, receipt) {
    this.source = source;
    this.client = client;
    this.receipt = receipt;
  }

  /** @param {string} message */
  refuse(message) {
    const error = fault(message);
    this.failure ??= error;
    return error;
  }

  close() {
    this.closed = true;
    this.#ending.resolve();
  }

  /** @type {(config: any, values?: any[]) => Promise<pg.QueryResult>} */
  async #send(config, values) {
    // The connection may serve another request by now.
    if (this.closed) throw fault(LATE);
    if (this.failure) throw this.failure;
    try {
      return await context.run(OUTSIDE, () => this.client.query(config, values));
    } catch (/** @type {any} */ error) {
      // Only a retry of the whole request gets a new snapshot.
      if (error.code === CODES.serialization) this.failure ??= error;
      throw error;
    }
  }

  /** @type {(config: any, values?: any[]) => Promise<pg.QueryResult>} */
  query(config, values) {
    return this.wire.run(() => this.#send(config, values));
  }

  async undo() {
    this.undoCount++;
    await this.query(UNDO).catch((error) => (this.failure ??= error));
  }

  /** Waits for the turn, and returns the function that ends it. */
  async takeTurn() {
    const turn = this.turn.take();
    for (;;) {
      const { owner } = this;
      const unlock = await within(turn);
      if (unlock) {
        if (this.behind) await this.query(KEEP).catch((error) => (this.failure ??= error));
        this.behind = false;
        return unlock;
      }
      if (this.closed || (owner && owner === this.owner && this.wire.users === 0)) {
        turn.then((late) => late());
        throw this.refuse(
          "a write waits for another transaction of its own request; run it in that transaction, or after it",
        );
      }
    }
  }

  /**
   * Reads beside an open transaction, which may be waiting for the result. Returns nothing if the query needs a turn.
   * @type {(config: any, values?: any[]) => Promise<pg.QueryResult | undefined>}
   */
  async peek(config, values) {
    try {
      return await this.wire.run(async () => {
        await this.#send(`SAVEPOINT oncegate_read; ${READ_ONLY}`);
        return this.#send(config, values).finally(() => this.#send("ROLLBACK TO oncegate_read; RELEASE oncegate_read"));
      });
    } catch (/** @type {any} */ error) {
      if (error.code !== CODES.aborted && error.code !== CODES.readOnly) throw error;
      return undefined;
    }
  }

  /**
   * Lets the work that is under way at the response finish. Throws if the response can't be trusted.
   * @param {number} status
   */
  async settle(status) {
    const { undoCount } = this;
    for (await setImmediate(); !this.failure && !this.closed; await setImmediate()) {
      if (this.pending.size > 0) await Promise.allSettled(this.pending);
      else if (!this.owner || status >= 500) break;
      else if (!(await within(this.turn.run(() => true)))) this.owner?.release();
    }
    this.close();
    if (this.failure) throw this.failure;
    if (status < 400 && (this.abandoned || this.undoCount > undoCount)) {
      throw fault("the handler reported success, but a write or transaction did not commit");
    }
  }
}

/** What the pool hands out in place of a client. */
class Loan extends EventEmitter {
  escapeIdentifier = pg.Client.prototype.escapeIdentifier;
  escapeLiteral = pg.Client.prototype.escapeLiteral;
  #attempt;
  #order = new Lock();
  /** @type {(() => void) | undefined} Set during a transaction. */
  #endTurn;

  /** @param {Attempt} attempt */
  constructor(attempt) {
    super();
    this.#attempt = attempt;
    // Knex cancels queries by it.
    this.processID = Reflect.get(attempt.client, "processID");
  }

  /** @param {any[]} args */
  query(...args) {
    const user = context.getStore()?.attempt;
    if (args[0]?.submit)
      throw this.#attempt.refuse("cursors, query streams and COPY are not supported under a receipt");
    return callQuery(args, async (config, values) => {
      if (user && user !== this.#attempt) throw user.refuse("the handler uses the connection of another request");
      return this.#enqueue(() => this.#run(config, values));
    });
  }

  /** @param {unknown} [destroy] closing a connection is a valid way to roll back */
  release = (destroy) => {
    this.#enqueue(async () => {
      if (!this.#endTurn) return;
      this.#attempt.abandoned ||= !destroy;
      await this.#end(false);
    });
  };

  /** @param {() => Promise<unknown>} work */
  #enqueue(work) {
    const { pending } = this.#attempt;
    const result = this.#order.run(work);
    pending.add(result);
    return result.finally(() => pending.delete(result));
  }

  /** @type {(config: any, values?: any[]) => Promise<unknown>} */
  async #run(config, values) {
    const attempt = this.#attempt;
    const { kind, words, locksSession } = classify(config);
    if (kind === "rollback") return this.#end(false);
    if (attempt.closed) throw fault(LATE);
    if (attempt.abandoned) throw attempt.refuse("a transaction was left open; run BEGIN and COMMIT on one client");
    if (kind === "unsupported")
      throw attempt.refuse("control transactions only with a plain BEGIN, COMMIT or ROLLBACK, each in its own query");
    if (locksSession) throw attempt.refuse("this lock would be released before the commit; use pg_advisory_xact_lock");
    if (kind === "commit") return this.#end(true);
    if (kind === "begin") {
      this.#endTurn ??= await attempt.takeTurn();
      attempt.owner = this;
      return this.#setMode(words, "BEGIN");
    }
    if (this.#endTurn) return kind === "mode" ? this.#setMode(words, "SET") : attempt.query(config, values);
    if (kind === "mode" || kind === "savepoint")
      throw attempt.refuse("SAVEPOINT and SET TRANSACTION need a BEGIN first");

    // A peek would undo settings and locks.
    const canPeek = attempt.owner && kind === "read" && /^(select|with|show)\b(?!.* (set_config|pg_\w+))/.test(words);
    const peeked = canPeek && (await attempt.peek(config, values));
    if (peeked) return peeked;
    const endTurn = await attempt.takeTurn();
    try {
      const result = await attempt.query(config, values);
      attempt.behind = true;
      return result;
    } catch (error) {
      await attempt.undo();
      throw error;
    } finally {
      endTurn();
    }
  }

  /** @type {(words: string, command: string) => Promise<unknown>} */
  async #setMode(words, command) {
    const attempt = this.#attempt;
    const wanted = LEVELS.findIndex((level) => words.includes(level));
    if (wanted > 0) {
      const { rows } = await attempt.query("SHOW transaction_isolation");
      if (LEVELS.indexOf(rows[0].transaction_isolation) < wanted) {
        throw attempt.refuse(
          `a transaction needs a higher isolation level; set the option isolation to "${LEVELS[wanted]}"`,
        );
      }
    }
    if (words.includes("read only")) await attempt.query(READ_ONLY);
    return emptyResult(command);
  }

  /** @param {boolean} commit */
  async #end(commit) {
    const attempt = this.#attempt;
    if (!this.#endTurn) return emptyResult(commit ? "COMMIT" : "ROLLBACK");
    let committed = false;
    try {
      if (commit) await attempt.query(KEEP);
      committed = commit;
    } catch (/** @type {any} */ error) {
      // PostgreSQL, too, turns the COMMIT of an aborted transaction into a rollback.
      if (error.code !== CODES.aborted) throw (attempt.failure ??= error);
    } finally {
      if (!committed) await attempt.undo();
      this.#endTurn();
      this.#endTurn = attempt.owner = undefined;
    }
    return emptyResult(committed ? "COMMIT" : "ROLLBACK");
  }
}

// One by one, because only then does TypeScript export a class as a type, too.
exports.Attempt = Attempt;
exports.Loan = Loan;
