// What oncegate did for its users: the counts of the report, over all gateways.
// @ts-check

import { Refused, get } from "./api.js";
import * as blocked from "./blocked.js";
import { element, find, update, withCode, write } from "./dom.js";
import * as failures from "./failures.js";
import { reasonOf } from "./gateway.js";
import { countRefusals } from "./shadow.js";
import { firstDay } from "./time.js";
import { setReports } from "./verdict.js";
import { routesNamed } from "./words.js";

/**
 * @typedef {Record<string, number>} ByRoute
 * @typedef {[string, string]} Names for one, and for several
 * @typedef {{ duplicates: number, refused: number, blocked: number }} Sums
 *
 * @typedef {object} Counts
 * @property {Record<string, Sums>} held_back_sums
 * @property {ByRoute} equal_with_other_key
 * @property {ByRoute} possible_duplicates
 * @property {string[]} keyless_routes
 *
 * @typedef {import("./blocked.js").Report & import("./shadow.js").Report & Counts} Report
 */

/** Milliseconds after which a report that hasn't come counts as unreadable. */
const PATIENCE = 15_000;

const OWN_REQUESTS = "Each gateway compares only its own requests, so there can be more.";

const PAID_TWICE = "docs/guide/find-a-payment.md#find-orders-that-were-paid-twice";

let shown = "";

/** Shows the counts of the last days, and returns their report. */
export async function refresh() {
  const late = setTimeout(() => setReports({ trouble: ": the gateway is slow to respond" }), PATIENCE);
  try {
    const days = await get("report");
    const today = await get("report?days=1");
    // Yesterday's 5xx count, too, because its last minute can be just over.
    const recent = sum(days.stored_5xx) > 0 ? await get("report?days=2") : today;
    await failures.refresh(sum(recent.stored_5xx) > 0);
    show(days);
    setReports({ days, today, recent });
    return days;
  } catch (error) {
    // Earlier counts are still true, but don't show whether payments succeed now.
    if (error instanceof Refused && !shown) write(find("did-span"), "The counts can’t be read now.");
    setReports({ trouble: reasonOf(error) });
    throw error;
  } finally {
    clearTimeout(late);
  }
}

/** @param {Report} report */
function show(report) {
  const since = firstDay(report.days);
  write(find("did-span"), `All gateways, in the last ${report.days} days (since ${since}).`);
  const state = JSON.stringify(report);
  if (shown === state) return;
  shown = state;
  blocked.show(report);
  const watched = Object.entries(report.routes).map(([name, it]) => [name, it.duplicates]);
  const byRoute = (/** @type {keyof Sums} */ member) =>
    Object.fromEntries(Object.entries(report.held_back_sums).map(([route, sums]) => [route, sums[member]]));
  const [refused, blockedRequests] = [byRoute("refused"), byRoute("blocked")];
  const held = Object.entries(byRoute("duplicates"));
  const isKeyless = (/** @type {string} */ route) => report.keyless_routes.includes(route);
  const stopped = Object.fromEntries(held.filter(([route]) => !isKeyless(route)));
  const equal = Object.fromEntries(held.filter(([route]) => isKeyless(route)));
  update(
    find("counts"),
    count(
      stopped,
      ["duplicate stopped", "duplicates stopped"],
      "The first request had succeeded, so its repeats did not run.",
    ),
    sum(equal) > 0 &&
      count(
        equal,
        ["equal request held back", "equal requests held back"],
        "These requests had no key, and looked the same as an earlier one.",
        "Some may have been meant as a second purchase.",
      ),
    sum(refused) > 0 &&
      count(
        refused,
        ["retry refused after a lost response or a decline", "retries refused after a lost response or a decline"],
        "The first attempt had no known result, or the API declined it with a 4xx.",
        "The payment may never have run.",
      ),
    sum(blockedRequests) > 0 &&
      count(
        blockedRequests,
        ["request blocked by a stored error or a reused order", "requests blocked by a stored error or a reused order"],
        "An earlier error of the API was stored, or the order already had a different request.",
        "A buyer may be unable to pay.",
      ),
    // A zero would prove nothing, because two gateways can each have had one of the requests.
    sum(report.equal_with_other_key) > 0 && newKeys(report.equal_with_other_key),
    sum(report.possible_duplicates) > 0 &&
      count(
        report.possible_duplicates,
        ["request may be a retry that ran again", "requests may be retries that ran again"],
        `The key was the same, but the scope was another. Two callers may also have chosen one key. ${OWN_REQUESTS}`,
        "If credentials change between retries, use a `verifier`.",
      ),
    watched.length > 0 &&
      count(
        Object.fromEntries(watched),
        ["duplicate ran on a watched route", "duplicates ran on watched routes"],
        "Shadow mode only counts them.",
        switchAdvice(report),
      ),
  );
}

/** @param {Report} report */
function switchAdvice(report) {
  const watched = report.watched_routes;
  if (!watched.length) return "No route is in shadow mode now.";
  // Nothing is known about a route that has had no request.
  const routes = watched.filter((route) => Object.hasOwn(report.routes, route));
  if (!routes.length) return `Shadow mode has ended on ${routesNamed(Object.keys(report.routes))}.`;
  const step = `write \`mode: protect\` for ${routes.join(", ")}`;
  if (!countRefusals(report)) return `To stop them, ${step}.`;
  return `First check the clients that protection would refuse (see above). Then ${step}.`;
}

/** @param {ByRoute} counts the equal requests that ran under different keys */
function newKeys(counts) {
  const text =
    `A retry with a new key may have paid twice on ${routesNamed(routesOf(counts))}. ` +
    "Each gateway compares only its own requests, so there can be more. " +
    `To list the orders, follow \`${PAID_TWICE}\`.`;
  const names = /** @type {Names} */ (["equal request ran under another key", "equal requests ran under different keys"]);
  return card(sum(counts), names, "warn", withCode(text));
}

/** @param {ByRoute} counts */
const routesOf = (counts) => Object.keys(counts).filter((route) => counts[route] > 0);

/** @param {ByRoute} counts */
const sum = (counts) => Object.values(counts).reduce((total, number) => total + number, 0);

/**
 * A count with a `remedy` is bad news, and one without is good news. A count of 0 is neither.
 * @param {ByRoute} counts
 * @param {Names} names
 * @param {string} meaning
 * @param {string} [remedy]
 */
function count(counts, names, meaning, remedy) {
  const total = sum(counts);
  const advice = total > 0 && remedy && withCode(` Seen on ${routesOf(counts).join(", ")}. ${remedy}`);
  return card(total, names, total > 0 && (advice ? "warn" : "good"), [meaning, advice]);
}

/**
 * @param {number} total
 * @param {Names} names
 * @param {"good" | "warn" | false} mood
 * @param {unknown[]} note
 */
function card(total, [one, many], mood, note) {
  const number = element("b", {}, total.toLocaleString("en"));
  return element(
    "li",
    { "data-id": one, "data-mood": mood },
    element("p", {}, number, ` ${total === 1 ? one : many}`),
    element("p.note", {}, note),
  );
}
