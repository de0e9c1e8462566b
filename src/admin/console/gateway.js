// What the page knows about the gateway: its clock, its routes, its unknown keys, and the
// operator's role.

import { setClock } from "./time.js";

let routes = new Map();
let unknownKeys = null;

export function setGateway(status) {
  setClock(status);
  // The style sheet hides what the role doesn't allow. The API refuses it anyway.
  document.body.dataset.role = status.role;
  unknownKeys = status.unknown_keys;
  routes = new Map(status.routes.map((route) => [route.name, route]));
}

/** The routes whose requests need a key. */
export const protectedRoutes = () => [...routes.values()].filter((route) => route.protected);

/** Whether the gateway can ask the API about keys of this route. */
export const hasProbe = (route) => Boolean(routes.get(route)?.probe);

/** How many keys are unknown, as far as the gateway has counted them. */
export const countOfUnknown = () => unknownKeys ?? 0;
