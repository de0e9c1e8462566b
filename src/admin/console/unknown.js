// What needs a decision: the keys whose outcome is unknown, newest first.

import { Refused, getKeys } from "./api.js";
import { showAwaiting } from "./awaiting.js";
import { copied, element, fill, find, firstAndInUse, list, update, withCode, write } from "./dom.js";
import { countsOfUnknown, hasProbe, reasonOf } from "./gateway.js";
import { referencesInLine } from "./references.js";
import { age, clock } from "./time.js";
import { setUnknown } from "./verdict.js";
import {
  awaitsRetry,
  capital,
  cause,
  csvCommand,
  nameOf,
  releaseCondition,
  requestOf,
  several,
} from "./words.js";

/** Keys that each refresh reads, unless somebody wants to see more. */
const FEW = 100;
const MANY = 1000;

/** Rows at the beginning. Each step shows four times as many. */
const SHOWN = 5;

const chosen = new Set();
/** Attempts that somebody has decided about on this page. */
const gone = new Set();
const attemptOf = ({ id, fencing_token: token }) => `${id} ${token}`;
let keys = [];
/** The keys that expire first, the oldest first. Empty if `keys` has them all. */
let oldest = [];
/** Unknown keys that need no decision. They are never among `keys`. */
let awaiting = [];
let isAll = true;
let unreadable = 0;
/** The causes of the keys, and how many have each, while no cause is chosen. */
let causes = [];
let only = null;
let limit = FEW;
let shown = SHOWN;
let open = () => {};
let decideAll = () => {};

export function start(actions) {
  ({ open, decideAll } = actions);
  fill(find("unknown-csv"), "All as CSV: ", copied(`${csvCommand("--state unknown")} > unknown.csv`));
  find("more-unknown").addEventListener("click", () => {
    shown *= 4;
    limit = shown > FEW ? MANY : FEW;
    render();
    refresh();
  });
}

export async function refresh() {
  try {
    await read();
  } catch (error) {
    if (!(error instanceof Refused)) throw error;
    // An old list could hide new keys.
    showAwaiting([], 0, open);
    find("decisions").toggleAttribute("data-blind", true);
    setUnknown({ trouble: `The gateway can’t list the unknown keys${reasonOf(error)}.` });
  }
}

async function read() {
  const query = { state: "unknown" };
  const wanted = only;
  if (wanted) query.cause = wanted;
  const page = await getKeys(query, limit, { isApart: awaitsRetry });
  const isWhole = !page.next && page.keys.length <= limit;
  const end = isWhole ? null : await getKeys({ ...query, order: "oldest" }, FEW, { isApart: awaitsRetry });
  if (only !== wanted) return;
  // The answer can be older than a decision.
  const isOpen = (key) => !gone.has(attemptOf(key));
  oldest = end?.keys.filter(isOpen) ?? [];
  // Thousands of newer keys that await a retry must not hide those that need a decision.
  keys = (page.keys.length ? page.keys : oldest.toReversed()).slice(0, limit).filter(isOpen);
  awaiting = page.apart.filter(isOpen);
  isAll = isWhole;
  unreadable = page.unreadable;
  // The last key with this cause was decided.
  if (only && !keys.length) return choose(null);
  render();
}

/** Removes a key at once after a decision. With `seen`, a later attempt of the key stays. */
export function decided(id, seen) {
  const isDecided = (key) => key.id === id && (!seen || attemptOf(key) === attemptOf(seen));
  for (const key of [...keys, ...oldest, ...awaiting].filter(isDecided)) gone.add(attemptOf(key));
  awaiting = awaiting.filter((key) => !isDecided(key));
  oldest = oldest.filter((key) => !isDecided(key));
  keys = keys.filter((key) => !isDecided(key));
  render();
}

/** The key that waits longest, apart from `id`. */
export const next = (id) => [...oldest, ...keys.toReversed()].find((key) => key.id !== id);

function choose(code) {
  only = code;
  shown = SHOWN;
  chosen.clear();
  return refresh();
}

function render() {
  const present = new Set(keys.map((key) => key.id));
  for (const id of chosen) if (!present.has(id)) chosen.delete(id);
  const counts =
    isAll && !only
      ? { undecided: keys.length, awaiting: awaiting.length }
      : countsOfUnknown(awaiting.length);
  const count = Math.max(keys.length, counts.undecided);
  find("decisions").toggleAttribute("data-blind", false);
  const trouble = unreadable ? `${several(unreadable, "key")} can’t be read, and may be unknown.` : "";
  setUnknown({ count, trouble });
  showAwaiting(awaiting, counts.awaiting, open);
  showCauses();
  showSelection();
  list(find("unknown"), firstAndInUse(find("unknown"), keys, shown), {
    id: (key) => key.id,
    version: ({ fencing_token: token, since, probe, release_after: condition, verdict }) =>
      `${token} ${since} ${probe?.last} ${probe?.result} ${condition?.missing} ${verdict.retry.text}`,
    create: row,
  });
  for (const box of find("unknown").querySelectorAll("input")) box.checked = chosen.has(box.value);
  find("more-unknown").hidden = keys.length <= shown;
  find("unknown-rest").hidden = count <= SHOWN;
  const rows = Math.min(shown, keys.length);
  write(find("unknown-shown"), only || rows === count ? "" : `The newest ${rows} of ${several(count, "key")}.`);
}

function showCauses() {
  if (!only) {
    const counts = new Map();
    for (const key of keys) counts.set(key.cause, (counts.get(key.cause) ?? 0) + 1);
    causes = [...counts].sort(([, a], [, b]) => b - a);
  }
  const choice = (code, text, count) => {
    // A part of the keys says little about the number of all.
    const number = isAll && element("span.count", {}, ` (${count})`);
    return element(
      "button.choice",
      { type: "button", "data-id": code, "aria-pressed": String(only === code), click: () => choose(code) },
      text,
      number,
    );
  };
  const all = causes.reduce((sum, [, count]) => sum + count, 0);
  update(
    find("causes"),
    causes.length > 1 && [
      choice(null, "All causes", all),
      causes.map(([code, count]) => choice(code, cause(code), count)),
    ],
  );
}

function showSelection() {
  const isWhole = chosen.size === keys.length;
  const box = element("input", {
    type: "checkbox",
    id: "all",
    "aria-label": "Select all",
    change: ({ target }) => (target.checked ? chooseAll() : chooseNone()),
  });
  const picked = () => keys.filter((key) => chosen.has(key.id));
  const act = (action, text) =>
    element("button", { type: "button", "data-action": action, click: () => decideAll(action, picked()) }, text);
  update(
    find("selection"),
    keys.length > 1 &&
      element(
        "label",
        {},
        box,
        chosen.size ? `${chosen.size.toLocaleString("en")} selected` : "Select all",
      ),
    chosen.size > 0 && [act("resolve", "They ran…"), act("release", "They did not run…")],
  );
  if (!find("all")) return;
  find("all").checked = chosen.size > 0 && isWhole;
  find("all").indeterminate = chosen.size > 0 && !isWhole;
}

/** Reads more keys first, if there are. */
async function chooseAll() {
  if (!isAll && limit < MANY) {
    limit = MANY;
    await refresh();
  }
  for (const key of keys) chosen.add(key.id);
  render();
}

function chooseNone() {
  chosen.clear();
  render();
}

function row(key) {
  const { id, since, attempt, probe, release_held_back: held, verdict } = key;
  const name = nameOf(key);
  const toggle = (event) => {
    if (event.target.checked) chosen.add(id);
    else chosen.delete(id);
    render();
  };
  const act = (action, text) => {
    const label = `${text.slice(0, -1)}: ${name}`;
    return element(
      "button",
      { type: "button", "data-action": action, "aria-label": label, click: () => open(id, action) },
      text,
    );
  };
  return element(
    "li",
    {},
    element("input.for-decider", {
      type: "checkbox",
      value: id,
      "data-action": "choose",
      "aria-label": `Select ${name}`,
      change: toggle,
    }),
    element("div.when", {}, element("b", {}, age(since)), element("small", {}, clock(since))),
    element(
      "div.what",
      {},
      referencesInLine(key),
      element(
        "button.link",
        { type: "button", "data-action": "show", click: () => open(id) },
        element("code", {}, name),
      ),
      element("small", {}, requestOf(key)),
    ),
    element(
      "div.why",
      {},
      cause(key.cause),
      element("small", {}, key.cause, attempt > 1 && `, attempt ${attempt}`),
      // The headline says that retries are refused.
      !["refused", "probed"].includes(verdict.retry.code) && element("small.retry", {}, withCode(verdict.retry.text)),
    ),
    element(
      "div.finding",
      {},
      finding(key),
      probe && element("small", {}, `asked ${several(probe.times, "time")}`),
      held?.reason === "found" && element("small.problem", {}, `Careful: ${held.detail}.`),
      key.release_after && element("small", {}, releaseCondition(key)),
    ),
    element(
      "div.actions.for-decider",
      {},
      act("resolve", "It ran…"),
      act("release", "It did not run…"),
    ),
  );
}

/** What the API answered when the gateway asked it. */
function finding({ probe, route }) {
  if (probe) return capital(probe.detail);
  return element("span.note", {}, hasProbe(route) ? "Asking the API…" : "No probe on this route");
}
