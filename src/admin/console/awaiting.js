// Lists the unknown keys that need no person, because their next retry is safe to send.
// @ts-check

import { element, find, firstAndInUse, list, withCode, write } from "./dom.js";
import { referencesInLine } from "./references.js";
import { age } from "./time.js";
import { cause, nameOf, requestOf, several } from "./words.js";

/**
 * @typedef {object} Key
 * @property {string} id
 * @property {string} route
 * @property {string} since
 * @property {string} cause
 * @property {number} attempt
 * @property {number} fencing_token
 * @property {object} request
 * @property {import("./words.js").Verdict} verdict
 * @property {Record<string, string>} references
 */

/** The list of all keys has the others. */
const MAX_SHOWN = 10;

/**
 * @param {Key[]} keys newest first
 * @param {number} count how many there are, including those that were not read
 * @param {(id: string) => void} open shows a key
 */
export function showAwaiting(keys, count, open) {
  find("awaiting")?.toggleAttribute("hidden", count === 0);
  write(find("awaiting-title"), `${several(count, "key awaits", "keys await")} a retry`);
  const shown = firstAndInUse(find("awaiting-keys"), keys, MAX_SHOWN);
  const rest = count - shown.length;
  write(find("awaiting-rest"), rest > 0 ? `${rest.toLocaleString("en")} more not shown.` : "");
  list(find("awaiting-keys"), shown, {
    id: (/** @type {Key} */ key) => key.id,
    version: (/** @type {Key} */ key) => `${key.fencing_token} ${key.verdict.retry.text}`,
    create: (/** @type {Key} */ key) => row(key, open),
  });
}

/**
 * @param {Key} key
 * @param {(id: string) => void} open
 */
function row(key, open) {
  const name = element(
    "button.link",
    { type: "button", "data-action": "show", click: () => open(key.id) },
    element("code", {}, nameOf(key)),
  );
  return element(
    "li",
    {},
    element("div", {}, age(key.since)),
    element("div", {}, referencesInLine(key), name, element("small", {}, requestOf(key))),
    element("div", {}, cause(key.cause), element("small", {}, `attempt ${key.attempt}`)),
    element("div.note", {}, withCode(key.verdict.retry.text)),
  );
}
