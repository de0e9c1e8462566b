// Offers to release a completed key: a stored failure, an order, or an event of a webhook.
// @ts-check

import { element, fill } from "./dom.js";
import { confirmation, consequence } from "./fields.js";
import { Form } from "./forms.js";

/**
 * @typedef {{ status: number, order?: boolean }} Stored
 * @typedef {{ attempt: number, fencing_token: number, response: Stored }} Key
 * @typedef {{ done: Function, changed: Function, keepForm: Function }} End see `Form`
 */

const FAILURE = {
  title: "The stored response is a failure",
  state: "Retries don’t reach the API until this key expires, or until you release it.",
  effect: "The next retry runs the request again.",
  warning: "A 500 can follow a commit. If the payment ran, it runs twice.",
  checked: "I have checked at the API that this request changed nothing.",
};

const NOT_FOUND = {
  ...FAILURE,
  warning: "The API can send this status after a part of its work. That part then runs twice.",
};

const ORDER = {
  title: "This order has a stored response",
  state: "Its requests don’t reach the API until this key expires, or until you release it.",
  effect: "The next request for this order runs as a new payment.",
  warning: "A stored 2xx or 3xx usually means that the order is paid. Then it is paid twice.",
  checked: "I have checked at the API that the earlier payment has failed or is cancelled.",
};

const EVENT = {
  title: "This event was handled",
  state: "Redeliveries don’t reach the handler until this key expires, or until you release it.",
  effect: "The next delivery reaches the handler. Ask the sender for one.",
  warning: "What the handler did for this event happens twice.",
  checked: "I have checked that this event may be handled again.",
};

/** @param {Stored} response */
function textsOf({ status, order }) {
  if (status >= 500) return FAILURE;
  if (order) return ORDER;
  return [404, 405].includes(status) ? NOT_FOUND : EVENT;
}

/**
 * @param {Key} key
 * @param {End} end
 */
export function releaseOfCompleted(key, end) {
  const texts = textsOf(key.response);
  const place = element("div.for-decider");
  const showForm = () => {
    fill(place, form(key, end, texts));
    place.querySelector("input").focus();
  };
  const properties = { type: "button", click: showForm };
  fill(place, element("button.release", properties, "Let it run again…"));
  return [
    element("h3", {}, texts.title),
    element("p", {}, texts.state),
    element("p.note.for-viewer", {}, "You are a viewer. Only a decider can release it."),
    place,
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
