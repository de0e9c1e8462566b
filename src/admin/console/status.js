// The status line, and the ledger behind the gateway.

import { get } from "./api.js";
import { dot, element, find, table, update, write } from "./dom.js";
import { short, span } from "./time.js";
import { capital, several } from "./words.js";

let status = null;
let ledger = null;
let isAway = false;

export function showStatus(next) {
  status = next;
  showLine();
  update(
    find("version"),
    element("span", {}, `oncegate ${status.version}`),
    element("span", {}, "Times are in UTC, like those of the log."),
    element("button.link.for-present", { type: "button", click: saveDescription }, "API (openapi.json)"),
    // Leaving this page would drop its token.
    element("a.for-present", { href: "metrics", target: "_blank" }, "Metrics"),
  );
}

/** @param {boolean} next whether the page gets no news from the gateway */
export function showAway(next) {
  isAway = next;
  showLine();
}

/** A link can't send the token, so the page reads the file, and hands it to the browser. */
async function saveDescription() {
  write(find("unsaved"), "");
  try {
    const text = JSON.stringify(await get("openapi.json"), null, 2);
    const href = URL.createObjectURL(new Blob([text], { type: "application/json" }));
    element("a", { href, download: "openapi.json" }).click();
    URL.revokeObjectURL(href);
  } catch (error) {
    write(find("unsaved"), `${capital(error.message)}.`);
  }
}

export function showLedger(next) {
  ledger = next;
  showLine();
  const { servers, sessions, trouble, place } = ledger;
  const serverRows = servers.map((server) => [
    [dot(server.serves ? "good" : "bad"), server.address],
    server.trouble
      ? element("span.problem", {}, server.trouble === trouble ? "not usable" : server.trouble)
      : server.mode,
    short(server.round_trip_seconds),
  ]);
  const sessionRows = sessions.map((session) => [
    [dot(MOODS[session.state]), `${session.slot} ${session.state}`],
    lease(session),
    session.attempts,
  ]);
  update(
    find("ledger"),
    element("p", {}, dot(trouble ? "bad" : "good"), place, trouble && [": ", unusable()]),
    servers.length > 0 && table(["Server", "Role", "Round trip#"], serverRows),
    sessions.length > 0 && table(["Session", "Lease", "Keys#"], sessionRows),
  );
  if (!isCalm.matches) shrinkLeases(sessions);
}

/** The banner has the reason. */
const unusable = () => element("span.problem", {}, "not usable");

const MOODS = { connected: "good", suspended: "warn", lost: "bad" };

const isCalm = matchMedia("(prefers-reduced-motion: reduce)");

/** How long the gateway can still rely on a session's locks. */
function lease({ lease_seconds: left, timeout_seconds: timeout }) {
  const share = Math.min(1, left / timeout);
  const rest = element(share < 0.3 ? "span.low" : "span");
  rest.style.width = `${share * 100}%`;
  const bar = element("span.bar", { "aria-hidden": "true" }, rest);
  return element("span.lease", {}, bar, `${left.toFixed(1)} s`);
}

/** The bars shrink until the next news. */
function shrinkLeases(sessions) {
  find("ledger")
    .querySelectorAll(".bar > span")
    .forEach((rest, at) => {
      for (const earlier of rest.getAnimations()) earlier.cancel();
      rest.animate({ width: [rest.style.width, "0%"] }, sessions[at].lease_seconds * 1000);
    });
}

function showLine() {
  if (!status) return;
  const { gateway, ready, trouble, operator, role, uptime_seconds: uptime } = status;
  const used = status.store_used_percent;
  const fact = (name, ...value) =>
    element("div", { "data-id": name }, element("dt", {}, name), element("dd", {}, value));
  const reason = trouble === status.ledger_trouble ? "" : `: ${trouble}`;
  const state = ready ? " ready" : element("span.problem", {}, ` not ready${reason}`);
  const name = element("b", {}, gateway);
  const health = isAway
    ? fact("Gateway", dot("bad"), name, element("span.problem", {}, " state unknown"))
    : [
        fact("Gateway", dot(ready ? "good" : "bad"), name, state),
        ledger && fact("Ledger", ledger.ledger === "zookeeper" ? quorum(ledger) : store(ledger)),
        Number.isInteger(used) && fact("Store", fullness(used)),
        fact("Running for", span(uptime)),
      ];
  update(
    find("facts"),
    health,
    operator &&
      fact("Signed in as", element("b", {}, operator), element("span.note", {}, ` (${role})`)),
  );
}

/** The threshold of the alert `OncegateStoreNearlyFull`. */
const NEARLY_FULL_PERCENT = 80;

/** @param {number} percent of the size at which the store refuses new keys */
function fullness(percent) {
  const text = `${percent} % full`;
  if (percent >= 100) return [dot("bad"), element("b.problem", {}, `${text}, refuses new keys`)];
  return [dot(percent < NEARLY_FULL_PERCENT ? "good" : "warn"), text];
}

/** The kind of the ledger, and the one server that the gateway uses, if it has any. */
function store({ usable, ledger: kind, servers }) {
  if (!usable) return [dot("bad"), unusable()];
  const used = servers.find(({ serves }) => serves);
  const time = used?.round_trip_seconds ? `, ${short(used.round_trip_seconds)}` : "";
  return [dot("good"), kind, used && element("span.note", {}, ` ${used.address}${time}`)];
}

/** The servers that vote, and how many of them work. */
function quorum({ servers, usable }) {
  const voting = servers.filter(({ mode }) => mode !== "observer");
  const working = voting.filter(({ serves }) => serves);
  const leader = working.find(({ mode }) => mode === "leader");
  const dots = element(
    "span.dots",
    {},
    voting.map(({ serves }) => dot(serves ? "good" : "bad")),
  );
  if (!usable) return [dots, unusable()];
  return [
    dots,
    `${working.length} of ${several(voting.length, "server")}`,
    leader &&
      element("span.note", {}, ` leader ${leader.address}, ${short(leader.round_trip_seconds)}`),
  ];
}
