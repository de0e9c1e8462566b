// The search for one key: by its id, or by the name that its client gave it.

import { get, post } from "./api.js";
import { element, fill, find } from "./dom.js";
import { field } from "./fields.js";
import { protectedRoutes } from "./gateway.js";
import { capital, requestOf } from "./words.js";

const form = find("search");

const text = element("input", {
  type: "search",
  placeholder: "Idempotency key or key id",
  "aria-label": "Idempotency key or key id",
  autocomplete: "off",
  spellcheck: "false",
});
const route = element("select");
const caller = element("div");
const problem = element("p.problem", { role: "alert" });
const matches = element("ul.matches", { "aria-label": "Matches" });
const question = element("p");

/** A key belongs to a route and a caller, so its name alone is not enough. */
const more = element(
  "div.lookup",
  { hidden: true },
  matches,
  question,
  field("Route", route),
  caller,
  problem,
  element("div.actions", {}, element("button.primary", {}, "Find")),
);

/** The digits of a whole key id. */
const ID_LENGTH = 64;

/** @typedef {{ id: string, route: string, request: { key?: string | null } }} Key */

/**
 * `open` shows the key with an id. `shown` returns the keys in the list.
 *
 * A text like `1249` can be a client's key, the same key of another caller, and the start of an id. So
 * only a whole id opens a key at once. Otherwise the operator chooses.
 */
export function start(open, shown) {
  fill(form, text, element("button", {}, "Find"), more);
  route.addEventListener("change", showCaller);
  text.addEventListener("input", () => (more.hidden = true));
  form.addEventListener("keydown", (event) => {
    if (event.key === "Escape") more.hidden = true;
  });
  form.addEventListener("submit", async (event) => {
    event.preventDefault();
    problem.textContent = "";
    const wanted = text.value.trim();
    if (!wanted) return;
    if (more.hidden) await search(wanted);
    else await lookUp(wanted).then(found, (error) => fill(problem, capital(error.message), "."));
  });
  /** @param {string} wanted */
  const search = async (wanted) => {
    const named = shown().filter((key) => key.request.key === wanted);
    const { key, isAmbiguous } = await byId(wanted);
    if (text.value.trim() !== wanted) return;
    if (key && wanted.length === ID_LENGTH && !named.length) return found(key.id);
    fill(
      matches,
      named.map((it) => match(`A client sent the key ${wanted}`, it, found)),
      key && match(`A key id begins with ${wanted}`, key, found),
      isAmbiguous && element("li", {}, `Several key ids begin with ${wanted}. Type more digits.`),
    );
    question.textContent = `To find the key that a client sent as ${wanted}, name its route and its caller. The headers are used for this search only.`;
    ask();
  };
  const found = (id) => {
    more.hidden = true;
    open(id);
  };
}

/**
 * A key that the text can mean. `reason` says in which way.
 * @param {string} reason
 * @param {Key} key
 * @param {(id: string) => void} open
 * @returns {HTMLElement}
 */
function match(reason, key, open) {
  const name = key.request.key ? `key ${key.request.key}` : "its client’s key is not stored";
  return element(
    "li",
    {},
    element("button", { type: "button", click: () => open(key.id) }, reason),
    element("p.note", {}, `Id ${key.id.slice(0, 12)}, ${name}, ${requestOf(key)}`),
  );
}

function ask() {
  const names = protectedRoutes().map(({ name }) => name);
  fill(
    route,
    names.map((name) => element("option", {}, name)),
  );
  showCaller();
  more.hidden = false;
  more.scrollIntoView({ block: "nearest" });
  more.querySelector("input, select").focus();
}

/** The headers that identify a caller are often credentials. */
function showCaller() {
  const { scope = [] } = protectedRoutes().find(({ name }) => name === route.value) ?? {};
  const inputs = scope.map((name) =>
    field(name, element("input", { type: "password", name, autocomplete: "off" })),
  );
  fill(caller, inputs);
}

async function lookUp(key) {
  // An optional part of the scope stays empty if the caller didn't send it.
  const inputs = [...caller.querySelectorAll("input")].filter(({ value }) => value);
  const scope = Object.fromEntries(inputs.map(({ name, value }) => [name, value]));
  return (await post("keys/lookup", { route: route.value, key, scope })).id;
}

/**
 * The only key whose id begins with these digits, or whether there are several.
 * @param {string} digits
 * @returns {Promise<{ key?: Key, isAmbiguous?: boolean }>}
 */
async function byId(digits) {
  if (!/^[0-9a-f]{4,64}$/i.test(digits)) return {};
  return get(`keys/${digits}`).then(
    (key) => ({ key }),
    (error) => ({ isAmbiguous: error.status === 400 }),
  );
}
