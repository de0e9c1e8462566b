// The public types. The compiler checks index.js against them.
import type { Request, RequestHandler, Response } from "express";

export interface Options {
  /** Returns the caller that the route's `scope` names, or nothing for a guest. */
  caller?: (req: Request, res: Response) => string | number | bigint | null | undefined;
  /** The table of receipts, as in SQL. It can have a schema. The default is `receipts`. */
  table?: string;
  /** Undoes all writes of a handler that responds with a 4xx. The default is false. */
  rollback4xx?: boolean;
  /** The isolation level of the whole request. The default is the connection's. */
  isolation?: "read committed" | "repeatable read" | "serializable";
  /** The time that a handler may take. The default is 60,000. */
  timeoutMs?: number;
  /** The limit for the body of a request, and of a response. The default is 10 MiB. */
  maxBodyBytes?: number;
  /** Gets the cause of each 500 of the middleware. The default prints it to standard error. */
  onError?: (error: Error) => void;
}

/** Returns the middleware. `db` is a Pool of `pg`, or an instance of Knex or Sequelize. */
export function receipts(db: object, options?: Options): RequestHandler;

/** Returns a UUID that is equal for all attempts of this request. Throws outside a receipt. */
export function stableId(label: string): string;

/** Runs work that belongs to no receipt. Its writes commit at once, and a retry can repeat them. */
export function withoutReceipt<T>(work: () => T): Promise<Awaited<T>>;
