// The searches that need no stored name: by a key's id, and by a key together with its caller.
// @ts-check

import { get, post } from "./api.js";
import { element, list, update, write } from "./dom.js";
import { field } from "./fields.js";
import { keyedRoutes } from "./gateway.js";
import { capital } from "./words.js";

const PLAIN = { autocomplete: "off", autocapitalize: "off", spellcheck: "false", required: true };

const id = element("input", { ...PLAIN, pattern: "\\s*[0-9a-fA-F]{4,64}\\s*" });
const key = element("input", PLAIN);
const route = element("select", { change: showCaller });
const caller = element("div.caller");

/**
 * Returns both forms, folded away.
 * @param {(id: string) => void} open
 * @returns {HTMLElement}
 */
export function start(open) {
  const byId = () => get(`keys/${id.value.trim()}`);
  const note = element("p.note", {}, "The caller’s headers are used for this search only.");
  return element(
    "details.lookup",
    {},
    element("summary", {}, "Other ways to search"),
    form(byId, open, "Find by id", field("Key id", id, "or its first digits")),
    form(byCaller, open, "Find by caller", [
      field("Client’s key", key),
      field("Route", route),
      caller,
      note,
    ]),
  );
}

/**
 * Fills in the text of the main search.
 * @param {string} text
 */
export function offer(text) {
  key.value = text;
  // An id goes into a URL, so a short number, which is more likely an order, is not offered.
  id.value = /^[0-9a-f]{12,64}$/i.test(text) ? text : "";
}

/**
 * @param {() => Promise<{ id: string }>} search
 * @param {(id: string) => void} open
 * @param {string} action
 * @param {unknown} fields
 */
function form(search, open, action, fields) {
  const problem = element("p.problem", { role: "alert" });
  const submit = (/** @type {Event} */ event) => {
    event.preventDefault();
    write(problem, "");
    search().then(
      (found) => open(found.id),
      (error) => write(problem, `${capital(error.message)}.`),
    );
  };
  return element("form", { submit }, fields, element("button", {}, action), problem);
}

export function showRoutes() {
  const names = keyedRoutes().map(({ name }) => name);
  if (route.dataset.names === names.join()) return;
  route.dataset.names = names.join();
  update(
    route,
    names.map((name) => element("option", {}, name)),
  );
  showCaller();
}

/** The headers that identify a caller are often credentials. */
function showCaller() {
  const { scope = [] } = keyedRoutes().find(({ name }) => name === route.value) ?? {};
  const input = (/** @type {string} */ name) =>
    field(name, element("input", { type: "password", name, autocomplete: "off" }));
  list(caller, scope, { id: String, version: () => "", create: input });
}

function byCaller() {
  // A part of the scope stays empty if the caller didn't send it.
  const inputs = [...caller.querySelectorAll("input")].filter(({ value }) => value);
  const scope = Object.fromEntries(inputs.map(({ name, value }) => [name, value]));
  return post("keys/lookup", { route: route.value, key: key.value.trim(), scope });
}
