// Shows the references of a key. Clients choose their values, so they are always text.
// @ts-check

import { copied, element } from "./dom.js";

/** @typedef {{ references: Record<string, string> }} Key */

/**
 * The order comes first, and then the amount and the caller.
 * @param {string} name
 */
const rank = (name) => [/^order$/, /amount|total|price/i, /currency/i, /^caller$/, /^/].findIndex((it) => it.test(name));

/**
 * The references in one line, for a row of a list.
 * @param {Key} key
 */
export function referencesInLine({ references }) {
  const sorted = Object.entries(references).sort(([a], [b]) => rank(a) - rank(b));
  const items = sorted.map(([name, value]) => [
    element("span", {}, `${name} `, element("bdi", {}, value)),
    " ",
  ]);
  return items.length > 0 && element("small.references", {}, items);
}

/**
 * One line for each reference, with a button that copies its value.
 * @param {Key} key
 */
export function referencesToCopy({ references }) {
  const items = Object.entries(references).map(([name, value]) =>
    element("li", {}, element("span.note", {}, `${name} `), copied(value)),
  );
  return items.length > 0 && element("ul.references", {}, items);
}
