// @ts-check
// Makes the pool of pg, Knex or Sequelize hand out the receipt's connection during a request.
const pg = require("pg");
const { Loan } = require("./attempt.js");
const { bound, context } = require("./guard.js");
const { fault } = require("./waiting.js");

/**
 * The real connections of a pool.
 * @typedef {object} Source
 * @property {() => Promise<pg.Client>} acquire
 * @property {(client: any) => void} release
 * @property {(client: any) => void} destroy
 */

const PG = "pg 8.11 or later";
/** The messages with which table.js sends several statements at once. */
const PROTOCOL = ["parse", "bind", "describe", "execute", "sync"];

/** @type {WeakMap<object, Source>} */
const adopted = new WeakMap();

/**
 * Refuses a library at the start. Otherwise a method that only an error needs would be missed during an outage.
 * @type {(library: string, owner: any, methods: string[]) => void}
 */
const demand = (library, owner, methods) => {
  const missing = methods.find((name) => typeof owner?.[name] !== "function");
  if (missing) throw fault(`a library lacks the method ${missing}; use ${library}`);
};

/** @type {(owner: any, method: string, giveBack: Omit<Source, "acquire">) => Source} */
const lendFrom = (owner, method, giveBack) => {
  const known = adopted.get(owner);
  if (known) return known;
  const acquire = owner[method];
  const source = { acquire: () => acquire.call(owner), ...giveBack };
  adopted.set(owner, source);
  owner[method] = function (/** @type {unknown} */ first) {
    const attempt = context.getStore()?.attempt;
    if (attempt?.source !== source || attempt.closed) return acquire.call(this, bound(first));
    const loan = new Loan(attempt);
    return typeof first === "function" ? process.nextTick(first, undefined, loan, loan.release) : Promise.resolve(loan);
  };
  for (const name of ["releaseConnection", "destroyConnection"]) {
    const original = owner[name];
    if (!original) continue;
    owner[name] = function (/** @type {unknown} */ client) {
      return client instanceof Loan ? Promise.resolve(client.release()) : original.call(this, client);
    };
  }
  return source;
};

/** @type {(db: any) => Source} */
const adopt = (db) => {
  const { client: knex, connectionManager: sequelize } = db ?? {};
  const connection = Reflect.get(pg, "Connection")?.prototype;
  demand(PG, connection, PROTOCOL);
  // Only pg before 8.2 has this method. It builds all messages in one buffer, so each overwrites the one before it.
  if ("parseMessage" in connection) throw fault(`this pg can't send several statements at once; use ${PG}`);
  if (db?.Client === pg.Client && db.connect) {
    return lendFrom(db, "connect", {
      release: (client) => client.release(),
      destroy: (client) => client.release(true),
    });
  }
  if (knex?.driver?.Client === pg.Client && !db.isTransaction) {
    demand("Knex 3", knex, ["acquireConnection", "releaseConnection"]);
    return lendFrom(knex, "acquireConnection", {
      release: (client) => knex.releaseConnection(client),
      destroy(client) {
        client.__knex__disposed = "the transaction of a receipt failed";
        client.end().catch(() => {});
        knex.releaseConnection(client);
      },
    });
  }
  if (sequelize?.lib?.Client === pg.Client) {
    demand("Sequelize 6.20.1 or a later 6.x", sequelize, ["getConnection", "releaseConnection", "destroyConnection"]);
    return lendFrom(sequelize, "getConnection", {
      release: (client) => sequelize.releaseConnection(client),
      destroy: (client) => sequelize.destroyConnection(client).catch(() => {}),
    });
  }
  throw fault(
    "pass a Pool of pg, or Knex or Sequelize on PostgreSQL; pg-native and a second copy of pg are not supported",
  );
};

module.exports = { adopt };
