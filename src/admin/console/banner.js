// The one banner: payments are refused, or have less protection than usual. It shows the way out.
// @ts-check

import { element, find, list, withCode, write } from "./dom.js";
import { admin } from "./words.js";

/** @typedef {import("./words.js").Notice} Notice */

const reload = () => `Run \`oncegate reload --admin ${admin()}\`, and the same for each other gateway.`;

const KEEP_RUNNING =
  "Don’t restart the gateways, because they may hold responses that aren’t stored yet. " +
  "Don’t run `oncegate ledger init`, because with a new ledger every retry runs again.";

const AFTER_BYPASS = [
  "Search the API for payments that ran twice in the meantime, and undo the second run.",
  "Look up each unknown key before you release it, because its retry may have run in the meantime.",
];

/**
 * The way out, by the topic of a notice.
 * @type {Record<string, () => string[]>}
 */
const STEPS = {
  circuit: () => [
    "Search the log for `circuit breaker`. If only one operation fails, the line has its method and path.",
    "Repair the API. The breaker closes for an operation when one of its trials succeeds.",
    "Look up the payments of the unknown keys and the stored 5xx, because they may have run. Release only those that did not.",
  ],
  "circuit-of-caller": () => STEPS.circuit(),
  "ledger-down": () => [
    KEEP_RUNNING,
    "Run `oncegate doctor --config FILE` to see what the ledger lacks, and repair it. Payments then work again by themselves.",
    "If you can’t wait, write `mode: bypass` into `idempotency` of the routes that must work, and note the time. A client that retries can then pay twice.",
    reload(),
    "When the ledger works, write `mode: protect` and reload again.",
    ...AFTER_BYPASS,
  ],
  "ledger-unavailable": () => [
    KEEP_RUNNING,
    "Run `oncegate doctor --config FILE`, and search the log for `could not acquire the key` and `refusing requests`.",
  ],
  overloaded: () => [
    "Search the log for the limit.",
    "If the store is full, give it more room before you raise a limit. Never delete keys by hand, because their retries would run again.",
    "Raise the limit and reload. With a shared ledger, you can also add a gateway.",
  ],
  "verifier-unavailable": () => [
    "Don’t restart the gateways, because they would lose the issuer’s last keys. Don’t remove the verifier, or retries would run again.",
    "Run `oncegate doctor --config FILE`, and repair the service that `verifiers` names.",
  ],
  "upstream-unreachable": () => [
    "Look at the addresses under Upstreams on this page, and search the log for `circuit breaker`. Repair the API or the network.",
  ],
  bypass: () => ["When the ledger works, write `mode: protect` in place of `mode: bypass`.", reload(), ...AFTER_BYPASS],
  receipts: () => [
    "Stop the server that lacks the receipt middleware, or deploy the middleware to it.",
    "Look up the route’s unknown keys, and decide about all of them on this page. Other gateways may show them as awaiting a retry.",
    "Search the API for payments that ran twice, and undo the second run.",
    reload(),
  ],
  "expect-continue": () => [
    "Search the log for `the API contradicts a setting`. The line has the reason.",
    "Remove `expect_continue` from the route, and search the API for payments that ran twice.",
    reload(),
  ],
};

/** @param {Notice[]} notices those of the gateway's status */
export function show(notices) {
  const banner = /** @type {HTMLElement} */ (find("banner"));
  banner.dataset.mood = notices.some(({ mood }) => mood === "bad") ? "bad" : "warn";
  // Only the texts change, so that steps stay open while somebody follows them.
  list(banner, notices, { id: (/** @type {Notice} */ it) => it.topic, version: () => "", create });
  notices.forEach(({ title, text }, at) => {
    write(banner.children[at].querySelector("h2"), title);
    write(banner.children[at].querySelector("p"), text);
  });
}

/** @param {Notice} notice */
function create({ topic }) {
  const items = STEPS[topic]?.().map((step) => element("li", {}, withCode(step)));
  const summary = element("summary", {}, "What to do");
  const wayOut = items && element("details", {}, summary, element("ol", {}, items));
  return element("div", {}, element("h2"), element("p"), wayOut);
}
