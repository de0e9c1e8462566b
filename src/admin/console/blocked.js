// Lists the keys that block requests, and shows the tables of held-back requests.
// @ts-check

import { element, find, list, table, update } from "./dom.js";
import * as failures from "./failures.js";
import { referencesInLine } from "./references.js";
import { age } from "./time.js";
import { nameOf, requestOf, retriesGet, several } from "./words.js";

/**
 * @typedef {object} Key
 * @property {string} id
 * @property {string} route
 * @property {string} state
 * @property {object} request
 * @property {Record<string, string>} references
 * @property {import("./words.js").Stored | null} response
 *
 * @typedef {{ id: string, order: boolean, at: string, cause: string, key: Key | null, own_decline?: boolean }} Blocked
 *
 * @typedef {object} Row
 * @property {string} cause
 * @property {string} [then]
 * @property {number} count
 * @property {boolean | null} blocked
 * @property {boolean} [own_decline]
 * @property {boolean} [refused] whether the verdict of shadow mode counts these retries
 *
 * @typedef {object} Report
 * @property {number} days
 * @property {boolean} blocked_keys_complete
 * @property {string | null} last_blocked_at
 * @property {boolean} orders_were_reused
 * @property {Record<string, number>} stored_5xx
 * @property {Blocked[]} blocked_keys
 * @property {Record<string, { stored: number, released: number }>} responses
 * @property {Record<string, Row[]>} held_back
 * @property {Record<string, Row[]>} would_hold_back
 * @property {string[]} watched_routes
 */

/** @type {Blocked[]} */
let keys = [];
/** Blocked requests whose keys somebody has released on this page. A report can be older than that. */
const gone = new Set();
/** @type {{ open: (id: string) => void, changed: () => void }} */
let actions = { open() {}, changed() {} };

/** @param {Blocked} blocked */
const nameOfRequest = ({ id, at }) => `${id} ${at}`;

/** @param {typeof actions} given `open` shows a key, and `changed` is called when the list changes */
export function start(given) {
  actions = given;
}

/** How many of the listed keys are orders, and how many are not. */
export function listed() {
  const orders = keys.filter(({ order }) => order).length;
  return { orders, others: keys.length - orders };
}

/** @param {string} id a key that somebody has just decided about */
export function decided(id) {
  failures.decided(id);
  for (const blocked of keys) if (blocked.id === id) gone.add(nameOfRequest(blocked));
  showKeys(keys);
}

/** @param {Report} report */
export function show(report) {
  showKeys(report.blocked_keys.filter((it) => !it.own_decline));
  const watched = Object.entries(report.would_hold_back).filter(([, rows]) => isWorthATable(rows));
  const shown = { ...report, would_hold_back: Object.fromEntries(watched) };
  const names = [shown.responses, shown.held_back, shown.would_hold_back].flatMap(Object.keys);
  update(
    find("held-back"),
    [...new Set(names)].sort().map((route) => ofRoute(route, shown)),
  );
}

/**
 * A 201 has paid, but a stored redirect or a 200 can keep a buyer from paying.
 * @param {Row[]} rows
 */
const isWorthATable = (rows) => rows.some(({ cause }) => cause !== "201");

/** @param {Blocked[]} all */
function showKeys(all) {
  keys = all.filter((blocked) => !gone.has(nameOfRequest(blocked)));
  find("blocked")?.toggleAttribute("hidden", keys.length === 0);
  list(find("blocked-keys"), keys, {
    id: (/** @type {Blocked} */ it) => it.id,
    version: (/** @type {Blocked} */ it) => `${it.at} ${it.cause} ${it.key?.state}`,
    create: row,
  });
  actions.changed();
}

/** @param {Blocked} blocked */
function row({ id, at, cause, key }) {
  const name = element(
    "button.link",
    { type: "button", "data-action": "show", click: () => actions.open(id) },
    element("code", {}, key ? nameOf(key) : id.slice(0, 12)),
  );
  const status = key?.response?.status;
  const isReused = cause === "key-reused";
  const stored = status ?? (isReused ? undefined : Number(cause));
  return element(
    "li",
    {},
    element("div", {}, age(at)),
    element("div", {}, key && referencesInLine(key), name, key && element("small", {}, requestOf(key))),
    element(
      "div",
      {},
      stored ? `Stored ${stored}` : "No stored response",
      element("small", {}, isReused ? "A different request got key-reused" : aboutRetries(key)),
    ),
    element("div.note", {}, advice(stored)),
  );
}

/** @param {Key | null} key `null` if it could not be read */
function aboutRetries(key) {
  if (!key?.response) return "A retry did not run";
  return key.response.replayable ? "A retry got it, too" : `Retries get ${retriesGet(key.response)}`;
}

/** @param {number} [status] */
function advice(status) {
  if (!status) return "Open the key to see its state.";
  return status < 400 ? "It is probably paid." : "Look it up at the provider before you release it.";
}

/**
 * @param {string} route
 * @param {Report} report
 */
function ofRoute(route, { responses, held_back: held, would_hold_back: watched, watched_routes: stillWatched }) {
  const own = (/** @type {object} */ byRoute) => Object.hasOwn(byRoute, route);
  const asCounted = (/** @type {Row} */ row) => (stillWatched.includes(route) ? byVerdict(row) : row);
  return element(
    "li",
    { "data-id": route },
    element("h3", {}, `Route ${route}`),
    own(responses) && element("p.note", {}, aboutResponses(responses[route])),
    own(held) && isWorthATable(held[route]) && table(["Held back by", "Blocked", "Requests#"], held[route].map(cells)),
    own(watched) && [
      table(["In shadow mode, the API responded", "Would block", "Requests#"], watched[route].map(asCounted).map(cells)),
      element(
        "p.note",
        {},
        "A failure and then a success can be a buyer whom protection would block, or a double charge. " +
          "A 200 or a redirect can be a failure, too. Only the shop’s code can tell.",
      ),
      watched[route].some(isCured403) &&
        element(
          "p.note",
          {},
          "A success followed a 403 with the same key. If a wrong or expired credential gets 403, return 401. Or write ",
          element("code", {}, '"403": release'),
          " in the route’s responses, but only if no 403 can follow a charge.",
        ),
    ],
  );
}

/**
 * The gateways count a response when it comes, and count no decisions. So this must not read like a
 * count of the keys that somebody has released.
 * @param {{ stored: number, released: number }} counts
 */
function aboutResponses({ stored, released }) {
  const freeing = released > 0 ? `, and ${number(released)} that let a retry run` : "";
  return `The API sent ${several(stored, "response")} to store${freeing}. Releases by hand aren’t counted here.`;
}

/**
 * Lets a row of shadow mode block exactly if the verdict counts it. A reused key counts as a mismatch.
 * @param {Row} row
 * @returns {Row}
 */
const byVerdict = (row) => ({ ...row, blocked: row.refused === true || row.cause.startsWith("key-reused") });

/** @param {Row} row */
const isCured403 = ({ cause, then }) => ["403", "key-reused after 403"].includes(cause) && /^[23]/.test(then ?? "");

/** @param {Row} row */
const cells = (row) => [
  element("code", {}, row.then ? `${row.cause}, then ${row.then}` : row.cause),
  blocks(row),
  number(row.count),
];

/**
 * Whether the first response of a row keeps a buyer from paying.
 * @param {Row} row
 */
function blocks({ cause, then, blocked, own_decline: isOwnDecline }) {
  if (blocked === null) return "?";
  if (blocked) return isOwnDecline ? "no" : element("b", {}, "yes");
  // A form with an error gets a 200, and the corrected one a redirect.
  return then && then !== cause && cause !== "201" ? element("b", {}, "maybe") : "no";
}

/** @param {number} count */
const number = (count) => count.toLocaleString("en");
