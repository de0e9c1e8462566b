// Calls the API. Asks for a token if the gateway needs it, and reconnects if the gateway is away.

import { askForToken } from "./token.js";

/** The gateway refused a request, and said why. */
export class Refused extends Error {
  constructor({ status, code, detail }) {
    super(detail);
    Object.assign(this, { status, code });
  }
}

/** There was no answer. The gateway may have carried out the request or not. */
export class Unreachable extends Error {}

/**
 * Whether a request that has failed may have been carried out. A proxy in front of the gateway turns a
 * lost reply into a 5xx, and a reply can break off after its status.
 */
export const mayHaveHappened = (error) =>
  !(error instanceof Refused) || error.status >= 500 || (error.status >= 200 && error.status < 400);

/** Milliseconds until a gateway that doesn't answer counts as away. */
const TIMEOUT = 15_000;
/** The same for a decision. The ledger may first wait until a session has certainly expired. */
const DECISION_TIMEOUT = 60_000;
const RETRY = 1_000;

/** The API's largest page of keys. */
export const MAX_PAGE = 1000;
/** Keys that `getKeys` sets apart before it stops reading. */
const MAX_APART = 10_000;

/** Only in memory: a reload asks for it again. */
let token = null;
/** Whether an SSO proxy has signed the operator in. It does so again only for a whole page. */
let isSso = false;
let asking = null;
let reconnecting = null;
let report = () => {};

/** Passes what happens to the connection to `listener`: `lost`, `starting`, `refused`, `locked` or `back`. */
export function onConnection(listener) {
  report = listener;
}

/** Reads from the API. Waits as long as the gateway is away. */
export async function get(path) {
  for (let isRepeated = false; ; isRepeated = true) {
    try {
      return await request(path);
    } catch (error) {
      if (!isAway(error)) throw error;
      await (reconnecting ??= reconnect().finally(() => (reconnecting = null)));
      // The gateway can respond to everything but this request.
      if (isRepeated) await pause();
    }
  }
}

/** Reads from the API, and fails if the gateway is away. */
export const getOnce = (path) => request(path);

const pause = () => new Promise((resolve) => setTimeout(resolve, RETRY));

/**
 * Reads up to `limit` keys. A page can be short, even empty, although more keys follow. Keys that fit
 * `isApart` don't count, and are returned in `apart`. With any of those, `keys` can exceed the limit.
 */
export async function getKeys(query, limit, { isApart, maxPages = Infinity } = {}) {
  const wanted = new URLSearchParams({ ...query, explain: "true" });
  const keys = [];
  const apart = [];
  let next = null;
  let pages = 0;
  let unreadable = 0;
  do {
    wanted.set("limit", apart.length ? MAX_PAGE : limit - keys.length);
    if (next) wanted.set("after", next);
    const page = await get(`keys?${wanted}`);
    for (const key of page.keys) (isApart?.(key) ? apart : keys).push(key);
    next = page.next;
    pages += 1;
    unreadable += page.unreadable.length;
  } while (next && keys.length < limit && apart.length < MAX_APART && pages < maxPages);
  return { keys, apart, next, unreadable };
}

/** Sends something to the API, once. */
export const post = (path, body) => request(path, body);

/**
 * Sends something to the API, and passes each line of its answer to `onLine`. It has no time limit:
 * `signal` ends it.
 */
export async function stream(path, body, signal, onLine) {
  const response = await authorized(path, body, signal);
  if (!response.ok) throw refusal(response, await response.json().catch(() => null));
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = ""; ; ) {
    const { done, value } = await reader.read().catch(unreachable);
    if (done) return;
    const lines = (rest + value).split("\n");
    rest = lines.pop();
    for (const line of lines) if (line) onLine(JSON.parse(line));
  }
}

async function request(path, body) {
  const response = await authorized(path, body);
  const answer = await response.json().catch(() => null);
  if (!response.ok || !answer) throw refusal(response, answer);
  if (path === "status") isSso = token === null && Boolean(answer.operator?.startsWith("sso:"));
  return answer;
}

const refusal = ({ status }, answer) =>
  new Refused({
    status,
    code: answer?.code ?? "no-json",
    detail: answer?.detail ?? `the response has the status ${status} and is not from the API`,
  });

/** Repeats a request until the gateway accepts the token. */
async function authorized(path, body, signal) {
  for (;;) {
    const sent = token;
    const response = await send(path, body, sent, signal);
    if (isSso && (response.status === 401 || response.type === "opaqueredirect")) {
      const detail = "your session has ended, so reload the page to sign in again";
      throw new Refused({ status: 401, code: "signed-out", detail });
    }
    if (response.status !== 401) return response;
    if (token === sent) await (asking ??= signIn().finally(() => (asking = null)));
  }
}

async function signIn() {
  report("locked");
  token = await askForToken(token !== null);
}

function send(path, body, sent, signal) {
  const headers = sent === null ? {} : { Authorization: `Bearer ${sent}` };
  const timeout = body === undefined ? TIMEOUT : DECISION_TIMEOUT;
  const options = { headers, cache: "no-store", signal: signal ?? AbortSignal.timeout(timeout) };
  if (isSso) options.redirect = "manual";
  if (body !== undefined) {
    Object.assign(options, { method: "POST", body: JSON.stringify(body) });
    headers["Content-Type"] = "application/json";
  }
  return fetch(new URL(`api/v1/${path}`, document.baseURI), options).catch(unreachable);
}

function unreachable(cause) {
  throw new Unreachable("the gateway does not respond", { cause });
}

const isAway = (error) => error instanceof Unreachable || isStarting(error);
const isStarting = (error) => error.status === 503 && error.message.includes("is starting");

async function reconnect() {
  report("lost");
  for (;;) {
    try {
      report("back", await request("status"));
      return;
    } catch (error) {
      if (!isAway(error)) return report("refused", error);
      report(isStarting(error) ? "starting" : "lost");
      await pause();
    }
  }
}
