// Offers to release a completed key: a stored failure, an order, or an event of a webhook.
// @ts-check

import { copied, element, fill } from "./dom.js";
import { confirmation, releaseConsequence, warnings } from "./fields.js";
import { enter } from "./focus.js";
import { Form } from "./forms.js";
import { otherPayer } from "./payers.js";
import { referencesToCopy } from "./references.js";
import { moment } from "./time.js";

/**
 * @typedef {{ attempt: number, fencing_token: number, response: { status: number }, request_id: string }} Attempt
 * @typedef {Attempt & Pick<import("./rows.js").Key, "id" | "request" | "references" | "since" | "verdict">} Key
 * @typedef {import("./forms.js").End} End
 */

const REQUEST_CHECKED = "I have checked at the API and the provider that this request changed nothing.";

const ORDER = {
  title: "This order has a stored response",
  checked: "I have checked at the provider that nothing was paid for this order.",
};

/**
 * By what the release frees. With `folded`, a person must first open a line with that text. A paid order can be
 * released only by the command.
 * @type {Record<string, { title: string, checked?: string, folded?: string }>}
 */
const FORMS = {
  failure: { title: "The stored response is a failure", checked: REQUEST_CHECKED },
  refusal: { title: "The stored response is a refusal", checked: REQUEST_CHECKED },
  "declined-order": ORDER,
  "redirected-order": { ...ORDER, folded: "The redirect was no confirmation" },
  "accepted-order": { ...ORDER, folded: "If the payment has failed since…" },
  "paid-order": { title: ORDER.title },
  event: {
    title: "This event was handled",
    checked: "I have checked that this event may be handled again. Its sender must deliver it again.",
  },
};

/**
 * What to search for at the provider.
 * @param {Key} key
 */
function evidence(key) {
  const row = (/** @type {string} */ name, /** @type {unknown} */ value) =>
    element("div", {}, element("dt", {}, name), element("dd", {}, value));
  const name = key.request.key && copied(key.request.key);
  return element(
    "dl.evidence",
    {},
    row("Search the provider for", referencesToCopy(key) || name || "the buyer and the amount"),
    row("Stored", [`${key.response.status}, `, moment(key.since)]),
    row("X-Request-Id", copied(key.request_id)),
  );
}

/**
 * @param {Key} key
 * @param {import("./words.js").ReleaseAdvice} advice
 * @param {End} end
 */
export function releaseOfCompleted(key, { of, check }, end) {
  const { title, checked, folded } = FORMS[of];
  const heading = element("h3", {}, title);
  if (!checked) return [heading, element("p", {}, check)];
  const place = element("div.for-decider");
  const showForm = () => {
    fill(place, form(key, end, checked));
    enter(place);
  };
  fill(place, element("button.release", { type: "button", click: showForm }, "Release it…"));
  return [
    heading,
    check ? [element("p.warning", {}, check), evidence(key)] : null,
    element("p.note.for-viewer", {}, "You are a viewer. Only a decider can release it."),
    folded ? element("details.for-decider", {}, element("summary", {}, folded), place) : place,
  ];
}

/**
 * @param {Key} key
 * @param {End} end
 * @param {string} checked what the person confirms
 */
function form(key, end, checked) {
  const form = new Form(key, "release", end);
  form.answer = () => ({ completed: true });
  form.options = () => ["--completed"];
  const attempt = `This releases attempt ${key.attempt}, with fencing token ${key.fencing_token}.`;
  return form.show(
    end.following(releaseConsequence),
    end.following((now) => warnings([now])),
    confirmation(checked, element("small", {}, attempt)),
    otherPayer(key),
  );
}
