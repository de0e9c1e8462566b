// Says which requests protection would refuse on the routes that are still in shadow mode.
// @ts-check

import { element, withCode } from "./dom.js";
import { routesNamed, several } from "./words.js";

/**
 * @typedef {object} Report
 * @property {number} days
 * @property {Record<string, Record<string, number>>} routes
 * @property {string[]} watched_routes a report keeps the counts of a route after its switch to protection
 *
 * @typedef {import("./verdict.js").Line} Line
 */

/** The members of a route's counts that protection would refuse, each with its reason. */
const REASONS = {
  without_key: "had no valid key",
  without_scope: "named no valid caller",
  mismatches: "reused the key of a different request",
  would_refuse: "had too large a body or a wrongly spelled path",
  refused_retries: "retried after an error or a lost response",
};

const ABOUT_RETRIES =
  "Such a retry would get the stored error, or 409 until somebody decides. " +
  "Its first try may have charged, so it also counts as a duplicate. " +
  "If your API knows that nothing was charged, let it return 503 with `Retry-After`, but never after a timeout.";

const ADVICE =
  "Check those clients before you write `mode: protect`, because a route can’t return to shadow mode while it has keys. " +
  "The way back is `mode: retire`. " +
  "To find them, search the gateways’ logs for `would have refused`. " +
  "Requests of strangers, such as scanners, count too.";

/**
 * @param {Report} report
 * @param {string} route
 * @returns {{ count: number, reason: string }[]}
 */
function refusalsOn({ routes }, route) {
  const counts = Object.hasOwn(routes, route) ? routes[route] : {};
  const all = Object.entries(REASONS).map(([member, reason]) => ({ count: counts[member] ?? 0, reason }));
  return all.filter(({ count }) => count > 0);
}

/**
 * How many requests protection would have refused. One with two reasons counts twice.
 * @param {Report} report
 */
export function countRefusals(report) {
  const refusals = report.watched_routes.flatMap((route) => refusalsOn(report, route));
  return refusals.reduce((sum, { count }) => sum + count, 0);
}

/**
 * The gateway counts a request's size or path even if it has counted its key or its caller.
 * @param {Report} report
 */
function mayCountTwice(report) {
  const reasons = report.watched_routes.flatMap((route) => refusalsOn(report, route).map(({ reason }) => reason));
  return reasons.includes(REASONS.would_refuse) && reasons.some((reason) => reason !== REASONS.would_refuse);
}

/**
 * @param {Report} report
 * @param {string} member
 */
function countOf({ routes, watched_routes: watched }, member) {
  return watched.reduce((sum, route) => sum + (Object.hasOwn(routes, route) ? routes[route][member] : 0), 0);
}

/**
 * The count of retries can be too high, because the report merges its rare rows.
 * @param {Report} report
 */
const hasRetries = (report) => countOf(report, "refused_retries") > 0;

/** @param {Report} report */
const upTo = (report) => (mayCountTwice(report) || hasRetries(report) ? "up to " : "");

/** @param {{ count: number, reason: string }} refusal */
const inWords = ({ count, reason }) =>
  `${reason === REASONS.refused_retries ? "up to " : ""}${count.toLocaleString("en")} ${reason}`;

/**
 * The ledger doesn't say which keys had too large a response, so their retries can't be counted.
 * @param {Report} report
 */
function uncounted(report) {
  const count = countOf(report, "not_replayable");
  if (!count) return "";
  return (
    ` ${several(count, "response")} would have been too large to replay. ` +
    "A retry would then get 409, and shadow mode can’t count that as refused."
  );
}

/**
 * A stored status doesn't show that a rule has made its outcome unknown. And a retry is never compared if its own
 * response releases the key.
 * @param {Report} report
 */
function maybeMissed(report) {
  const count = countOf(report, "would_be_unknown");
  if (!count || hasRetries(report)) return "";
  return (
    ` ${several(count, "outcome")} would have been unknown. ` +
    "A retry can then get 409, and shadow mode doesn’t recognise each such retry."
  );
}

/**
 * Whether a duplicate may be such a retry.
 * @param {Report} report
 */
export const mayHaveMissed = (report) => countOf(report, "would_be_unknown") > 0 && countOf(report, "duplicates") > 0;

/**
 * The line for the top of the page, if protection would have refused a request. Only today's requests make it
 * a warning, so that a repaired client doesn't keep the page from being green for a week.
 * @param {Report} days
 * @param {Report} today
 * @returns {Line[]}
 */
export function refusals(days, today) {
  const countToday = countRefusals(today);
  // Today's report was read later, so it can have more.
  const longest = countToday > countRefusals(days) ? today : days;
  const count = countRefusals(longest);
  if (!count) return [];
  const title =
    `Protection would have refused ${upTo(today)}${several(countToday, "request")} today, ` +
    `and ${upTo(longest)}${count.toLocaleString("en")} in ${days.days} days`;
  const routes = longest.watched_routes.flatMap((route) => {
    const reasons = refusalsOn(longest, route).map(inWords);
    if (!reasons.length) return [];
    return ["On route ", element("b", {}, route), `, ${reasons.join(", ")}.`, element("br")];
  });
  const twice = mayCountTwice(longest) ? "A request with two of these reasons counts twice. " : "";
  const retries = hasRetries(longest) ? [withCode(ABOUT_RETRIES), element("br")] : [];
  const text = ["Shadow mode passes such requests to your API.", element("br"), routes, retries, withCode(twice + ADVICE)];
  return [{ id: "shadow", mood: countToday ? "warn" : "note", title, text }];
}

/**
 * What a calm page says about shadow mode. Empty if no route is in that mode.
 * @param {Report} days
 * @param {Report} today
 */
export function calmNote(days, today) {
  const routes = days.watched_routes;
  if (!routes.length) return "";
  const unprotected = `Shadow mode doesn’t stop duplicates on ${routesNamed(routes)}.${maybeMissed(days)}${uncounted(days)}`;
  if (countRefusals(days) || countRefusals(today)) return unprotected;
  return (
    `${unprotected} It counted no request in ${days.days} days that protection would refuse. ` +
    "That is no promise, because a rare client may not have called yet."
  );
}
