// @ts-check
// Reads the arguments of a query, and finds out what its SQL does to a transaction.

/** The isolation levels, weakest first. */
const LEVELS = ["read committed", "repeatable read", "serializable"];

/** @typedef {"begin" | "mode" | "commit" | "rollback" | "savepoint" | "unsupported" | "read" | "write"} Kind */

/** @type {[Kind, RegExp][]} The first match counts. Everything else is a write. */
const KINDS = [
  ["begin", /^(begin|start transaction)\b/],
  ["commit", /^(commit|end)( work| transaction)?( and no chain)?$/],
  ["rollback", /^(rollback|abort)( work| transaction)?( and no chain)?$/],
  ["savepoint", /^(savepoint|release|rollback( work| transaction)? to)\b/],
  [
    "unsupported",
    /^(commit|end|rollback|abort|prepare transaction|set transaction snapshot|set session characteristics)\b/,
  ],
  ["mode", /^set transaction\b/],
  ["write", / (into|delete from|(?<!for |for no key )update) /],
  ["read", /^(select|with|values|table|show|set|reset|explain|declare|fetch|close|listen|unlisten)\b|^$/],
];
const LOCK = / (for (update|no key update|share|key share)|pg_(try_)?advisory_xact_lock(_shared)?)\b/;
const SESSION_LOCK = / pg_(try_)?advisory_lock(_shared)?\b/;

/**
 * Returns the words of each statement in lower case, without comments and quoted text.
 * @param {string} sql
 */
function statementsOf(sql) {
  const token =
    /--[^\r\n]*|\/\*|e'(?:[^'\\]+|\\.|'')*'?|'[^']*'|"[^"]*"|(\$(?!\d)[\w\x80-\uffff]*\$).*?\1|([\w\x80-\uffff][\w$\x80-\uffff]*)|;/gis;
  const statements = [/** @type {string[]} */ ([])];
  for (let match; (match = token.exec(sql));) {
    if (match[2]) statements[statements.length - 1].push(match[2].toLowerCase());
    else if (match[0] === ";") statements.push([]);
    else if (match[0] === "/*") {
      // Comments nest.
      const edge = /\/\*|\*\/|$/g;
      edge.lastIndex = token.lastIndex;
      for (let depth = 1; depth > 0;) depth += edge.exec(sql)?.[0] === "/*" ? 1 : -1;
      token.lastIndex = edge.lastIndex;
    }
  }
  return statements.map((words) => words.join(" ")).filter(Boolean);
}

/** @type {(config: any) => { kind: Kind, words: string, locks?: boolean, locksSession?: boolean }} */
const classify = (config) => {
  const sql = typeof config === "string" ? config : (config?.text ?? config?.cursor?.text);
  if (typeof sql !== "string") return { kind: "write", words: "" };
  const statements = statementsOf(sql);
  const kinds = statements.map((words) => KINDS.find(([, pattern]) => pattern.test(words))?.[0] ?? "write");
  const all = statements.join(";");
  const locking = { locks: LOCK.test(all), locksSession: SESSION_LOCK.test(all) };
  if (kinds.length === 1) return { kind: kinds[0], words: statements[0], ...locking };
  if (kinds.some((kind) => kind !== "read" && kind !== "write")) return { kind: "unsupported", words: "" };
  return { kind: kinds.includes("write") ? "write" : "read", words: "", ...locking };
};

/**
 * Runs a call of `query` in any of its forms. A callback keeps the async context of the call.
 * @type {(args: any[], run: (config: any, values?: any[]) => Promise<unknown>) => Promise<unknown> | undefined}
 */
const callQuery = ([config, values, last], run) => {
  const callback = [last, values, config?.callback].find((it) => typeof it === "function");
  const plain = config?.callback ? Object.create(config, { callback: { value: undefined } }) : config;
  const result = run(plain, typeof values === "function" ? undefined : values);
  if (!callback) return result;
  result.then((rows) => callback(null, rows), callback);
  return undefined;
};

module.exports = { LEVELS, callQuery, classify };
