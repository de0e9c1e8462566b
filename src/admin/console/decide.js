// Helps to decide about a key whose outcome is unknown: where to look, what to choose, and what came of it.

import { mayHaveHappened, post } from "./api.js";
import { copied, element, fill, table, withCode } from "./dom.js";
import { enter, whileBusy } from "./focus.js";
import * as forms from "./forms.js";
import { hasProbe } from "./gateway.js";
import { referencesToCopy } from "./references.js";
import { moment, now, span } from "./time.js";
import { STATES, capital, found, nameOf, subjectOf } from "./words.js";

/**
 * What a person needs to find out whether the payment ran, and the two decisions. `action` opens the form
 * of one. `end` is as for a form, and also has `settled`, for a question that has settled the key.
 */
export function decision(key, action, end) {
  const form = element("div.for-decider");
  // On a small screen, the warning must come into view with the form.
  const tooEarly = end.following(({ verdict }) => verdict.too_early && element("p.warning", {}, verdict.too_early));
  const place = element("div", {}, tooEarly, form);
  const choose = (chosen) => {
    for (const button of choices.children) {
      button.setAttribute("aria-expanded", String(button.value === chosen));
    }
    fill(form, forms[chosen](key, end));
    enter(place);
  };
  const choice = (value, title, answer) => {
    const properties = {
      type: "button",
      value,
      "aria-expanded": "false",
      click: () => choose(value),
    };
    const effect = end.following(({ verdict }) => withCode(verdict[answer].text));
    return element("button", properties, element("b", {}, title), effect);
  };
  const choices = element(
    "div.choices.for-decider",
    {},
    choice("resolve", "It ran…", "after_resolve"),
    choice("release", "It did not run…", "after_release"),
  );
  // The form takes the focus, so it must be on the page first.
  if (action) queueMicrotask(() => choose(action));
  const note = element("p.note.for-viewer", {}, "You are a viewer. Only a decider can decide.");
  const question = element("h3", {}, `Did the ${subjectOf([key])} run?`);
  const parts = [question, evidence(key, end), note, choices, place];
  if (key.verdict.retry.code !== "resent") return parts;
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
    row("Search the API for", references || name || (key.event ? "the time" : "the caller, the amount and the time")),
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
      const isSettled = now.state === "completed" && now.fencing_token === key.fencing_token;
      await (isSettled ? end.settled(now) : end.reread());
    } catch (error) {
      // With `release_after`, the question itself can free the key.
      if (error.code === "key-absent") return void end.settled({ id: key.id, state: "absent" });
      if (["key-completed", "key-in-progress"].includes(error.code)) return void end.changed();
      const doubt = mayHaveHappened(error) ? " It may have asked the API anyway." : "";
      problem.textContent = ` ${capital(error.message)}.${doubt}`;
    }
  };
  const click = () => whileBusy(button, ask);
  const button = element("button.copy.for-decider", { type: "button", click }, "Ask it now");
  const text = element("span.found", { role: "status" }, end.following(found));
  return [text, hasProbe(key.route) && !key.request.keyless && button, problem];
}

/** What a retry gets. A key that is gone has no verdict, so that of the key `before` says it. */
const retriesOf = (key, before) => withCode((key.verdict?.retry ?? before.verdict.after_release).text);

/**
 * What a decision or a question has changed, and the next key. `again` is set once the key has changed again,
 * and offers a decision about its new attempt.
 */
export function decided(key, { title, before, next, show, close, again }) {
  const news = key.verdict ? `Another attempt has begun since: ${key.verdict.paid.text}.` : NOW.absent;
  const since = again && `${news} `;
  const goOn = () => {
    const waited = span((now() - Date.parse(next.since)) / 1000);
    const label = `Next: ${nameOf(next)}, unknown for ${waited}`;
    return element("button.primary", { type: "button", click: () => show(next.id) }, label);
  };
  return element(
    "div.done",
    { role: "status" },
    element("p", {}, element("b", {}, `${title} `), since, retriesOf(key, before)),
    element(
      "div.actions",
      {},
      again && isDecidable(key) && element("button", { type: "button", click: again }, "Look again and decide"),
      next && goOn(),
      element("button", { type: "button", click: close }, "Close"),
    ),
  );
}

const NOW = {
  unknown: "Another attempt has begun since. Its outcome is unknown, too.",
  in_progress: "Another attempt is running.",
  completed: "It has a stored response now.",
  absent: "It is free now.",
};

/** What differs for a key that was completed when the person looked. */
const NOW_AFTER_COMPLETED = {
  unknown: "Another attempt has begun since, and its outcome is unknown.",
  completed: "Another attempt has stored its response since.",
};

/** Whether a person can decide about the key. */
export const isDecidable = ({ verdict }) => Boolean(verdict?.release);

const UNCONFIRMED = "Your decision may have caused this, but the gateway has not confirmed it.";

const REFUSED = "The gateway has refused the decision that you sent.";

/**
 * Says what has changed since the person looked at a key. `isUnconfirmed` is whether they may have decided, and
 * `decision` says whose decision holds.
 */
export function changes(before, after, goOn, { isUnconfirmed, wasRefused, decision }) {
  const rows = [
    ["State", STATES[before.state], STATES[after.state]],
    ["Attempt", before.attempt, after.attempt],
    ["Fencing token", before.fencing_token, after.fencing_token],
    ["Response", before.response?.status, after.response?.status],
  ].filter(([, was, is]) => was !== is && (is ?? was) !== undefined);
  const news = before.state === "completed" ? { ...NOW, ...NOW_AFTER_COMPLETED } : NOW;
  const isSettled = after.state === "absent" || (after.state === "completed" && before.state !== "completed");
  const own = isUnconfirmed ? UNCONFIRMED : isSettled ? wasRefused && REFUSED : "Nothing was decided.";
  const sentences = [news[after.state], own, decision].filter(Boolean);
  const text = isDecidable(after) ? "Look again and decide" : "Close";
  return element(
    "div.changed",
    { role: "alert" },
    element("h3", {}, "This key has changed while you looked at it"),
    element("p", {}, `${sentences.join(" ")} `, retriesOf(after, before)),
    table(["What", "When you looked", "Now"], rows),
    element("div.actions", {}, element("button.primary", { type: "button", click: goOn }, text)),
  );
}
