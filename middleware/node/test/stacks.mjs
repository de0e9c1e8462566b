// The same operations in each library, written as its documentation writes them.

export async function pg(url) {
  const { Pool } = (await import("pg")).default;
  const pool = new Pool({ connectionString: url });
  return {
    db: pool,
    insert: async (ref, client = pool, code = null) =>
      (await client.query("INSERT INTO payments (ref, code) VALUES ($1, $2) RETURNING id", [ref, code])).rows[0].id,
    raw: (sql, client = pool) => client.query(sql),
    async begin() {
      const client = await pool.connect();
      await client.query("BEGIN");
      return client;
    },
    async transaction(work, level) {
      const client = await pool.connect();
      try {
        await client.query(level ? `BEGIN ISOLATION LEVEL ${level}` : "BEGIN");
        const result = await work(client);
        await client.query("COMMIT");
        return result;
      } catch (error) {
        await client.query("ROLLBACK");
        throw error;
      } finally {
        client.release();
      }
    },
    async nested(client, work) {
      await client.query("SAVEPOINT nested");
      await work(client).catch(() => client.query("ROLLBACK TO SAVEPOINT nested"));
    },
    idiom: (ref) =>
      new Promise((resolve) =>
        pool.connect((_, client, done) =>
          client.query("SELECT 1", () => {
            done();
            pool.query({ name: "pay", text: "INSERT INTO payments (ref) VALUES ($1)", values: [ref] }, resolve);
          }),
        ),
      ),
  };
}

export async function knex(url) {
  const db = (await import("knex")).default({ client: "pg", connection: url });
  return {
    db,
    insert: async (ref, trx = db, code = null) => (await trx("payments").insert({ ref, code }, ["id"]))[0].id,
    raw: (sql, trx = db) => trx.raw(sql),
    begin: () => db.transaction(),
    transaction: (work, isolationLevel) => db.transaction(work, { isolationLevel }),
    nested: (trx, work) => trx.transaction(work).catch(() => {}),
    idiom: (ref) => db.batchInsert("payments", [{ ref }]),
  };
}

export async function sequelize(url) {
  const { Sequelize, DataTypes } = await import("sequelize");
  const db = new Sequelize(url, { logging: false });
  const Payment = db.define("payment", { ref: DataTypes.TEXT, code: DataTypes.TEXT }, { timestamps: false });
  return {
    db,
    insert: async (ref, transaction, code) => (await Payment.create({ ref, code }, { transaction })).id,
    raw: (sql, transaction) => db.query(sql, { transaction }),
    begin: () => db.transaction(),
    transaction: (work, level) => db.transaction({ isolationLevel: level?.toUpperCase() }, work),
    nested: (transaction, work) => db.transaction({ transaction }, work).catch(() => {}),
    idiom: (ref) => Payment.findOrCreate({ where: { ref } }),
  };
}
