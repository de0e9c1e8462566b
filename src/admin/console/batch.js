// One key of a decision about many: sends the decision, and says what is known about its result.
// @ts-check

import { Refused, get, getOnce, mayHaveHappened, post } from "./api.js";
import { element, write } from "./dom.js";
import { bodyToStore, checkJson } from "./fields.js";
import { hasProbe } from "./gateway.js";
import { referencesInLine } from "./references.js";
import { whoDecided } from "./story.js";
import { capital, cause, nameOf, requestOf } from "./words.js";

/**
 * @typedef {import("./rows.js").Key & { fencing_token: number, release_held_back?: { detail: string } }} Key
 * @typedef {"resolve" | "release"} Action
 * @typedef {{ fields: object, status: number, isStopped: () => boolean }} Decision
 *
 * An `open` decision was sent, and may be stored. A `settled` key was decided, maybe by somebody else.
 * @typedef {"unsent" | "open" | "decided" | "settled" | "refused"} Outcome
 */

const MOODS = { unsent: "plain", open: "warn", decided: "good", settled: "warn", refused: "bad" };

const MAY_BE = { resolve: "May be stored", release: "May be released" };

export class Row {
  /** @type {Outcome} */
  outcome = "unsent";
  #action;
  #changed;
  #state;
  #body;
  /** Why the decision is open. */
  #doubt = "";

  /**
   * @param {Key} key
   * @param {Action} action
   * @param {(row: Row) => void} changed is called with each new outcome
   */
  constructor(key, action, changed) {
    this.key = key;
    this.#action = action;
    this.#changed = changed;
    const held = action === "release" && key.release_held_back;
    const state = held ? `Careful: ${held.detail}.` : cause(key.cause);
    this.#state = element("span.result", { "data-held": Boolean(held) }, state);
    const name = nameOf(key);
    this.#body = element("textarea", {
      rows: 1,
      spellcheck: "false",
      placeholder: 'Body, like {"id": "ch_3"}',
      "aria-label": `Body of the response for ${name}`,
      input: () => this.checkBody(),
    });
    const about = [` ${requestOf(key)}`, referencesInLine(key)];
    const title = element("span", {}, element("code", {}, name), about);
    this.item = element("li", {}, title, this.#state, action === "resolve" && this.#body);
  }

  checkBody() {
    checkJson(this.#body);
  }

  /** Shows that the turn of this key has not come. */
  showUnsent() {
    if (this.outcome === "unsent") write(this.#state, "Not sent");
  }

  /** @param {Decision} decision */
  async decide({ fields, status, isStopped }) {
    const { id, fencing_token } = this.key;
    const body = bodyToStore(this.#body.value.trim(), status);
    const headers = body ? [["Content-Type", "application/json"]] : [];
    const response = this.#action === "resolve" ? { status, headers, body } : {};
    try {
      if (this.#action === "release") await this.#askAgain();
      if (isStopped()) return this.#show("unsent", "Not sent");
      await this.#post(`keys/${id}/${this.#action}`, { ...fields, fencing_token, ...response });
      this.#show("decided", this.#action === "release" ? "Released" : "Stored");
    } catch (error) {
      await this.#fail(/** @type {Error & { code?: string }} */ (error));
    }
  }

  /**
   * The payment can have appeared at the API since the gateway asked. The gateway then holds the release back,
   * as it does if this question fails.
   */
  async #askAgain() {
    const { id, route } = this.key;
    try {
      if (hasProbe(route)) await this.#post(`keys/${id}/ask`, {});
    } catch (error) {
      // The question needs the credentials of the caller, or a reference that the request lacked.
      if (/** @type {{ code?: string }} */ (error).code !== "cannot-ask") throw error;
    }
  }

  /**
   * Each of these requests can change the key. With `release_after`, even the question frees it.
   * @param {string} path
   * @param {object} body
   */
  #post(path, body) {
    this.#show("open", `${MAY_BE[this.#action]}: waiting for the gateway.`);
    return post(path, body);
  }

  /** @param {Error & { code?: string }} error */
  async #fail(error) {
    // A browser repeats a request whose connection broke, so this can be the reply to the second copy.
    if (this.#action === "release" && error.code === "key-absent") {
      return this.#showSettled("It was free already.");
    }
    if (this.#action === "resolve" && error.code === "key-completed") {
      return this.#showSettled("It has a stored response already, which may not be yours.");
    }
    if (this.outcome !== "open" || !mayHaveHappened(error)) return this.#show("refused", `${capital(error.message)}.`);
    this.#doubt = `${MAY_BE[this.#action]}: ${error instanceof Refused ? error.message : "the gateway’s reply was lost"}.`;
    this.#show("open", this.#doubt);
  }

  /**
   * Adds whose decision holds, if the gateway knows.
   * @param {string} text
   */
  async #showSettled(text) {
    this.#show("settled", text);
    const past = await getOnce(`keys/${this.key.id}/events`).catch(() => null);
    const decision = past && whoDecided(past.events, this.key.fencing_token);
    if (decision) this.#show("settled", `${text} ${decision}`);
  }

  /** Reads a key whose decision is open, to see what became of it. Waits as long as the gateway is away. */
  async lookAgain() {
    const now = await get(`keys/${this.key.id}`).catch(({ code }) => code === "key-absent" && { state: "absent" });
    if (!now) return;
    const isRelease = this.#action === "release";
    if (now.state === "absent") {
      if (isRelease) await this.#showSettled("Free now, although the gateway did not confirm it.");
      else this.#show("open", `${this.#doubt} The key is free now. ${this.key.verdict.after_release.text}`);
    } else if (now.fencing_token !== this.key.fencing_token) {
      this.#show("open", `${this.#doubt} Another attempt has begun since, so look at the key.`);
    } else if (now.state === "completed") {
      const stored = `It has a stored ${now.response?.status ?? "response"} now`;
      if (isRelease) this.#show("refused", `Not released. ${stored}.`);
      else await this.#showSettled(`${stored}, which may not be yours.`);
    } else {
      this.#show("open", `${this.#doubt} The key had not changed afterwards. If it stays in the list, decide again.`);
    }
  }

  /**
   * @param {Outcome} outcome
   * @param {string} text
   */
  #show(outcome, text) {
    this.outcome = outcome;
    this.item.dataset.mood = MOODS[outcome];
    this.#state.removeAttribute("data-held");
    write(this.#state, text);
    this.#changed(this);
  }
}
