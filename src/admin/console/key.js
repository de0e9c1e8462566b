// Shows one key: what happened to it, and what a person can decide about it.

import { Refused, get } from "./api.js";
import { releaseOfCompleted } from "./completed.js";
import { changes, decided, decision, isDecidable } from "./decide.js";
import { copied, element, fill, find, update, withCode, write } from "./dom.js";
import { hasDraft } from "./drafts.js";
import { pointAt } from "./focus.js";
import { openDialog } from "./history.js";
import { referencesToCopy } from "./references.js";
import { story, whoDecided } from "./story.js";
import { age, day } from "./time.js";
import { aboutWatched } from "./watched.js";
import { badgeOf, capital, causeInFull, nameOf, releaseCondition, requestOf, several } from "./words.js";

/** Milliseconds between two looks at the open key. */
const REFRESH = 3000;

const AWAY = "This page gets no news from the gateway, so the key may have changed.";

const UNSEEN_DECISION = "This gateway can’t tell who settled it, but that holds.";

const isSameAttempt = (one, other) => one.state === other.state && one.fencing_token === other.fencing_token;

const versionOf = ({ state, fencing_token: token, verdict }) => `${state} ${token} ${verdict?.retry.text}`;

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
  #wasRefused = false;
  /** The key as the sheet shows it, and the last version that had a verdict. */
  #shown = null;
  #stored = null;
  /** Shows the key after another change, if a result has taken the place of the form. */
  #showChange = null;
  /** Brings the result of a decision up to date. What a retry gets can change while the attempt stays. */
  #followResult = null;
  /** The parts of the forms that follow the looked-at attempt. */
  #parts = [];
  #body = element("div");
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
    fill(this.#body, this.#decide, heading("What happened"), this.#story, heading("Details"), this.#details);
    fill(dialog, element("article", {}, close, head, away, this.#body));
    openDialog(dialog, this.id);
    close.focus();
    if (!/^[0-9a-f]+$/i.test(this.id)) return this.#fail("The link has no key id. Search for the payment instead.");
    while (current === this && (await this.#load(action)) === "later") await pause();
    while (current === this && this.#looked) {
      await pause();
      // The status line says why a gateway refuses to answer.
      await this.#refresh().catch((error) => error instanceof Refused || reportError(error));
    }
  }

  /** Returns `later` if another try can succeed. */
  async #load(action) {
    try {
      const key = await get(`keys/${this.id}`);
      this.id = key.id;
      this.#body.hidden = false;
      await this.#look(key, action);
    } catch (error) {
      if (!(error instanceof Refused)) throw error;
      if (this.#looked) return null;
      // The ledger can come back, but a key that is absent or ambiguous needs another search.
      const canRecover = error.status >= 500;
      this.#fail(`${capital(error.message)}.${canRecover ? " This page keeps trying." : ""}`);
      return canRecover ? "later" : null;
    }
  }

  #fail(reason) {
    write(this.#title, "This key can’t be shown");
    write(this.#request, reason);
    this.#body.hidden = true;
  }

  /** Takes the key as what the person has seen, and offers a decision about it. */
  async #look(key, action) {
    if (key.fencing_token !== this.#looked?.fencing_token) this.#unconfirmed = 0;
    [this.#looked, this.#stored, this.#parts, this.#wasRefused] = [key, key, [], false];
    this.#isDeciding = isDecidable(key);
    this.#showChange = (now) => (now.verdict ? this.#look(now) : this.#show(now));
    this.#followResult = null;
    const end = {
      done: (after) => this.#done(after, "Decided."),
      settled: (after) => this.#done(after, "The key is settled."),
      changed: () => this.#changed(),
      keepForm: () => ([this.#isDeciding, this.#showChange] = [false, null]),
      sent: () => (this.#unconfirmed += 1),
      refused: () => ([this.#unconfirmed, this.#wasRefused] = [this.#unconfirmed - 1, true]),
      reread: () => this.#refresh(),
      following: (show) => {
        const part = element("span.following", {}, show(this.#stored));
        this.#parts.push((now) => update(part, show(now)));
        return part;
      },
    };
    const offer = () =>
      key.state === "unknown" ? decision(key, action, end) : releaseOfCompleted(key, key.verdict.release, end);
    fill(this.#decide, this.#isDeciding && offer());
    await this.#show(key);
  }

  async #refresh() {
    const [looked, shown] = [this.#looked, this.#shown];
    if (current !== this) return;
    const now = await this.#read();
    // A decision has come in between, so this reply can be older.
    if (looked !== this.#looked || !isSameAttempt(shown, this.#shown)) return;
    const needsPerson = looked.verdict.retry.code === "resent" && now.verdict?.retry.code !== "resent";
    if (this.#isDeciding && !isSameAttempt(now, looked)) await this.#changed(now);
    else if (this.#isDeciding && needsPerson && !hasDraft(dialog)) await this.#look(now);
    else if (this.#showChange && !isSameAttempt(now, shown)) await this.#showChange(now);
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

  async #done(after, title) {
    this.#isDeciding = false;
    handlers.done(after.id, this.#looked);
    const [before, next] = [this.#stored, handlers.next(after.id)];
    const options = { title, before, next, show, close: () => dialog.close() };
    fill(this.#decide, decided(after, options));
    let hasChanged = false;
    let said = versionOf(after);
    this.#showChange = null;
    this.#followResult = (now) => {
      // A screen reader reads the result again after each change.
      if (versionOf(now) === said) return;
      said = versionOf(now);
      hasChanged ||= !isSameAttempt(now, after);
      const again = hasChanged ? () => this.#look(now) : null;
      update(this.#decide, decided(now, { ...options, before: this.#stored, again }));
    };
    await this.#showResult(after);
  }

  /** Shows what has changed since the person looked, instead of the form. */
  async #changed(known) {
    this.#isDeciding = false;
    const [before, now] = [this.#looked, known ?? (await this.#read())];
    const isSettled = before.state === "unknown" && ["absent", "completed"].includes(now.state);
    if (isSettled) handlers.done(now.id, before);
    const { events } = await get(`keys/${this.id}/events`).catch(() => ({ events: [] }));
    // The reply to this sheet's own decision has come meanwhile, and says more.
    if (this.#decide.querySelector(".done")) return;
    const again = () => (isDecidable(now) ? this.#look(now) : dialog.close());
    const [isUnconfirmed, wasRefused] = [this.#unconfirmed > 0, this.#wasRefused];
    // The decision that stored the response of a completed key is older than this change.
    const later = events.filter(({ event }) => before.state !== "completed" || event !== "resolved");
    const winner = whoDecided(later, before.fencing_token) || (isSettled && wasRefused && UNSEEN_DECISION);
    const seen = { ...before, verdict: this.#stored.verdict };
    fill(this.#decide, changes(seen, now, again, { isUnconfirmed, wasRefused, decision: winner }));
    this.#showChange = (next) => this.#changed(next);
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
    this.#shown = key;
    if (key.verdict) this.#stored = key;
    if (isSameAttempt(key, this.#looked) && isDecidable(key)) for (const follow of this.#parts) follow(key);
    this.#followResult?.(key);
    this.#showHead(key);
    const past = await get(`keys/${this.id}/events`);
    update(this.#story, story(past, key.response?.replayable === true));
    // Only its story is left of a key that somebody has freed.
    if (key.state !== "absent") update(this.#details, details(key, past.znode_path));
  }

  #showHead(key) {
    const { since, state } = key;
    update(this.#badge, element("span.badge", ...badgeOf(key)), since && [" for ", age(since)]);
    update(this.#cause, withCode(meaning(key)));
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

const pause = () => new Promise((resolve) => setTimeout(resolve, REFRESH));

/** What has happened, whether it may have paid, and what a retry gets. Empty for a key that is gone. */
function meaning(key) {
  const { cause, verdict } = key;
  if (!verdict) return "";
  const happened = aboutWatched(key) || `${causeInFull(cause)} ${capital(verdict.paid.text)}.`;
  return `${happened} ${verdict.retry.text}`.trim();
}

function details(key, path) {
  const { request, response, expires_at: expires } = key;
  const rows = [
    ["Idempotency key", request.key && copied(request.key)],
    ["References", referencesToCopy(key)],
    ["Key id", copied(key.id)],
    ["Route", key.route],
    ["Attempt", `${key.attempt}, with fencing token ${key.fencing_token}`],
    ["Not sent again", key.not_resent?.detail],
    ["Gateway", key.gateway],
    ["Request id", copied(key.request_id)],
    ["Trace id", key.trace_id && copied(key.trace_id)],
    ["Stored response", response && answer(response)],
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
  `${status}, ${replayable ? `with a body of ${several(bytes, "byte")}` : erased ? "erased" : "without its body"}`;
