// What the API's codes mean, in words. The names are those of the documentation.

import { hasProbe } from "./gateway.js";
import { clock, moment } from "./time.js";

export const STATES = {
  in_progress: "in progress",
  unknown: "unknown",
  completed: "completed",
  absent: "absent",
};

/** Whether the key is unknown, and its route resends it. */
export const awaitsRetry = (key) => Boolean(key.awaits_retry_until);

/** The attributes and the text of a key's badge. */
export function badgeOf(key) {
  if (awaitsRetry(key)) return [{ "data-state": "awaiting" }, "awaits a retry"];
  if (key.watched) return [{ "data-state": "declined" }, "watched"];
  const status = key.response?.status;
  if (status >= 400) return [{ "data-state": status >= 500 ? "failed" : "declined" }, `stored ${status}`];
  return [{ "data-state": key.state }, STATES[key.state]];
}

/**
 * The gateway says what keys, searches and reports mean. This page only shows that.
 * @typedef {{ code: string, text: string }} Answer
 * @typedef {{ of: string, risk: string, check?: string, warnings: string[] }} ReleaseAdvice
 * @typedef {{ paid: Answer, retry: Answer, after_resolve?: Answer, after_release: Answer, release?: ReleaseAdvice }} Verdict
 * @typedef {{ heading?: string, text?: string, yaml?: string }} Detail
 * @typedef {{ topic: string, route?: string, mood: string, count?: number, title: string, text: string, details?: Detail[] }} Notice
 */

const CAUSES = {
  interrupted: [
    "The connection to the API broke",
    "The connection to the API broke, or its response was invalid.",
  ],
  "timed-out": ["The API took too long", "The gateway stopped waiting for the API’s response."],
  "in-use": [
    "An earlier copy still runs",
    "The API responded that an earlier copy of the request is still running.",
  ],
  "session-lost": [
    "The gateway lost the lock",
    "The gateway lost the key’s lock while the API was working.",
  ],
  stopped: ["The gateway was stopped", "The gateway was stopped while the API was working."],
  "holder-gone": [
    "The gateway vanished",
    "The gateway was killed or cut off while the API was working.",
  ],
};

/** The short and the full text of a cause. The code of a status has the form `status-502`. */
function textsOf(code) {
  if (!code?.startsWith("status-")) return CAUSES[code];
  const returned = `The API returned ${code.slice("status-".length)}`;
  return [returned, `${returned}, which does not show whether the request ran.`];
}

/** Why an outcome is unknown, in a few words. */
export const cause = (code) => textsOf(code)?.[0] ?? code ?? "";

export const causeInFull = (code) => textsOf(code)?.[1] ?? "";

/** What ran or did not run under these keys. */
export const subjectOf = (keys) => (keys.every(({ event }) => event) ? "event" : "payment");

/** The key as its client wrote it. If the gateway doesn't store that, the beginning of the key id. */
export const nameOf = ({ id, request }) => request.key ?? id.slice(0, 12);

/** What the API has answered when the gateway asked it about a key. */
export function found({ probe, route, request }) {
  if (request.keyless) return "The gateway can’t ask the API, because the request had no key.";
  if (probe)
    return `${capital(probe.detail)}. Asked ${several(probe.times, "time")}, last at ${clock(probe.last)}.`;
  return hasProbe(route)
    ? "The gateway has not asked the API yet."
    : "The gateway can’t ask the API, because the route has no probe.";
}

/** The condition that `release_after` still needs. Empty without that setting. */
export function releaseCondition({ release_after: condition }) {
  if (!condition) return "";
  const detail = condition.detail.replaceAll("`", "").replace(/\d{4}-\S+Z/, moment);
  return `The probe frees it: ${detail}.`;
}

/** `POST /v1/charges`, or the route if the gateway doesn't store the request. */
export const requestOf = ({ request, route }) =>
  request.path
    ? `${request.method} ${request.path}`
    : `route ${route}${request.keyless ? ", without a key" : ""}`;

export const several = (number, thing, things = `${thing}s`) =>
  `${number.toLocaleString("en")} ${number === 1 ? thing : things}`;

/** @param {string[]} names */
export const routesNamed = (names) => `${names.length === 1 ? "route" : "routes"} ${names.join(", ")}`;

export const capital = (text) => text.charAt(0).toUpperCase() + text.slice(1);

/** An argument for a shell. */
export const quoted = (text) =>
  /^[\w./:@%+=-]+$/.test(text) ? text : `'${text.replaceAll("'", String.raw`'\''`)}'`;

export const admin = () => new URL(".", document.baseURI).href.replace(/\/$/, "");

/** @param {string} filter the flags that choose the keys */
export const csvCommand = (filter) =>
  `oncegate keys list --admin ${quoted(admin())} ${filter} --limit 100000 --csv`;
