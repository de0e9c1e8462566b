// The forms for decisions about one key.

import { Refused, mayHaveHappened, post } from "./api.js";
import { element, fill, write } from "./dom.js";
import { keepDraft } from "./drafts.js";
import {
  beforeRelease,
  bodyToStore,
  checkJson,
  command,
  confirmation,
  consequence,
  field,
  reasonAndName,
  releaseConsequence,
  statusField,
} from "./fields.js";
import { pointAt, whileBusy } from "./focus.js";
import { otherPayer } from "./payers.js";
import { admin, capital, found, quoted, subjectOf } from "./words.js";

/**
 * What a form tells its sheet. It calls `done` with the key as it is then, `changed`, or `keepForm` if the form
 * must stay although the key changes. `sent` and `refused` say whether a change can be this form's.
 * @typedef {object} End
 * @property {Function} done
 * @property {Function} changed
 * @property {Function} keepForm
 * @property {Function} sent
 * @property {Function} refused
 * @property {Function} reread
 * @property {(show: (key: any) => unknown) => HTMLElement} following shows a part anew while the attempt stays
 */

/** Refusals that say that the key is not what the person looked at. */
const CHANGED = ["key-changed", "key-in-progress", "key-absent"];
const LEFT_STATE = { unknown: "key-completed", completed: "key-not-completed" };

/** The payment ran: stores the answer for its retries. */
export function resolve(key, end) {
  const status = statusField();
  const headers = element("textarea", { rows: 1, spellcheck: "false" });
  headers.value = "Content-Type: application/json";
  const body = element("textarea", { rows: 4, spellcheck: "false", placeholder: '{"id": "ch_3"}' });
  const isJson = () => /^\s*content-type\s*:.*json/im.test(headers.value);
  const stored = () => bodyToStore(body.value, Number(status.value), isJson());
  // A response without a body has no type, but it can need other headers, like `Location`.
  const fits = (line) => line.trim() && (stored() || !/^\s*content-type\s*:/i.test(line));
  const lines = () => headers.value.split("\n").filter(fits);
  const form = new Form(key, "resolve", end);
  form.answer = () => ({
    status: Number(status.value),
    headers: lines().map((line) => {
      const [name, ...value] = line.split(":");
      return [name.trim(), value.join(":").trim()];
    }),
    body: stored(),
  });
  form.options = () => [
    `--status ${status.value}`,
    ...lines().map((line) => `--header ${quoted(line)}`),
    stored() ? "--body answer.json" : "--no-body",
  ];
  form.check = () => {
    checkJson(body, isJson());
    if (body.value.trim()) return "Store this response";
    return `Store ${status.value} ${stored() ? `with the body ${stored()}` : "without a body"}`;
  };
  return form.show(
    end.following(({ verdict }) => consequence(verdict.after_resolve.text, "You can't replace a stored response.")),
    element("div.answer", {}, field("Status", status), field("Headers", headers)),
    field("Body", body, "what the API would have returned"),
  );
}

/** The payment did not run: frees the key. */
export function release(key, end) {
  const form = new Form(key, "release", end);
  const override = element("div");
  /** The reason for which the gateway holds the release back. The box for one reason confirms no other. */
  let held;
  const careful = ({ release_held_back: now }) => {
    if (now?.reason !== held) fill(override, now && confirmation("Release the key despite this warning."));
    held = now?.reason;
    return now && element("p.problem.held-back", { role: "alert" }, `Careful: ${now.detail}.`);
  };
  form.answer = () => (held ? { confirm: held } : {});
  return form.show(
    end.following(releaseConsequence),
    end.following(careful),
    override,
    end.following((now) => beforeRelease([now])),
    confirmation(
      `I have checked at the API that this ${subjectOf([key])} did not run.`,
      end.following((now) => element("small.found", {}, found(now))),
    ),
    // It comes late, so above the box it would push that off a small screen.
    otherPayer(key),
  );
}

export class Form {
  /** What the API needs to know besides who decides and why, and the same for the command. */
  answer = () => ({});
  /** @type {() => string[]} */
  options = () => [];
  /** Checks the fields, and returns what the button says. */
  check = () => "Release the key";
  #signed = reasonAndName();
  #command = element("code");
  #problem = element("p.problem", { role: "alert" });

  constructor(key, action, end) {
    this.key = key;
    this.action = action;
    this.end = end;
    this.button = element(action === "release" ? "button.danger" : "button.primary");
  }

  show(...fields) {
    const submit = (event) => {
      event.preventDefault();
      whileBusy(this.button, () => this.#submit());
    };
    const form = element(
      "form",
      { submit, input: () => this.#update() },
      fields,
      this.#signed.fields,
      this.#problem,
      element("div.actions", {}, this.button),
      command(this.#command),
    );
    keepDraft(form, this.action, [this.key]);
    this.#update();
    return form;
  }

  #update() {
    write(this.button, this.check());
    const { reason, actor } = this.#signed.read();
    const { id, fencing_token: token } = this.key;
    const parts = [
      `oncegate keys ${this.action} --admin ${quoted(admin())} ${id}`,
      `--fencing-token ${token}`,
      ...this.options(),
      `--reason ${quoted(reason || "…")}`,
      actor && `--actor ${quoted(actor)}`,
    ];
    this.#command.textContent = parts.filter(Boolean).join(" \\\n  ");
  }

  async #submit() {
    this.#problem.textContent = "";
    const { id, fencing_token, state } = this.key;
    const decision = { ...this.#signed.read(), fencing_token, ...this.answer() };
    this.end.sent();
    try {
      this.end.done(await post(`keys/${id}/${this.action}`, decision));
    } catch (error) {
      const isOpen = mayHaveHappened(error);
      if (!isOpen) this.end.refused();
      if ([...CHANGED, LEFT_STATE[state]].includes(error.code)) return void this.end.changed();
      if (error.code === "release-held-back" && (await this.#showWarning())) return;
      // The key can be free here while other gateways still replay it. Only a repetition ends that.
      if (state === "completed" && isOpen) this.end.keepForm();
      const reason = error instanceof Refused ? `${capital(error.message)}.` : "The gateway does not respond.";
      // The text of that code says itself what is open.
      const needsDoubt = isOpen && error.code !== "decision-not-stored";
      this.#problem.textContent = needsDoubt ? `${reason} This page can’t tell whether the decision is stored.` : reason;
      pointAt(this.#problem, this.button);
    }
  }

  /** Reads the key, so that the form gets the warning for which the gateway has refused it. Returns whether it has. */
  async #showWarning() {
    await this.end.reread().catch((error) => error instanceof Refused || reportError(error));
    const warning = this.button.form?.querySelector(".held-back");
    if (!warning) return false;
    this.#problem.textContent = "The key was not released, because of a new warning above.";
    // The box doesn't get the focus, because a second press of a key must not tick it.
    pointAt(warning, this.button);
    return true;
  }
}
