// The list of payments, with filters. It starts with the newest ones, which need no scan of the ledger.

import { Refused, get, getKeys } from "./api.js";
import { element, fill, find, idsInUse, update, write } from "./dom.js";
import { keyedRoutes, reasonOf } from "./gateway.js";
import { showRows, tableOf, timeOf } from "./rows.js";
import { STATES, capital } from "./words.js";

const PAGE = 15;
/** The gateway remembers no more of its newest keys. */
const LONG_PAGE = 100;

/** The filter for stored 5xx. The other filters are states. */
const FAILED = "5xx";
/** Pages that each refresh searches for them. They are rare, so most pages are empty. */
const MAX_FAILED_PAGES = 20;

const GONE =
  "The newest payments are no longer stored. A completed payment without a key is stored only for its route’s window.";

const rows = element("tbody", { id: "rows" });

let open = () => {};
let routes = [];
let state = "";
let route = "";
/** Whether somebody has asked for the keys of all gateways. */
let wantsAll = false;
/** The pages that somebody has asked for. Each refresh reads them again, so that nothing erased stays. */
let longPages = 0;

/** The ledger has a list of the unknown keys, and only it knows older failures. */
const isAlwaysAll = () => state === "unknown" || state === FAILED;
const isAll = () => isAlwaysAll() || (wantsAll && state !== "in_progress");
const choices = () => JSON.stringify([state, route, wantsAll, longPages]);

export function start(show) {
  open = show;
  fill(find("payments"), tableOf(rows, "Payments"));
  find("more-keys").addEventListener("click", () => {
    longPages += 1;
    refresh();
  });
  find("other-keys").addEventListener("click", () => {
    wantsAll = !wantsAll;
    chosen();
  });
  showFilters();
}

/** Offers the gateway's routes, if they have changed. */
export function showRoutes() {
  const now = keyedRoutes().map(({ name }) => name);
  if (JSON.stringify(now) === JSON.stringify(routes)) return;
  routes = now;
  showFilters();
}

/** Shows only keys in one state. */
export function only(wanted) {
  state = wanted;
  showFilters();
  find("filters").querySelector('[aria-pressed="true"]').focus({ preventScroll: true });
  find("keys").scrollIntoView({ block: "start" });
  return chosen();
}

/** Shows the stored 5xx of all routes. */
export function showFailed() {
  route = "";
  return only(FAILED);
}

function chosen() {
  longPages = 0;
  return refresh();
}

export async function refresh() {
  const asked = choices();
  try {
    const { keys, hasMore, hadKeys } = await (isAll() ? readAll() : readOwn());
    if (asked === choices()) render(keys, hasMore, emptyText(hasMore, hadKeys));
  } catch (error) {
    if (!(error instanceof Refused)) throw error;
    // An old list would look like one without new payments.
    if (asked === choices()) render([], false, `The payments can’t be read${reasonOf(error)}.`);
  }
}

async function readOwn() {
  const limit = longPages ? LONG_PAGE : PAGE;
  const isRunning = state === "in_progress";
  const path = isRunning ? "in-flight" : `newest?${new URLSearchParams({ route, limit })}`;
  const { keys, count } = await get(`keys/${path}`);
  const fits = (key) => (!state || key.state === state) && (!route || key.route === route);
  const wanted = [...keys, ...(isRunning ? [] : await pushedOut(keys))].filter(fits);
  if (!isRunning) wanted.sort((a, b) => timeOf(b).localeCompare(timeOf(a)));
  return { keys: wanted, hasMore: !isRunning && count > limit, hadKeys: count > 0 };
}

/** Reads the keys that somebody is using in the list, and whose places newer ones have taken. */
async function pushedOut(newest) {
  const ids = newest.length < PAGE ? [] : idsInUse(rows).filter((id) => !newest.some((key) => key.id === id));
  const keys = await Promise.all(ids.map((id) => get(`keys/${id}`).catch(() => null)));
  return keys.filter(Boolean);
}

async function readAll() {
  const query = {};
  if (state) query[state === FAILED ? "status" : "state"] = state;
  if (route) query.route = route;
  const maxPages = (longPages + 1) * (state === FAILED ? MAX_FAILED_PAGES : 1);
  const { keys, next } = await getKeys(query, PAGE + longPages * LONG_PAGE, { maxPages });
  // A key that changes between two pages can be on both.
  return { keys: [...new Map(keys.map((key) => [key.id, key])).values()], hasMore: Boolean(next) };
}

function showFilters() {
  const choose = (value) => () => {
    state = value;
    showFilters();
    chosen();
  };
  const choice = (value, text) =>
    element(
      "button.choice",
      { type: "button", "data-id": value, "aria-pressed": String(state === value), click: choose(value) },
      text,
    );
  const select = element(
    "select",
    {
      "aria-label": "Route",
      change: (event) => {
        route = event.target.value;
        chosen();
      },
    },
    element("option", { value: "" }, "All routes"),
    routes.map((name) => element("option", { value: name }, name)),
  );
  const states = ["in_progress", "unknown", "completed"];
  update(
    find("filters"),
    choice("", "All"),
    states.map((it) => choice(it, capital(STATES[it]))),
    choice(FAILED, "Stored 5xx"),
    routes.length > 1 && select,
  );
  if (routes.length > 1) find("filters").querySelector("select").value = routes.includes(route) ? route : "";
}

/** `hadKeys` is whether this gateway remembers payments, which the ledger may no longer have. */
function emptyText(hasMore, hadKeys) {
  const wanted = state === FAILED ? "has a stored 5xx" : `is ${STATES[state]}`;
  const where = hasMore || (!isAll() && state === "completed") ? " on this page" : "";
  if (state) return `No key ${wanted}${where}.`;
  if (hadKeys) return GONE;
  return isAll() ? `No keys${where}.` : "No new payments at this gateway.";
}

/** Whose keys the list has, and in which order. */
function source() {
  if (state === "unknown") return ["Newest payments", "Of all gateways."];
  if (isAll()) return ["Stored payments", "Of all gateways, in the order of the ledger."];
  if (state === "in_progress") return ["Running payments", "Only this gateway’s."];
  return ["Newest payments", "Only this gateway’s, since its start."];
}

function render(keys, hasMore, empty) {
  showRows(rows, keys, open);
  const [title, note] = source();
  write(find("keys-title"), title);
  write(find("keys-source"), note);
  write(find("other-keys"), wantsAll ? "List the newest" : "List all stored keys");
  find("other-keys").hidden = isAlwaysAll() || state === "in_progress";
  find("payments").hidden = keys.length === 0;
  find("no-keys").hidden = keys.length > 0;
  write(find("no-keys"), empty);
  find("more-keys").hidden = !hasMore;
  const isNameless = ({ request, response }) =>
    response && !response.erased && !request.key && !request.keyless;
  find("nameless").hidden = !keys.some(isNameless);
}
