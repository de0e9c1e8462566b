// Reads the report of all gateways, and shows what oncegate did for its users.
// @ts-check

import { Refused, get } from "./api.js";
import * as blocked from "./blocked.js";
import { element, find, update, withCode, write } from "./dom.js";
import { emptyAfter } from "./errors.js";
import { reasonOf } from "./gateway.js";
import { firstDay } from "./time.js";
import { setReport, setReportTrouble } from "./verdict.js";

/** @typedef {import("./blocked.js").Report} Report */

/** Milliseconds after which a report that hasn't come counts as unreadable. */
const PATIENCE = 15_000;

/** Milliseconds for which a change waits for others, so that they share one report. */
const DELAY = 300;

let shown = "";
/** @type {Promise<unknown>} Reports are read one after the other, so that an older one replaces no newer one. */
let reading = Promise.resolve();
let isDue = false;

/** Shows the report of the last days, and returns it. */
export function refresh() {
  const report = reading.then(read);
  reading = report.catch(() => {});
  return report;
}

/** Call this after a change that the report must show. */
export function refreshSoon() {
  if (isDue) return;
  isDue = true;
  setTimeout(async () => {
    await reading;
    isDue = false;
    refresh().catch((error) => error instanceof Refused || reportError(error));
  }, DELAY);
}

/** @returns {Promise<Report>} */
async function read() {
  const late = setTimeout(() => setReportTrouble(": the gateway is slow to respond"), PATIENCE);
  const [query, after] = [new URLSearchParams({ explain: "true" }), emptyAfter()];
  if (after !== null) query.set("scanned_after", after);
  try {
    const report = await get(`report?${query}`);
    show(report);
    setReport(report);
    return report;
  } catch (error) {
    // Earlier counts are still true, but don't show whether payments succeed now.
    if (error instanceof Refused && !shown) write(find("did-span"), "The counts can’t be read now.");
    setReportTrouble(reasonOf(error));
    throw error;
  } finally {
    clearTimeout(late);
  }
}

/** @param {Report} report */
function show(report) {
  write(find("did-span"), `All gateways, in the last ${report.days} days (since ${firstDay(report.days)}).`);
  const state = JSON.stringify(report);
  if (shown === state) return;
  shown = state;
  blocked.show(report);
  update(find("counts"), report.notices.counts.map(card));
}

/** @param {import("./words.js").Notice} notice */
function card({ topic, mood, count = 0, title, text }) {
  return element(
    "li",
    { "data-id": topic, "data-mood": mood !== "note" && mood },
    element("p", {}, element("b", {}, count.toLocaleString("en")), ` ${title}`),
    element("p.note", {}, withCode(text)),
  );
}
