// Shows one key: what happened to it, and what a person can decide about it.

import { Refused, get } from "./api.js";
import { releaseOfCompleted } from "./completed.js";
import { changes, decided, decision, isDecidable } from "./decide.js";
import { copied, element, fill, find, update, write } from "./dom.js";
import { hasDraft } from "./drafts.js";
import { pointAt } from "./focus.js";
import { openDialog } from "./history.js";
import { referencesToCopy } from "./references.js";
import { story } from "./story.js";
import { age, day } from "./time.js";
import { aboutWatched } from "./watched.js";
import {
  awaitsRetry,
  badgeOf,
  capital,
  causeInFull,
  nameOf,
  releaseCondition,
  requestOf,
  retriesGet,
  several,
} from "./words.js";

/** Milliseconds between two looks at the open key. */
const REFRESH = 3000;

const AWAY = "This page gets no news from the gateway, so the key may have changed.";

const NOT_STORED = "The body was too large to store, or a limit on stored responses was reached.";

const dialog = find("key");
let current = null;
let handlers = null;

/** `done` gets the id of a key that was decided, and `next` returns the next one that needs a decision. */
export function start(given) {
  handlers = given;
  dialog.addEventListener("close", () => {
    // The event comes late, so the next key can be open already.
    if (!dialog.open) current = null;
  });
  dialog.addEventListener("mousedown", (event) => {
    // The sheet's own scroll bar and its empty end have the same target.
    const isBeside = event.target === dialog && event.clientX < dialog.getBoundingClientRect().left;
    if (!isBeside) return;
    event.preventDefault();
    if (!hasDraft(dialog)) dialog.close();
  });
}

/** Opens a key. `action` also opens the form of a decision: `resolve` or `release`. */
export function show(id, action) {
  current = new Sheet(id);
  current.open(action);
}

class Sheet {
  /** The key as the person has seen it. A decision is about this attempt and no other. */
  #looked = null;
  /** Whether there is a form or a button whose meaning depends on `#looked`. */
  #isDeciding = false;
  /** Decisions that were sent from here, and that the gateway has neither confirmed nor refused. */
  #unconfirmed = 0;
  #badge = element("p");
  #title = element("h2", { id: "key-title" }, "Reading the key…");
  #request = element("p");
  #cause = element("p.cause");
  #condition = element("p.cause");
  #decide = element("div.decide");
  #story = element("div");
  #details = element("div");

  constructor(id) {
    this.id = id;
  }

  async open(action) {
    const close = element(
      "button.close",
      { type: "button", "aria-label": "Close", click: () => dialog.close() },
      "×",
    );
    const about = [this.#request, this.#cause, this.#condition];
    const head = element("header", {}, this.#badge, this.#title, about);
    const heading = (text) => element("h3", {}, text);
    const away = element("p.warning.for-away", {}, AWAY);
    const body = element(
      "div",
      {},
      this.#decide,
      heading("What happened"),
      this.#story,
      heading("Details"),
      this.#details,
    );
    const fail = (reason) => {
      write(this.#title, "This key can’t be shown");
      write(this.#request, reason);
      body.hidden = !this.#looked;
    };
    fill(dialog, element("article", {}, close, head, away, body));
    openDialog(dialog, this.id);
    close.focus();
    if (!/^[0-9a-f]+$/i.test(this.id)) return fail("The link has no key id. Search for the payment instead.");
    try {
      const key = await get(`keys/${this.id}`);
      this.id = key.id;
      await this.#look(key, action);
    } catch (error) {
      if (!(error instanceof Refused)) throw error;
      fail(`${capital(error.message)}.`);
    }
    this.#follow();
  }

  async #follow() {
    while (current === this) {
      await new Promise((resolve) => setTimeout(resolve, REFRESH));
      // The status line says why a gateway refuses to answer.
      await this.#refresh().catch((error) => error instanceof Refused || reportError(error));
    }
  }

  /** Takes the key as what the person has seen, and offers a decision about it. */
  async #look(key, action) {
    if (key.fencing_token !== this.#looked?.fencing_token) this.#unconfirmed = 0;
    this.#looked = key;
    this.#isDeciding = isDecidable(key);
    const end = {
      done: (after) => this.#done(after),
      changed: (now) => this.#changed(now),
      keepForm: () => (this.#isDeciding = false),
      sent: () => (this.#unconfirmed += 1),
      refused: () => (this.#unconfirmed -= 1),
    };
    const offer = () =>
      key.state === "unknown" ? decision(key, action, end) : releaseOfCompleted(key, end);
    fill(this.#decide, this.#isDeciding && offer());
    await this.#show(key);
  }

  async #refresh() {
    const before = this.#looked;
    if (current !== this || !before) return;
    const now = await this.#read();
    if (before !== this.#looked) return;
    const isSame = now.state === before.state && now.fencing_token === before.fencing_token;
    if (this.#isDeciding && !isSame) await this.#changed(now);
    else if (this.#isDeciding && awaitsRetry(before) && !awaitsRetry(now) && !hasDraft(dialog)) await this.#look(now);
    else await this.#show(now);
  }

  /** The key as it is now, or that it is gone. */
  async #read() {
    try {
      return await get(`keys/${this.id}`);
    } catch (error) {
      if (error.code !== "key-absent") throw error;
      return { id: this.id, state: "absent" };
    }
  }

  async #done(after) {
    this.#isDeciding = false;
    handlers.done(after.id, this.#looked);
    const wasCompleted = this.#looked.state === "completed";
    const next = handlers.next(after.id);
    fill(this.#decide, decided(after, { wasCompleted, next, show, close: () => dialog.close() }));
    await this.#showResult(after);
  }

  /** Shows what has changed since the person looked, instead of the form. */
  async #changed(known) {
    this.#isDeciding = false;
    const now = known ?? (await this.#read());
    const isSettled = ["absent", "completed"].includes(now.state);
    if (this.#looked.state === "unknown" && isSettled) handlers.done(now.id, this.#looked);
    const again = () => (isDecidable(now) ? this.#look(now) : dialog.close());
    fill(this.#decide, changes(this.#looked, now, again, this.#unconfirmed > 0));
    await this.#showResult(now);
  }

  /** The form was long, so what takes its place can be far above the screen. */
  async #showResult(key) {
    const shown = this.#show(key);
    if (current === this) dialog.scrollTop = 0;
    pointAt(this.#decide, this.#decide.querySelector("button"));
    await shown;
  }

  /** The head comes first, so that it can't push a form or a result off the screen later. */
  async #show(key) {
    this.#showHead(key);
    const past = await get(`keys/${this.id}/events`);
    update(this.#story, story(past, key.response?.replayable === true));
    // Only its story is left of a key that somebody has freed.
    if (key.state !== "absent") update(this.#details, details(key, past.znode_path));
  }

  #showHead(key) {
    const { since, state } = key;
    update(this.#badge, element("span.badge", ...badgeOf(key)), since && [" for ", age(since)]);
    write(this.#cause, state === "unknown" ? `${causeInFull(key.cause)} ${outlook(key)}` : aboutWatched(key));
    write(this.#condition, releaseCondition(key));
    if (state === "absent") return;
    // With the answer stored, the ledger may forget how the client named the key. The person still needs it.
    const { key: name, method, path } = this.#looked.request;
    if (name && !key.request.key && !key.response?.erased)
      Object.assign(key.request, { key: name, method, path });
    write(this.#title, nameOf(key));
    write(this.#request, requestOf(key));
  }
}

/** What an unknown outcome means for the person. */
const outlook = (key) =>
  awaitsRetry(key)
    ? `You need not decide. Until ${day(key.awaits_retry_until)}, a retry is sent with its ` +
      "receipt or key, so the payment runs once."
    : "The payment may have run.";

function details(key, path) {
  const { request, response, expires_at: expires } = key;
  const rows = [
    ["Idempotency key", request.key && copied(request.key)],
    ["Without a key", request.keyless && "An equal request runs again once this has expired."],
    ["References", referencesToCopy(key)],
    ["Key id", copied(key.id)],
    ["Route", key.route],
    ["Attempt", `${key.attempt}, with fencing token ${key.fencing_token}`],
    ["", key.earlier_attempt_may_have_run && "An earlier attempt may have run, too."],
    ["Not sent again", key.not_resent?.detail],
    ["Gateway", key.gateway],
    ["Request id", copied(key.request_id)],
    ["Trace id", key.trace_id && copied(key.trace_id)],
    ["Stored response", response && answer(response)],
    ["Each retry gets", response && !response.replayable && retriesGet(response)],
    ["Its headers", response?.headers.length > 0 && response.headers.join(", ")],
    ["Decided by", key.decided_by],
    ["Erased by", key.erased_by],
    ["Retries waiting", key.waiters > 0 && key.waiters],
    ["Expires", expires && day(expires)],
    ["In ZooKeeper", path && copied(path)],
    ["Compared body", request.compared_body],
  ];
  const row = ([name, value]) =>
    element("div", { "data-id": name }, element("dt", {}, name), element("dd", {}, value));
  return element("dl.details", {}, rows.filter(([, value]) => value).map(row));
}

const answer = ({ status, body_bytes: bytes, replayable, erased }) =>
  replayable
    ? `${status}, with a body of ${several(bytes, "byte")}`
    : `${status}. ${erased ? "An operator has erased it." : NOT_STORED}`;
