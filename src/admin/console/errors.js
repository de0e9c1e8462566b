// Counts the orders that have a stored error. That reads the whole ledger, so it needs a click.
// @ts-check

import { MAX_PAGE, Refused, get } from "./api.js";
import { reasonOf } from "./gateway.js";
import { minute, now } from "./time.js";
import { several } from "./words.js";

/**
 * @typedef {import("./blocked.js").Report} Report
 * @typedef {{ orders: number, isWhole: boolean, at: number, lastBlock?: string | null }} Count
 */

/** A count stops at either limit, and is then only a minimum. */
const MAX_ORDERS = 10_000;
const MAX_PAGES = 10_000;

/** The browser keeps an empty count under this name, so that a reload doesn't bring the warning back. */
const STORED = "oncegate-no-stored-errors";

/** @type {Count | null} */
let last = stored();
let trouble = "";
let isCounting = false;
/** @type {{ readReport: () => Promise<Report>, changed: () => void }} */
let actions;

/** @param {typeof actions} given `changed` is called when a count begins or ends */
export function start(given) {
  actions = given;
}

/** If the last count has found nothing: the report's `last_blocked_at` at its start, or an empty text. */
export const emptyAfter = () => (last && isEmpty(last) ? (last.lastBlock ?? "") : null);

export const wereFound = () => Boolean(last?.orders);

/** Whether the last count still runs, has failed, or has ended with anything but an empty result. */
export const isOpen = () => isCounting || Boolean(trouble) || (last !== null && !isEmpty(last));

/**
 * The state of the count as a sentence. Empty if there is no count that still matters.
 * @param {Report} report
 */
export function result(report) {
  if (isCounting) return "Counting the stored errors…";
  if (trouble) return `The stored errors can’t be counted${trouble}.`;
  if (!last || (isEmpty(last) && last.lastBlock !== report.last_blocked_at)) return "";
  const at = `At ${minute(last.at)}`;
  if (isEmpty(last)) return `${at}, no order had a stored 4xx or 5xx.`;
  const found = `${several(last.orders, "order")} had a stored 4xx or 5xx`;
  return last.isWhole ? `${at}, ${found}.` : `${at}, ${found} among the keys that were read. Not all were.`;
}

export async function count() {
  if (isCounting) return;
  [isCounting, trouble, last] = [true, "", null];
  actions.changed();
  try {
    // The report comes first, so that a block during the count brings the warning back.
    const { last_blocked_at: lastBlock } = await actions.readReport();
    const at = now();
    last = { ...(await scan()), at, lastBlock };
  } catch (error) {
    if (!(error instanceof Refused)) throw error;
    trouble = reasonOf(error);
  } finally {
    isCounting = false;
    store(last);
    // The gateway takes an empty count into its verdict.
    await actions.readReport().finally(actions.changed).catch(() => {});
  }
}

async function scan() {
  const ids = new Set();
  let [pages, isWhole] = [0, true];
  for (const status of ["4xx", "5xx"]) {
    const query = new URLSearchParams({ status, limit: String(MAX_PAGE) });
    for (;;) {
      if (ids.size >= MAX_ORDERS || pages++ >= MAX_PAGES) return { orders: ids.size, isWhole: false };
      const { keys, unreadable, next } = await get(`keys?${query}`);
      for (const { id, response } of keys) if (response?.order) ids.add(id);
      isWhole &&= unreadable.length === 0;
      if (!next) break;
      query.set("after", next);
    }
  }
  return { orders: ids.size, isWhole };
}

/** @param {Count} count */
const isEmpty = ({ orders, isWhole }) => isWhole && orders === 0;

/** @returns {Count | null} */
function stored() {
  try {
    return JSON.parse(localStorage.getItem(STORED) ?? "null");
  } catch {
    return null;
  }
}

/** @param {Count | null} count */
function store(count) {
  try {
    if (count?.lastBlock && isEmpty(count)) localStorage.setItem(STORED, JSON.stringify(count));
    else localStorage.removeItem(STORED);
  } catch {
    // A browser can forbid storage. The count then lasts until a reload.
  }
}
