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

/** @type {WeakMap<object, Source>} */
const adopted = new WeakMap();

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
  if (db?.Client === pg.Client && db.connect) {
    return lendFrom(db, "connect", {
      release: (client) => client.release(),
      destroy: (client) => client.release(true),
    });
  }
  if (knex?.driver?.Client === pg.Client && !db.isTransaction) {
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
