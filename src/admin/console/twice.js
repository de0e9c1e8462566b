// The warnings of a search about orders that may be paid more than once.
// @ts-check

import { several } from "./words.js";

/**
 * @typedef {import("./rows.js").Key} Key
 * @typedef {{ reference: string | null, value: string }} Order
 */

/**
 * The payments that may belong to one order of one caller.
 * @typedef {object} Group
 * @property {string | null} reference
 * @property {string} value
 * @property {string | null} [caller]
 * @property {number} [without_caller]
 * @property {string[]} ids
 * @property {number} paid
 * @property {number} redirected
 * @property {number} may_have_run
 * @property {Record<string, number>} successes by route
 */

const WITHOUT_CALLER = "These keys have no reference “caller”, so they can also belong to different callers.";

/**
 * Only the gateway knows which matches belong together. Its groups come with the end of a search, and
 * their counts are out of date once a match has changed.
 * @param {Key[]} keys
 * @param {Group[] | undefined} groups
 * @param {boolean} hasChanged
 */
export function twice(keys, groups, hasChanged) {
  if (groups && !hasChanged) {
    const warned = groups.filter((group) => !isCalm(group) && aboutGroup(group));
    const doubt = warned.some(({ caller }) => !caller) ? [WITHOUT_CALLER] : [];
    return [...warned.map(aboutGroup), ...doubt].join(" ");
  }
  const paying = keys.filter((key) => key.matched?.counts !== false && mayHavePaid(key));
  const inGroup = (/** @type {Group} */ { ids }) => paying.filter(({ id }) => ids.includes(id)).length;
  const count = groups ? Math.max(0, ...groups.map(inGroup)) : paying.length;
  return count > 1 ? `${count} of these may have paid. Compare their references to see whether they are one order.` : "";
}

/** @param {Order[]} orders those that several callers have */
export function aboutCallers(orders) {
  if (orders.length === 0) return "";
  return (
    `Several callers have ${orders.map(nameOfOrder).join(" and ")}, and the payments of each count separately. ` +
    "Compare “caller” in the rows. A changed credential or a second browser also looks like another caller."
  );
}

/**
 * Only a person knows whether the second route refunds, or is another version of the first.
 * @param {Group[]} groups
 */
export function aboutRoutes(groups) {
  const about = (/** @type {Group} */ group) =>
    `With ${nameOfGroup(group)}, each of these routes has one success: ${Object.keys(group.successes).join(", ")}. ` +
    "If more than one of them takes money, the order is paid more than once. Check at the API before a refund.";
  return groups.filter(isCalm).map(about).join(" ");
}

/**
 * Keeps a client's text from turning the rest of a sentence around.
 * @param {string} text
 */
const plain = (text) => text.replace(/[\p{Cc}\p{Bidi_Control}]/gu, "\ufffd");

/** @param {Order} order */
const nameOfOrder = ({ reference, value }) => `${reference ?? "the key"} ${plain(value)}`;

/** @param {Group} group */
function nameOfGroup(group) {
  if (!group.caller) return nameOfOrder(group);
  const orUnknown = group.without_caller ? " or an unknown one" : "";
  return `${nameOfOrder(group)} of the caller ${plain(group.caller)}${orUnknown}`;
}

/**
 * Whether each of several routes has one success, as a charge and its refund do, and nothing else may have paid.
 * @param {Group} group
 */
function isCalm({ successes, redirected, may_have_run: open }) {
  const counts = Object.values(successes);
  return counts.length > 1 && counts.every((count) => count === 1) && redirected + open === 0;
}

/** @param {Group} group */
function aboutGroup(group) {
  const { paid, redirected, may_have_run: open, successes } = group;
  const name = nameOfGroup(group);
  const counts = Object.entries(successes).map(([route, count]) => `${count} on ${route}`);
  const routes = counts.length > 1 ? ` (${counts.join(", ")})` : "";
  const got = redirected
    ? `${paid > redirected ? "a success or " : ""}a redirect, which can also follow a refusal`
    : "no error from the API";
  const start = `${several(paid, "payment")} with ${name} got ${got}${routes}`;
  const times = paid === 2 ? "twice" : `${routes && "up to "}${paid} times`;
  if (paid > 1) return `${start}. If this is one order, it may be paid ${times}. Check at the API before a refund.`;
  const which = paid ? `${start}, and ${open} more` : `${open} payments with ${name}`;
  return paid + open > 1 && `${which} got a 5xx or no result. The order may be paid twice.`;
}

/** @param {Key} key */
const mayHavePaid = ({ state, response }) =>
  state === "unknown" || state === "in_progress" || /^(2..|30[23]|5..)$/.test(String(response?.status));
