// A table of payments, for the newest ones and for the matches of a search.
// @ts-check

import { element, list } from "./dom.js";
import { referencesInLine } from "./references.js";
import { age, moment } from "./time.js";
import { awaitsRetry, badgeOf, cause, nameOf, requestOf, retriesGet } from "./words.js";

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
 * @property {{ key: string | null, path: string | null, keyless?: boolean }} request
 * @property {Record<string, string>} references
 * @property {(import("./words.js").Stored & { erased: boolean }) | null} response
 */

const TITLES = ["Time (UTC)", "References", "Key", "Route", "The client gets"];

/** By the first digit of a status. Some APIs decline a payment with a 200, so that isn't a success. */
const CLASSES = ["", "", "no error", "redirect", "refused by the API", "failure, but it may have run"];

/**
 * When the payment began. A completed key only knows when it ended.
 * @param {Key} key
 */
export const timeOf = (key) => key.begun_at ?? key.since;

/**
 * The table around the rows in `body`.
 * @param {HTMLElement} body
 * @param {string} label
 * @returns {HTMLElement}
 */
export function tableOf(body, label) {
  const titles = TITLES.map((title) => element("th", { scope: "col" }, title));
  const head = element("thead", {}, element("tr", {}, titles));
  return element("table.payments", { "aria-label": label }, head, body);
}

/**
 * @param {HTMLElement} body
 * @param {Key[]} keys
 * @param {(id: string) => void} open
 */
export function showRows(body, keys, open) {
  list(body, keys, {
    id: (/** @type {Key} */ key) => key.id,
    version: (/** @type {Key} */ key) =>
      [key.state, key.since, key.waiters, key.awaits_retry_until, key.response?.erased].join(),
    create: (/** @type {Key} */ key) => row(key, open),
  });
}

/**
 * @param {Key} key
 * @param {(id: string) => void} open
 */
function row(key, open) {
  const time = timeOf(key);
  const name = element(
    "button.link",
    { type: "button", "data-action": "show", click: () => open(key.id) },
    element("code", {}, nameOf(key)),
  );
  return element(
    "tr",
    {},
    element("td.when", {}, element("time", { datetime: time }, moment(time).replace(" UTC", ""))),
    element("td.about", {}, referencesInLine(key)),
    element("td.name", {}, name, key.request.keyless && element("small", {}, "without a key")),
    element("td.route", { title: requestOf(key) }, key.route),
    element("td.result", {}, result(key)),
  );
}

/** @param {Key} key */
function result(key) {
  const { state, since, waiters, response } = key;
  const [look, name] = badgeOf(key);
  const cell = (/** @type {unknown} */ badge, /** @type {unknown[]} */ ...note) => [
    element("span.badge", look, badge),
    element("span.note", {}, " ", note),
  ];
  if (state === "unknown") return cell(awaitsRetry(key) ? name : "outcome-unknown", cause(key.cause));
  if (state === "absent") return cell("a new run", "released, or expired");
  if (!response) return cell(name, "for ", age(since), waiters > 0 && `, ${waiters} waiting`);
  const { status, erased, replayable } = response;
  if (erased || !replayable) return cell(retriesGet(response), `its ${status} was ${erased ? "erased" : "not kept"}`);
  if (status === 201) return cell(status);
  return cell(status, CLASSES[Math.floor(status / 100)]);
}
