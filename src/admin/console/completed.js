// Offers to release a completed key: a stored failure, an order, or an event of a webhook.
// @ts-check

import { copied, element, fill } from "./dom.js";
import { confirmation, consequence } from "./fields.js";
import { enter } from "./focus.js";
import { Form } from "./forms.js";
import { referencesToCopy } from "./references.js";
import { moment } from "./time.js";

/**
 * @typedef {{ status: number, order?: boolean }} Stored
 * @typedef {{ attempt: number, fencing_token: number, response: Stored, request_id: string }} Attempt
 * @typedef {Attempt & Pick<import("./rows.js").Key, "request" | "references" | "since">} Key
 * @typedef {{ done: Function, changed: Function, keepForm: Function, sent: Function, refused: Function }} End see `Form`
 */

const LOOK_UP =
  "The buyer may have been charged. Look the payment up at the provider before you release it.";

const FAILURE = {
  title: "The stored response is a failure",
  state: "Retries don’t reach the API until this key expires, or until you release it.",
  lookUp: LOOK_UP,
  effect: "The next retry runs the request again.",
  warning: "A 500 can follow a commit. If the payment ran, it runs twice.",
  checked: "I have checked at the API and the provider that this request changed nothing.",
};

const REFUSAL = {
  ...FAILURE,
  title: "The stored response is a refusal",
  warning: "The API can send this status after a part of its work. That part then runs twice.",
};

const ORDER = {
  title: "This order has a stored response",
  state: "Its requests don’t reach the API until this key expires, or until you release it.",
  lookUp: `${LOOK_UP} Leave a charged order blocked, also after a refund.`,
  effect: "The next request for this order runs as a new payment.",
  warning: "A shop can send this status after a charge. Then the order is paid twice.",
  checked: "I have checked at the provider that nothing was paid for this order.",
};

const PAID_ORDER = "It is a success, so the order is probably paid. Its requests don’t reach the API.";

const EVENT = {
  title: "This event was handled",
  state: "Redeliveries don’t reach the handler until this key expires, or until you release it.",
  lookUp: "",
  effect: "The next delivery reaches the handler. Ask the sender for one.",
  warning: "What the handler did for this event happens twice.",
  checked: "I have checked that this event may be handled again.",
};

/** @param {Stored} response */
function textsOf({ status, order }) {
  if (status >= 500) return FAILURE;
  if (order) return ORDER;
  return status >= 400 ? REFUSAL : EVENT;
}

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
 * @param {End} end
 */
export function releaseOfCompleted(key, end) {
  const texts = textsOf(key.response);
  const { status, order } = key.response;
  const title = element("h3", {}, texts.title);
  if (order && status < 300) return [title, element("p", {}, PAID_ORDER)];
  const place = element("div.for-decider");
  const showForm = () => {
    fill(place, form(key, end, texts));
    enter(place);
  };
  const properties = { type: "button", click: showForm };
  fill(place, element("button.release", properties, "Release it…"));
  // A form's confirmation is a redirect, too.
  const isFolded = order && status < 400;
  const summary = element("summary", {}, "The redirect was no confirmation");
  return [
    title,
    element("p", {}, texts.state),
    texts.lookUp ? [element("p.warning", {}, texts.lookUp), evidence(key)] : null,
    element("p.note.for-viewer", {}, "You are a viewer. Only a decider can release it."),
    isFolded ? element("details.for-decider", {}, summary, place) : place,
  ];
}

/**
 * @param {Key} key
 * @param {End} end
 * @param {typeof FAILURE} texts
 */
function form(key, end, { effect, warning, checked }) {
  const form = new Form(key, "release", end);
  form.answer = () => ({ completed: true });
  form.options = () => ["--completed"];
  form.check = () => "Release the key";
  const attempt = `This releases attempt ${key.attempt}, with fencing token ${key.fencing_token}.`;
  return form.show(
    consequence(effect, warning, true),
    confirmation(checked, element("small", {}, attempt)),
  );
}
