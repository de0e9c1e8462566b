// Lists the keys that hold requests back, and shows the tables of those requests.
// @ts-check

import { element, find, list, table, update, withCode, write } from "./dom.js";
import { referencesInLine } from "./references.js";
import { age } from "./time.js";
import { nameOf, requestOf, several } from "./words.js";

/**
 * @typedef {import("./words.js").Notice} Notice
 * @typedef {import("./rows.js").Key} Key
 * @typedef {{ id: string, at: string, cause: string, key: Key | null, own_decline?: boolean, advice: string }} Blocked
 * @typedef {{ cause: string, then?: string, count: number, blocks: string }} Row
 *
 * @typedef {object} Report
 * @property {number} days
 * @property {string | null} last_blocked_at
 * @property {Blocked[]} blocked_keys
 * @property {Record<string, { stored: number, released: number }>} responses
 * @property {Record<string, Row[]>} held_back
 * @property {Record<string, Row[]>} would_hold_back
 * @property {{ headlines: Notice[], counts: Notice[], tables: Notice[] }} notices
 */

/** @type {Blocked[]} */
let keys = [];
/** Blocked requests whose keys somebody has released on this page. A report can be older than that. */
const gone = new Set();
/** @type {(id: string) => void} */
let open = () => {};

/** @param {Blocked} blocked */
const nameOfRequest = ({ id, at }) => `${id} ${at}`;

/** @param {typeof open} show opens a key */
export function start(show) {
  open = show;
}

/** @param {string} id a key that somebody has just decided about */
export function decided(id) {
  for (const blocked of keys) if (blocked.id === id) gone.add(nameOfRequest(blocked));
  showKeys(keys);
}

/** @param {Report} report */
export function show(report) {
  showKeys(report.blocked_keys.filter((it) => !it.own_decline));
  write(find("blocked-note"), report.notices.tables.find(({ topic }) => topic === "blocked-keys")?.text ?? "");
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
    version: (/** @type {Blocked} */ it) => `${it.at} ${it.cause} ${it.advice} ${it.key?.verdict.retry.text}`,
    create: row,
  });
}

/** @param {Blocked} blocked */
function row({ id, at, cause, key, advice }) {
  const name = element(
    "button.link",
    { type: "button", "data-action": "show", click: () => open(id) },
    element("code", {}, key ? nameOf(key) : id.slice(0, 12)),
  );
  const isReused = cause === "key-reused";
  const stored = key?.response?.status ?? (isReused ? undefined : cause);
  const about = isReused ? "A different request got key-reused" : withCode(key?.verdict.retry.text ?? "");
  return element(
    "li",
    {},
    element("div", {}, age(at)),
    element("div", {}, key && referencesInLine(key), name, key && element("small", {}, requestOf(key))),
    element("div", {}, stored ? `Stored ${stored}` : "No stored response", element("small", {}, about)),
    element("div.note", {}, advice),
  );
}

/**
 * @param {string} route
 * @param {Report} report
 */
function ofRoute(route, { responses, held_back: held, would_hold_back: watched, notices }) {
  const own = (/** @type {object} */ byRoute) => Object.hasOwn(byRoute, route);
  const notes = notices.tables.filter((note) => note.topic === "watched-rows" || note.route === route);
  return element(
    "li",
    { "data-id": route },
    element("h3", {}, `Route ${route}`),
    own(responses) && element("p.note", {}, aboutResponses(responses[route])),
    own(held) && isWorthATable(held[route]) && table(["Held back by", "Blocked", "Requests#"], held[route].map(cells)),
    own(watched) && [
      table(["In shadow mode, the API responded", "Would block", "Requests#"], watched[route].map(cells)),
      notes.map(({ text }) => element("p.note", {}, withCode(text))),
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

/** @param {Row} row */
const cells = ({ cause, then, blocks, count }) => [
  element("code", {}, then ? `${cause}, then ${then}` : cause),
  ["yes", "maybe"].includes(blocks) ? element("b", {}, blocks) : blocks,
  number(count),
];

/** @param {number} count */
const number = (count) => count.toLocaleString("en");
