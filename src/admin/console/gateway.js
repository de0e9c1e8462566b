// What the page knows about the gateway: its clock, its routes, its unknown keys, and the
// operator's role.

import { setClock } from "./time.js";

let routes = new Map();
let unknownKeys = null;
let awaitingKeys = null;
let ledgerTrouble = null;

export function setGateway(status) {
  setClock(status);
  // The style sheet hides what the role doesn't allow. The API refuses it anyway.
  document.body.dataset.role = status.role;
  ledgerTrouble = status.ledger_trouble;
  unknownKeys = status.unknown_keys;
  awaitingKeys = status.keys_awaiting_retry;
  routes = new Map(status.routes.map((route) => [route.name, route]));
}

export const isLedgerDown = () => Boolean(ledgerTrouble);

/** Ends a sentence about a refusal of the API. If the ledger is down, the banner has the details. */
export const reasonOf = (error) =>
  ledgerTrouble && error.status === 503 ? " while the ledger is down" : `: ${error.message}`;

/** The routes that can have keys, including retired, bypassed and watched ones. */
export const keyedRoutes = () =>
  [...routes.values()].filter((route) => route.protected || route.mode || route.watched);

/** Whether the gateway can ask the API about keys of this route. */
export const hasProbe = (route) => Boolean(routes.get(route)?.probe);

/**
 * How many unknown keys need a decision, and how many await a retry. The gateway counts keys that it
 * has not read as the former. `seen` is the number of the latter that this page has read.
 */
export function countsOfUnknown(seen) {
  const awaiting = Math.max(awaitingKeys ?? 0, seen);
  return { undecided: (unknownKeys ?? 0) + (awaitingKeys ?? 0) - awaiting, awaiting };
}
