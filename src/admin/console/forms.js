// The forms for decisions about one key.

import { Refused, mayHaveHappened, post } from "./api.js";
import { element, write } from "./dom.js";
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
  statusField,
} from "./fields.js";
import { pointAt, whileBusy } from "./focus.js";
import { admin, capital, found, hasFound, quoted } from "./words.js";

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
    consequence(
      "Each retry gets the response that you write here. The payment does not run again.",
      "A stored response is final.",
    ),
    element("div.answer", {}, field("Status", status), field("Headers", headers)),
    field("Body", body, "what the API would have returned"),
  );
}

/** The payment did not run: frees the key. */
export function release(key, end) {
  const form = new Form(key, "release", end);
  return form.show(
    consequence("The next retry runs the payment.", "If it ran after all, it runs twice.", true),
    hasFound(key) && element("p.problem", {}, "Careful: the API knows something with this key."),
    beforeRelease([key]),
    confirmation(
      "I have checked at the API that this payment did not run.",
      element("small", {}, element("span.found", {}, found(key))),
    ),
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

  /**
   * `end` has what to call afterwards: `done` with the key as it is then, `changed`, or `keepForm` if
   * the form must stay although the key changes. `sent` and `refused` tell it whether a change can be this form's.
   */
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
      // The key can be free here while other gateways still replay it. Only a repetition ends that.
      if (state === "completed" && isOpen) this.end.keepForm();
      const reason = error instanceof Refused ? `${capital(error.message)}.` : "The gateway does not respond.";
      // The text of that code says itself what is open.
      const needsDoubt = isOpen && error.code !== "decision-not-stored";
      this.#problem.textContent = needsDoubt ? `${reason} The decision may or may not be stored.` : reason;
      pointAt(this.#problem, this.button);
    }
  }
}
