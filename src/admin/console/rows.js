// A table of payments, for the newest ones and for the matches of a search.
// @ts-check

import { element, list, withCode } from "./dom.js";
import { referencesInLine } from "./references.js";
import { age, moment } from "./time.js";
import { returned } from "./watched.js";
import { awaitsRetry, badgeOf, cause, nameOf, requestOf } from "./words.js";

/**
 * @typedef {object} Key
 * @property {string} id
 * @property {string} state
 * @property {string} route
 * @property {string} since
 * @property {string | null} begun_at
 * @property {string | null} cause
 * @property {string | null} awaits_retry_until
 * @property {number} waiters
 * @property {string | null} [decided_by]
 * @property {{ key: boolean, references: string[], counts: boolean }} [matched] only in a search
 * @property {string} [gone_at] when the page noticed that a key of a search is no longer stored
 * @property {import("./watched.js").Watched} [watched]
 * @property {{ key: string | null, path: string | null, keyless?: boolean }} request
 * @property {Record<string, string>} references
 * @property {{ status: number, replayable: boolean, erased: boolean } | null} response
 * @property {import("./words.js").Verdict} verdict
 */

const TITLES = ["Time (UTC)", "References", "Key", "Route", "Present state"];

/** The `data-state` of a badge, by the first digit of a status. */
const LOOKS = ["", "", "succeeded", "completed", "declined", "failed"];

/**
 * When the payment began. A completed key only knows when it ended.
 * @param {Key} key
 */
export const timeOf = (key) => key.begun_at ?? key.since;

/**
 * What happened at that time. An operator or the probe can store a response long after the payment.
 * @param {Key} key
 */
function meaningOfTime({ begun_at: begun, decided_by: operator, watched }) {
  if (begun) return "request began";
  if (watched) return "request ended";
  return operator ? `resolved by ${operator}` : "response stored";
}

/**
 * Names the values that equal the text of a search.
 * @param {Key} key
 */
function matchedIn({ matched }) {
  const names = matched && [...(matched.key ? ["the key"] : []), ...matched.references];
  return names && element("small.matched", {}, `matched: ${names.join(", ")}`);
}

/**
 * The table around the rows in `body`.
 * @param {HTMLElement} body
 * @param {string} label
 * @param {HTMLElement} [caption]
 * @returns {HTMLElement}
 */
export function tableOf(body, label, caption) {
  const titles = TITLES.map((title) => element("th", { scope: "col" }, title));
  const head = element("thead", {}, element("tr", {}, titles));
  return element("table.payments", { "aria-label": label }, caption, head, body);
}

/**
 * @param {HTMLElement} body
 * @param {Key[]} keys
 * @param {(id: string) => void} open
 * @param {boolean} [hasPaths] whether each row shows its request
 */
export function showRows(body, keys, open, hasPaths = false) {
  list(body, keys, {
    id: (/** @type {Key} */ key) => key.id,
    version: (/** @type {Key} */ { state, since, waiters, awaits_retry_until: until, verdict, matched }) =>
      JSON.stringify([state, since, waiters, until, verdict.paid, verdict.retry, matched, hasPaths]),
    create: (/** @type {Key} */ key) => row(key, open, hasPaths),
  });
}

/**
 * @param {Key} key
 * @param {(id: string) => void} open
 * @param {boolean} hasPath
 */
function row(key, open, hasPath) {
  const time = timeOf(key);
  const when = element("time", { datetime: time }, moment(time).replace(" UTC", ""));
  const name = element(
    "button.link",
    { type: "button", "data-action": "show", click: () => open(key.id) },
    element("code", {}, nameOf(key)),
  );
  return element(
    "tr",
    {},
    element("td.when", {}, when, " ", element("small", {}, meaningOfTime(key))),
    element("td.about", {}, referencesInLine(key), matchedIn(key)),
    element("td.name", {}, name, key.request.keyless && element("small", {}, "without a key")),
    element("td.route", { title: requestOf(key) }, key.route, hasPath && key.request.path && element("small.path", {}, requestOf(key))),
    element("td.result", {}, result(key)),
  );
}

/**
 * A refusal must not look harmless if the gateway says that its key may have paid.
 * @param {number} status
 * @param {Key["verdict"]} verdict
 */
const lookOf = (status, { paid }) => (paid.code === "maybe" ? "failed" : LOOKS[Math.floor(status / 100)]);

/** @param {Key} key */
function result(key) {
  const { state, since, waiters, response, verdict } = key;
  const [ownLook, name] = badgeOf(key);
  const look = response && !key.watched ? { "data-state": lookOf(response.status, verdict) } : ownLook;
  const cell = (/** @type {unknown} */ badge, /** @type {unknown[]} */ ...note) => [
    element("span.badge", look, badge),
    element("span.note", {}, " ", note),
  ];
  if (state === "unknown") return cell(awaitsRetry(key) || verdict.paid.code === "no" ? name : "may have run", cause(key.cause));
  if (key.gone_at) return cell("not stored", `since ${moment(key.gone_at)} at the latest. It was released or has expired. `, withCode(verdict.after_release.text));
  if (key.watched) return cell("a new run", `in shadow mode, ${returned(key.watched)}`);
  if (!response) return cell(name, "for ", age(since), waiters > 0 && `, ${waiters} waiting`);
  return cell(response.status, verdict.paid.text, verdict.retry.code !== "replayed" && [". ", ...withCode(verdict.retry.text)]);
}
