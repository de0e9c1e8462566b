// The status line, and the ledger behind the gateway.

import { dot, element, fill, find, table, write } from "./dom.js";
import { short, span } from "./time.js";
import { several } from "./words.js";

let status = null;
let ledger = null;

export function showStatus(next) {
  status = next;
  showLine();
  showIgnored(status.keys_ignored, status.routes);
  fill(
    find("version"),
    element("span", {}, `oncegate ${status.version}`),
    element("span", {}, "Times are in UTC, like those of the log."),
    element("a", { href: "api/v1/openapi.json" }, "API"),
    element("a", { href: "metrics" }, "Metrics"),
  );
}

/**
 * Warns about requests whose key had no effect.
 * @param {Record<string, number>} counts by route
 * @param {{ name: string, mode?: string }[]} all the routes
 */
function showIgnored(counts, all) {
  const routes = Object.entries(counts).map(
    ([route, count]) => `${several(count, "request")} on route ${route}`,
  );
  const warning =
    `Idempotency keys were ignored in the last 15 minutes: ${routes.join(", ")}. ` +
    "Their retries run again. The log has an example with its path.";
  const modes = Object.entries(SWITCHED_OFF).flatMap(([mode, text]) => {
    const names = all.filter((route) => route.mode === mode).map(({ name }) => name);
    return names.length ? [`${text}: ${names.join(", ")}.`] : [];
  });
  write(find("ignored"), modes.concat(routes.length ? [warning] : []).join(" "));
}

const SWITCHED_OFF = {
  bypass: "Every retry runs again on bypassed routes",
  retire: "Retries of new keys run again on retired routes",
};

export function showLedger(next) {
  ledger = next;
  showLine();
  const { servers, sessions, trouble, place } = ledger;
  const serverRows = servers.map((server) => [
    [dot(server.serves ? "good" : "bad"), server.address],
    server.trouble ? element("span.problem", {}, server.trouble) : server.mode,
    short(server.round_trip_seconds),
  ]);
  const sessionRows = sessions.map((session) => [
    [dot(MOODS[session.state]), `${session.slot} ${session.state}`],
    lease(session),
    session.attempts,
  ]);
  fill(
    find("ledger"),
    trouble
      ? element("p.problem", {}, dot("bad"), `Not usable: ${trouble}`)
      : element("p", {}, dot("good"), place),
    servers.length > 0 && table(["Server", "Role", "Round trip#"], serverRows),
    sessions.length > 0 && table(["Session", "Lease", "Keys#"], sessionRows),
  );
}

const MOODS = { connected: "good", suspended: "warn", lost: "bad" };

const isCalm = matchMedia("(prefers-reduced-motion: reduce)");

/** How long the gateway can still rely on a session's locks. The bar shrinks until the next news. */
function lease({ lease_seconds: left, timeout_seconds: timeout }) {
  const share = Math.min(1, left / timeout);
  const rest = element(share < 0.3 ? "span.low" : "span");
  const width = `${share * 100}%`;
  rest.style.width = width;
  if (!isCalm.matches) rest.animate({ width: [width, "0%"] }, left * 1000);
  const bar = element("span.bar", { "aria-hidden": "true" }, rest);
  return element("span.lease", {}, bar, `${left.toFixed(1)} s`);
}

function showLine() {
  if (!status) return;
  const { gateway, ready, trouble, operator, role, uptime_seconds: uptime } = status;
  const fact = (name, ...value) =>
    element("div", {}, element("dt", {}, name), element("dd", {}, value));
  const state = ready ? " ready" : element("span.problem", {}, ` not ready: ${trouble}`);
  fill(
    find("facts"),
    fact("Gateway", dot(ready ? "good" : "bad"), element("b", {}, gateway), state),
    ledger && fact("Ledger", ledger.ledger === "zookeeper" ? quorum(ledger) : store(ledger)),
    ledger?.sessions.length > 0 &&
      fact("Leases", element("span.leases", {}, ledger.sessions.map(lease))),
    fact("Running for", span(uptime)),
    operator &&
      fact("Signed in as", element("b", {}, operator), element("span.note", {}, ` (${role})`)),
  );
}

/** The kind of the ledger, and the one server that the gateway uses, if it has any. */
function store({ usable, trouble, ledger: kind, servers }) {
  if (!usable) return [dot("bad"), element("span.problem", {}, trouble)];
  const used = servers.find(({ serves }) => serves);
  const time = used?.round_trip_seconds ? `, ${short(used.round_trip_seconds)}` : "";
  return [dot("good"), kind, used && element("span.note", {}, ` ${used.address}${time}`)];
}

/** The servers that vote, and how many of them work. */
function quorum({ servers, usable, trouble }) {
  const voting = servers.filter(({ mode }) => mode !== "observer");
  const working = voting.filter(({ serves }) => serves);
  const leader = working.find(({ mode }) => mode === "leader");
  const dots = element(
    "span.dots",
    {},
    voting.map(({ serves }) => dot(serves ? "good" : "bad")),
  );
  if (!usable) return [dots, element("span.problem", {}, trouble)];
  return [
    dots,
    `${working.length} of ${several(voting.length, "server")}`,
    working.length <= voting.length / 2 && element("b.problem", {}, " no quorum"),
    leader &&
      element("span.note", {}, ` leader ${leader.address}, ${short(leader.round_trip_seconds)}`),
  ];
}
