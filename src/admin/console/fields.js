// The fields that all forms for decisions have.

import { element, withCode } from "./dom.js";
import { nameOf, subjectOf } from "./words.js";

const PITFALLS =
  "A stalled server of the API can still run a payment, so restart it or let it finish. " +
  "Check that your search covers pending payments and all your providers. " +
  "If a provider has a charge, don’t release the key, not even after a refund.";

/** Who decides, for the audit log. Kept until the page is closed. */
let actor = "";

export const field = (label, input, hint) =>
  element("label", {}, element("span", {}, label, hint && element("small", {}, ` ${hint}`)), input);

/** Fields for the reason and the name, and a function that reads them for the API. */
export function reasonAndName() {
  const reason = element("input", {
    required: true,
    pattern: ".*\\S.*",
    title: "Write a reason.",
    maxlength: 900,
    autocomplete: "off",
  });
  const name = element("input", { value: actor, maxlength: 200, autocomplete: "name" });
  const fields = element(
    "div.pair",
    {},
    field("Reason", reason, "for the audit log"),
    field("Your name", name, "optional"),
  );
  const read = () => {
    actor = name.value.trim();
    return { reason: reason.value.trim(), ...(actor && { actor }) };
  };
  return { fields, read };
}

/** What a decision does to the next retry. `warning` is in bold. */
export const consequence = (text, warning, isRisk = false) =>
  element(
    isRisk ? "p.consequence.risk" : "p.consequence",
    {},
    withCode(text),
    " ",
    element("b", {}, warning),
  );

export const releaseConsequence = ({ verdict }) => consequence(verdict.after_release.text, verdict.release.risk, true);

/** The gateway's further warnings about a release of the `keys`. */
export const warnings = (keys) =>
  [...new Set(keys.flatMap(({ verdict }) => verdict.release.warnings))].map((text) => element("p.warning", {}, text));

/** The ways in which the payment of one of the `keys` can run twice, although a search finds nothing. */
export const beforeRelease = (keys) => [
  ...warnings(keys),
  subjectOf(keys) === "payment" && element("p.note", {}, PITFALLS),
];

/** A box that must be ticked. */
export const confirmation = (text, ...more) =>
  element(
    "label.check",
    {},
    element("input", { type: "checkbox", required: true }),
    element("span", {}, text, more),
  );

/** Warns while the API can still be working on one of the keys. Then it is too early to decide. */
export function warningIfEarly(keys) {
  const latest = keys.reduce((one, other) => (other.may_still_run_seconds > one.may_still_run_seconds ? other : one));
  const left = latest.may_still_run_seconds;
  const name = keys.length > 1 && `Key ${nameOf(latest)}: `;
  const warning = element("p.warning", { hidden: left === 0 }, name, latest.verdict.too_early);
  setTimeout(() => (warning.hidden = true), left * 1000);
  return warning;
}

export const statusField = () =>
  element("input", { type: "number", min: 200, max: 599, value: 201, required: true });

/** The same decision as a command, for people who want to repeat it in a script. */
export const command = (text, ...more) =>
  element(
    "details",
    {},
    element("summary", {}, "The same as a command"),
    element("pre", {}, text),
    more,
  );

/**
 * The body to store. A client that expects JSON fails to parse an empty one, so it gets an empty object.
 * @param {string} typed
 * @param {number} status
 * @param {boolean} isJson
 */
export function bodyToStore(typed, status, isJson = true) {
  if (typed.trim()) return typed;
  const hasBody = ![204, 205].includes(status) && (status < 300 || status >= 400);
  return isJson && hasBody ? "{}" : "";
}

/** Refuses a body that isn't valid JSON. Clients would fail to read it, and answers are final. */
export function checkJson(body, isJson = true) {
  let isValid = true;
  try {
    if (isJson && body.value.trim()) JSON.parse(body.value);
  } catch {
    isValid = false;
  }
  body.setCustomValidity(isValid ? "" : "This is not valid JSON.");
}
