// Finds out which 5xx are still stored. The report's count also has the released and the expired ones.
// @ts-check

import { MAX_PAGE, Refused, get } from "./api.js";

/** @typedef {{ id: string, fencing_token: number }} Key */

/** Only a scan of the ledger finds them, and nobody has asked for it. So it must be short. */
const MAX_PAGES = 5;

/**
 * `null` unless the last scan has read the whole ledger.
 * @type {Key[] | null}
 */
let stored = null;
/** Once a scan was too short, the page makes no other. */
let isTooLarge = false;
/** The attempts that somebody has released on this page. A scan can be older than that. */
const released = new Set();

/** @param {Key} key */
const attemptOf = ({ id, fencing_token: token }) => `${id} ${token}`;

/** How many 5xx are stored now. `null` if that is not known. */
export const stillStored = () => stored?.filter((key) => !released.has(attemptOf(key))).length ?? null;

/** @param {string} id a key that somebody has just decided about */
export function decided(id) {
  for (const key of stored ?? []) if (key.id === id) released.add(attemptOf(key));
}

/** @param {boolean} wereStored whether the gateways have lately stored a 5xx */
export async function refresh(wereStored) {
  try {
    stored = wereStored && !isTooLarge ? await scan() : null;
  } catch (error) {
    if (!(error instanceof Refused)) throw error;
    stored = null;
  }
}

async function scan() {
  /** @type {Map<string, Key>} */
  const found = new Map();
  const query = new URLSearchParams({ status: "5xx", limit: String(MAX_PAGE) });
  for (let pages = 0; pages < MAX_PAGES; pages += 1) {
    const { keys, unreadable, next } = await get(`keys?${query}`);
    if (unreadable.length) return null;
    for (const key of keys) found.set(key.id, key);
    if (!next) return [...found.values()];
    query.set("after", next);
  }
  isTooLarge = true;
  return null;
}
