// The lines at the top of the page. Each that applies is shown, and only a success makes one green.
// @ts-check

import { listed } from "./blocked.js";
import { element, find, list, update, withCode, write } from "./dom.js";
import * as errors from "./errors.js";
import { stillStored } from "./failures.js";
import { showFailed } from "./keys.js";
import * as shadow from "./shadow.js";
import { firstDay, minute } from "./time.js";
import { several } from "./words.js";

/**
 * @typedef {object} Attempts
 * @property {number} succeeded
 * @property {number} failed
 * @property {string | null} last_success_at
 * @property {boolean} nothing_succeeds
 * @property {string} failing_since
 * @property {number} failed_since_success
 * @property {string} last_cause
 *
 * @typedef {{ attempts: Record<string, Attempts>, attempts_complete: boolean }} Tally
 * @typedef {import("./blocked.js").Report & shadow.Report & Tally} Report
 * @typedef {{ days?: Report, today?: Report, recent?: Report, trouble?: string }} Reports
 * @typedef {{ count?: number, advice?: unknown[], awaiting?: number, trouble?: string }} Unknown
 *
 * @typedef {keyof typeof COLOURS | "note"} Mood A note doesn't change the colour of the icon.
 * @typedef {{ id: string, mood: Mood, title: string, text: unknown }} Line
 */

/** The colours of the page's icon, the worst mood first. */
const COLOURS = { bad: "#cf3038", warn: "#b7791f", unseen: "#8a929e", good: "#1d8a5c" };

/** @type {Unknown | null} */
let unknown = null;
/** @type {Reports} */
let reports = {};
let isAway = false;

/** @param {Unknown} next `count` keys need a decision, and `trouble` says why there may be more */
export function setUnknown(next) {
  unknown = next;
  render();
}

/** @param {Reports} next after `trouble`, the earlier reports still show their bad news */
export function setReports(next) {
  reports = next.trouble ? { ...reports, ...next } : next;
  render();
}

/** @param {boolean} next whether the gateway has stopped responding */
export function setAway(next) {
  isAway = next;
  render();
}

export function render() {
  const { days, today, recent } = reports;
  const alarms = [...atRisk(stillStored() ?? 0), ...(days ? failing(days) : [])];
  const warnings = [...storedFailures(recent ? count5xx(recent) : 0), ...(days ? blockedOrders(days) : []), ...unseen()];
  const news = [...alarms, ...warnings];
  const refusals = days && today ? shadow.refusals(days, today) : [];
  const hasRefusalsToday = refusals.some(({ mood }) => mood === "warn");
  const calm = news.length ? [] : [otherwise(hasRefusalsToday)];
  const lines = hasRefusalsToday ? [...news, ...refusals, ...calm] : [...news, ...calm, ...refusals];
  const parent = /** @type {HTMLElement} */ (find("verdicts"));
  // Only the texts change, so that the button keeps the focus, and a selection stays.
  list(parent, lines, { id: (/** @type {Line} */ it) => it.id, version: () => "", create });
  lines.forEach(({ mood, title, text }, at) => {
    const line = parent.children[at];
    const [heading, paragraph] = line.children;
    line.setAttribute("data-mood", mood);
    write(heading, title);
    update(paragraph, text);
  });
  // The unknown keys follow these lines, and must not look like the list of another one.
  find("unknown-title")?.toggleAttribute("hidden", !unknown?.count || lines.at(-1)?.id === "risk");
  document.title = unknown?.count ? `(${unknown.count}) oncegate` : "oncegate";
  const worst = Object.entries(COLOURS).find(([mood]) => lines.some((it) => it.mood === mood));
  // A hidden page doesn't ask the gateway, so it can't know that all is still well.
  showIcon(document.hidden && worst?.[0] === "good" ? COLOURS.unseen : worst?.[1]);
}

/** @param {Line} line */
function create({ id }) {
  const button = (/** @type {Function} */ click, /** @type {string} */ text) =>
    element("button", { type: "button", click }, text);
  const actions = [
    id === "blocked" && button(errors.count, "Count the orders’ stored errors"),
    id === "5xx" && button(showFailed, "List those that are still stored"),
  ];
  return element("div.verdict", {}, element("h2"), element("p", { "aria-live": "off" }), actions);
}

/** @param {Report} report */
const count5xx = ({ stored_5xx: counts }) => Object.values(counts).reduce((sum, it) => sum + it, 0);

/**
 * @param {number} counted the 5xx that were stored today and yesterday, with those that are gone
 * @returns {Line[]}
 */
function storedFailures(counted) {
  const stored = stillStored();
  if (!(stored ?? counted)) return [];
  const settled = counted === 1 ? "which you may have dealt with already" : "including any that you have dealt with";
  const title = stored
    ? `${several(stored, "payment has", "payments have")} a stored 5xx`
    : `${several(counted, "payment")} got a 5xx today or yesterday, ${settled}`;
  const text =
    "Such a payment may have run, so look it up at the API before you release its key, " +
    "and before the key expires (after 24 hours by default).";
  return [{ id: "5xx", mood: "warn", title, text }];
}

/**
 * @param {number} failures the 5xx that are known to be still stored, which may have run, too
 * @returns {Line[]}
 */
function atRisk(failures) {
  if (!unknown?.count) return [];
  const { count, advice } = unknown;
  const payments = failures
    ? `${several(count, "unknown payment")} and ${failures.toLocaleString("en")} with a 5xx`
    : several(count, "payment");
  const below = count === 1 ? "The unknown one is below. " : "The unknown ones are below. ";
  const text = failures ? [below, advice] : advice;
  return [{ id: "risk", mood: "bad", title: `Money at risk: ${payments} may have run`, text }];
}

/**
 * @param {Report} report
 * @returns {Line[]}
 */
function failing({ attempts = {} }) {
  const routes = Object.entries(attempts).filter(([, it]) => it.nothing_succeeds);
  return routes.map(([route, { failing_since: since, failed_since_success: failed, last_cause: cause }]) => ({
    id: `failing ${route}`,
    mood: "bad",
    title: `Nothing has succeeded on ${route} since ${minute(since)}`,
    text: [
      `About ${several(failed, "request")} failed, lately with `,
      element("code", {}, cause),
      ". First check what was deployed or reloaded.",
    ],
  }));
}

/**
 * @param {Report} report
 * @returns {Line[]}
 */
function blockedOrders(report) {
  const { orders } = listed();
  const isComplete = report.blocked_keys_complete && !errors.wereFound();
  // An order can also block by `key-reused`, without a stored error.
  const isCleared = errors.areNone(report) && !report.orders_were_reused;
  const mayBeMore = !report.blocked_keys_complete && !isCleared;
  if (!orders && !mayBeMore && !errors.isOpen()) return [];
  const blocked = `${several(orders, "order is", "orders are")} blocked`;
  const exactly = orders === 1 ? "An order is blocked" : blocked;
  const title = orders ? (isComplete ? exactly : `At least ${blocked}`) : "More orders may be blocked";
  const text = sentences(
    "A buyer may be unable to pay, or may have been charged.",
    `This covers the last ${report.days} days (since ${firstDay(report.days)}).`,
    mayBeMore && "The gateways list only some of the blocked orders.",
    errors.result(report),
    Boolean(mayBeMore && report.orders_were_reused) && "A count of stored errors misses those that return `key-reused`.",
    errors.wereFound() &&
      "List them with `oncegate keys list --route ROUTE --status 4xx --limit 10000 --csv`, and again with `5xx`. " +
        "Look each up at the provider, and release only the unpaid ones.",
  );
  return [{ id: "blocked", mood: "warn", title, text: withCode(text) }];
}

/**
 * What the page could not find out.
 * @returns {Line[]}
 */
function unseen() {
  const { today, trouble } = reports;
  const lines = [
    unknown?.trouble && { id: "blind", title: "Money may be at risk", text: unknown.trouble },
    trouble && {
      id: "no-report",
      title: "The report can’t be read",
      text: `This page can’t show whether payments succeed, or whether orders are blocked${trouble}.`,
    },
    today && !today.attempts_complete && {
      id: "too-old",
      title: "A gateway was too old to count successes",
      text: "This page can’t show whether its requests of today succeeded. If all gateways are upgraded, this ends at midnight UTC.",
    },
  ];
  return lines.flatMap((line) => (line ? { ...line, mood: "warn" } : []));
}

/**
 * @param {boolean} hasRefusalsToday whether protection would have refused a request of today
 * @returns {Line}
 */
function otherwise(hasRefusalsToday) {
  const { days, today } = reports;
  if (isAway) {
    const title = "This page can’t see whether a payment needs you";
    return { id: "otherwise", mood: "unseen", title, text: "It gets no news from the gateway." };
  }
  if (!unknown || !days || !today) {
    const title = unknown ? "Reading the report…" : "Looking for unknown keys…";
    return { id: "otherwise", mood: "unseen", title, text: "" };
  }
  const routes = Object.entries(today.attempts);
  const succeeded = routes.reduce((sum, [, it]) => sum + it.succeeded, 0);
  const all = routes.reduce((sum, [, it]) => sum + it.failed, succeeded);
  const last = routes.flatMap(([, it]) => it.last_success_at ?? []).sort().at(-1);
  // The successes of one route say nothing about another.
  const without = routes.filter(([, it]) => it.failed && !it.succeeded).map(([route]) => route);
  const share = `${succeeded.toLocaleString("en")} of ${several(all, "request")} got a 2xx or 3xx today`;
  const text = sentences(
    all ? `${share}${last ? `, the last at ${minute(last)}` : ""}.` : "No request has succeeded or failed today.",
    without.length > 0 && `None has succeeded on ${without.join(", ")}.`,
    Boolean(unknown.awaiting) && `${several(unknown.awaiting, "key is", "keys are")} unknown until a retry comes.`,
    count5xx(days) > 0 && earlierFailures(days),
    listed().others > 0 && "Requests were blocked. See below.",
    errors.result(days),
    shadow.calmNote(days, today),
  );
  const mayRefuse = hasRefusalsToday || shadow.mayHaveMissed(today);
  const mood = succeeded && !without.length && !mayRefuse ? "good" : "unseen";
  // A blocked request or an older 5xx can still need a person, so the title speaks only of lost responses.
  return { id: "otherwise", mood, title: "No payment with a lost response is waiting for your decision", text };
}

/**
 * What a calm page says about the 5xx that the report has counted.
 * @param {Report} days
 */
function earlierFailures(days) {
  const payments = several(count5xx(days), "payment");
  if (stillStored() === null) return `Before yesterday, ${payments} got a 5xx that was stored.`;
  return `In ${days.days} days, ${payments} got a 5xx. No 5xx is stored any more.`;
}

/** @param {(string | false)[]} parts */
const sentences = (...parts) => parts.filter(Boolean).join(" ");

/** @param {string} [colour] */
function showIcon(colour) {
  const circle = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 16 16"><circle cx="8" cy="8" r="7" fill="${colour}"/></svg>`;
  const address = `data:image/svg+xml,${encodeURIComponent(circle)}`;
  if (find("icon")?.getAttribute("href") !== address) find("icon")?.setAttribute("href", address);
}
