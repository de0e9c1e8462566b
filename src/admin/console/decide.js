// Helps to decide about a key whose outcome is unknown: where to look, what to choose, and what came of it.

import { mayHaveHappened, post } from "./api.js";
import { copied, element, fill, table, write } from "./dom.js";
import { warningIfEarly } from "./fields.js";
import { enter, whileBusy } from "./focus.js";
import * as forms from "./forms.js";
import { hasProbe } from "./gateway.js";
import { referencesToCopy } from "./references.js";
import { day, moment, now, span } from "./time.js";
import { STATES, awaitsRetry, capital, found, nameOf, retriesGet } from "./words.js";

/**
 * What a person needs to find out whether the payment ran, and the two decisions. `action` opens the form
 * of one. `end` has what to call afterwards: `done` with the key as it is then, or `changed`.
 */
export function decision(key, action, end) {
  const form = element("div.for-decider");
  // On a small screen, the warning must come into view with the form.
  const place = element("div", {}, warningIfEarly([key]), form);
  const choose = (chosen) => {
    for (const button of choices.children) {
      button.setAttribute("aria-expanded", String(button.value === chosen));
    }
    fill(form, forms[chosen](key, end));
    enter(place);
  };
  const choice = (value, title, text) => {
    const properties = {
      type: "button",
      value,
      "aria-expanded": "false",
      click: () => choose(value),
    };
    return element("button", properties, element("b", {}, title), element("span", {}, text));
  };
  const choices = element(
    "div.choices.for-decider",
    {},
    choice("resolve", "It ran…", "Retries get the response that you store."),
    choice("release", "It did not run…", "The next retry runs the payment."),
  );
  // The form takes the focus, so it must be on the page first.
  if (action) queueMicrotask(() => choose(action));
  const note = element("p.note.for-viewer", {}, "You are a viewer. Only a decider can decide.");
  const question = element("h3", {}, "Did the payment run?");
  const parts = [question, evidence(key, end), note, choices, place];
  if (!awaitsRetry(key)) return parts;
  return element("details.for-decider", {}, element("summary", {}, "Decide anyway"), parts);
}

/** Where to look, and what the API has answered already. */
function evidence(key, end) {
  const { request, request_id: id, begun_at: begun } = key;
  const row = (name, ...value) =>
    element("div", {}, element("dt", {}, name), element("dd", {}, value));
  const references = referencesToCopy(key);
  const name = request.key && copied(request.key);
  return element(
    "dl.evidence",
    {},
    row("Search the API for", references || name || "the caller, the amount and the time"),
    references && name && row("or the key", name),
    row("or the X-Request-Id", copied(id)),
    begun && row("Sent", moment(begun)),
    row("The API says", answerOfApi(key, end)),
  );
}

/** What the API has answered to the gateway, and a button to ask it again. */
function answerOfApi(key, end) {
  const problem = element("span.problem", { role: "alert" });
  const ask = async () => {
    problem.textContent = "";
    try {
      const now = await post(`keys/${key.id}/ask`, {});
      if (now.state !== "unknown") return void end.changed(now);
      key.probe = now.probe;
      for (const shown of document.querySelectorAll(".found")) write(shown, found(key));
    } catch (error) {
      // With `release_after`, the question itself can free the key.
      if (error.code === "key-absent") return void end.changed();
      const doubt = mayHaveHappened(error) ? " It may have asked the API anyway." : "";
      problem.textContent = ` ${capital(error.message)}.${doubt}`;
    }
  };
  const click = () => whileBusy(button, ask);
  const button = element("button.copy.for-decider", { type: "button", click }, "Ask it now");
  const text = element("span.found", { role: "status" }, found(key));
  return [text, hasProbe(key.route) && !key.request.keyless && button, problem];
}

/** What a decision has changed, and the next key. */
export function decided(key, { wasCompleted, next, show, close }) {
  const text =
    key.state === "completed"
      ? `Each retry gets ${retriesGet(key.response)} until ${day(key.expires_at)}.`
      : `The next retry runs ${wasCompleted ? "again" : "the payment"}.`;
  const goOn = () => {
    const waited = span((now() - Date.parse(next.since)) / 1000);
    const label = `Next: ${nameOf(next)}, unknown for ${waited}`;
    return element("button.primary", { type: "button", click: () => show(next.id) }, label);
  };
  return element(
    "div.done",
    { role: "status" },
    element("p", {}, element("b", {}, "Decided. "), text),
    element(
      "div.actions",
      {},
      next && goOn(),
      element("button", { type: "button", click: close }, "Close"),
    ),
  );
}

const NOW = {
  unknown: "Another attempt has begun since. Its outcome is unknown, too.",
  in_progress: "Another attempt is running.",
  completed: "Its response is stored now, so there is nothing left to decide.",
  absent: "It is free now: the next retry runs the payment.",
};

/** What differs for a key that was completed when the person looked. */
const NOW_AFTER_COMPLETED = {
  unknown: "Another attempt has begun since, and its outcome is unknown.",
  completed: "Another attempt has stored its response since.",
  absent: "It is free now: the next retry runs again.",
};

/** Whether a person can decide about the key. */
export const isDecidable = ({ state, response }) =>
  state === "unknown" || Boolean(response?.releasable || response?.releasable_by_id);

const UNCONFIRMED = "Your decision may have caused this, but the gateway has not confirmed it.";

/** Says what has changed since the person looked at a key. `isUnconfirmed` is whether they may have decided. */
export function changes(before, after, goOn, isUnconfirmed) {
  const rows = [
    ["State", STATES[before.state], STATES[after.state]],
    ["Attempt", before.attempt, after.attempt],
    ["Fencing token", before.fencing_token, after.fencing_token],
    ["Response", before.response?.status, after.response?.status],
  ].filter(([, was, is]) => was !== is && (is ?? was) !== undefined);
  const news = before.state === "completed" ? { ...NOW, ...NOW_AFTER_COMPLETED } : NOW;
  const isSettled = after.state === "absent" || (after.state === "completed" && before.state !== "completed");
  const own = isUnconfirmed ? UNCONFIRMED : !isSettled && "Nothing was decided.";
  const text = isDecidable(after) ? "Look again and decide" : "Close";
  return element(
    "div.changed",
    { role: "alert" },
    element("h3", {}, "This key has changed while you looked at it"),
    element("p", {}, news[after.state], own && ` ${own}`),
    table(["What", "When you looked", "Now"], rows),
    element("div.actions", {}, element("button.primary", { type: "button", click: goOn }, text)),
  );
}
