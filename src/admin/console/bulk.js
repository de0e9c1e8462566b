// Decides about many keys with one reason, and shows the result of each.

import { Row } from "./batch.js";
import { element, fill, find, write } from "./dom.js";
import { keepDraft } from "./drafts.js";
import {
  beforeRelease,
  command,
  confirmation,
  consequence,
  field,
  reasonAndName,
  statusField,
  warningIfEarly,
} from "./fields.js";
import { pointAt } from "./focus.js";
import { openDialog } from "./history.js";
import { admin, quoted, routesNamed, several, subjectOf } from "./words.js";

const dialog = find("bulk");

/** Decisions at once. Browsers open 6 connections to a gateway, and the rest of the page needs one. */
const MAX_AT_ONCE = 5;

/** The sentence of a verdict that `pick` chooses. If it differs between the keys, each is named with its routes. */
function ofAll(keys, pick) {
  const byText = [...Map.groupBy(keys, ({ verdict }) => pick(verdict))];
  if (byText.length === 1) return byText[0][0];
  const routesOf = (some) => routesNamed([...new Set(some.map(({ route }) => route))]);
  return byText.map(([text, some]) => `On ${routesOf(some)}: ${text}`).join(" ");
}

/** Like `These 3 payments`. */
const these = (keys) => (keys.length === 1 ? `This ${subjectOf(keys)}` : `These ${several(keys.length, subjectOf(keys))}`);

/** What differs between the two decisions. */
const ACTIONS = {
  resolve: {
    title: (keys) => `${these(keys)} ran`,
    button: (count) => `Store ${several(count, "response")}`,
    result: (count) => `Stored ${several(count, "response")}.`,
    doubt: "may be stored",
    settled: (count) => `${several(count, "key has", "keys have")} a stored response that may not be yours.`,
    fields: (status, keys) => [
      consequence(ofAll(keys, (it) => it.after_resolve.text), "Stored responses are final."),
      element("div.short", {}, field("Status of all responses", status)),
      element("p.note", {}, "An empty body is stored as {}, unless the status has no body."),
    ],
    option: "--answers answers.txt",
    file: "Each line of answers.txt is ID TOKEN: STATUS BODY, with the key's fencing token.",
  },
  release: {
    title: (keys) => `${these(keys)} did not run`,
    button: (count) => `Release ${several(count, "key")}`,
    result: (count) => `Released ${several(count, "key")}.`,
    doubt: "may be released",
    settled: (count) => `${several(count, "key is", "keys are")} free by a decision that may not be yours.`,
    fields: (_status, keys) => [
      consequence(ofAll(keys, (it) => it.after_release.text), ofAll(keys, (it) => it.release.risk), true),
      beforeRelease(keys),
      confirmation(`I have checked at the API that none of these ${subjectOf(keys)}s ran.`),
    ],
    option: "--ids keys.txt",
    file: "Each line of keys.txt is ID TOKEN, with the key's fencing token.",
  },
};

/** The keys that need another look come first in the result. */
const ORDER = ["open", "settled", "refused", "unsent", "decided"];

/** Opens the form for a decision about `keys`. `done` gets the id of each key that was decided, and that key. */
export function start(action, keys, done) {
  const { form } = new Batch(action, keys, done);
  fill(dialog, form);
  openDialog(dialog);
}

class Batch {
  #texts;
  #rows;
  /** Afterwards the result is shown, and late replies still change it. */
  #isRunning = false;
  #wasStopped = false;
  #status = statusField();
  #signed = reasonAndName();
  #list = element("ul.batch", { tabindex: 0, "aria-label": "Keys" });
  #progress = element("progress", { value: 0, "aria-label": "Progress", hidden: true });
  #result = element("p.outcome", { role: "status" });
  #button;
  #close = element("button", { type: "button", click: () => this.#stopOrClose() }, "Cancel");

  constructor(action, keys, done) {
    const texts = ACTIONS[action];
    const changed = ({ key, outcome }) => {
      if (outcome === "decided" || outcome === "settled") done(key.id, key);
      if (!this.#isRunning) write(this.#result, this.#summary());
    };
    this.#texts = texts;
    this.#rows = keys.map((key) => new Row(key, action, changed));
    this.#progress.max = keys.length;
    this.#button = element(action === "release" ? "button.danger" : "button.primary", {}, texts.button(keys.length));
    const text = `oncegate keys ${action} --admin ${quoted(admin())} ${texts.option} --reason …`;
    this.form = element(
      "form",
      { submit: (event) => this.#run(event) },
      element("h2", { id: "bulk-title" }, texts.title(keys)),
      texts.fields(this.#status, keys),
      warningIfEarly(keys),
      fill(this.#list, this.#rows.map(({ item }) => item)),
      this.#signed.fields,
      this.#progress,
      this.#result,
      element("div.actions", {}, this.#button, this.#close),
      command(element("code", {}, text), element("p.note", {}, texts.file)),
    );
    keepDraft(this.form, action, keys);
    for (const row of this.#rows) row.checkBody();
  }

  async #run(event) {
    event.preventDefault();
    this.#isRunning = true;
    const isStopped = () => this.#wasStopped || !dialog.open;
    const decision = { fields: this.#signed.read(), status: Number(this.#status.value), isStopped };
    for (const input of this.form.querySelectorAll("input, textarea")) input.disabled = true;
    this.#button.hidden = true;
    this.#progress.hidden = false;
    write(this.#close, "Stop");
    // A second press of Enter must not stop the work, so the button doesn't get the focus.
    this.#result.tabIndex = -1;
    write(this.#result, `0 of ${this.#rows.length}`);
    pointAt(this.#close, this.#result);
    // Escape and Back stop the work, too, and the person must see how far it came.
    dialog.onclose = () => {
      openDialog(dialog);
      this.#stopOrClose();
    };
    const waiting = [...this.#rows];
    const decideNext = async () => {
      while (waiting.length && !isStopped()) {
        await waiting.shift().decide(decision);
        this.#progress.value += 1;
        if (this.#isRunning) write(this.#result, `${this.#progress.value} of ${this.#rows.length}`);
      }
    };
    await Promise.all(Array.from({ length: MAX_AT_ONCE }, decideNext));
    if (this.#isRunning && dialog.open) this.#end();
    for (const row of this.#rows) {
      if (row.outcome === "open" && this.form.isConnected && dialog.open) await row.lookAgain();
    }
  }

  #stopOrClose() {
    if (!this.#isRunning) return dialog.close();
    this.#wasStopped = true;
    this.#end();
  }

  #end() {
    this.#isRunning = false;
    dialog.onclose = null;
    for (const row of this.#rows) row.showUnsent();
    const sorted = this.#rows.toSorted((a, b) => ORDER.indexOf(a.outcome) - ORDER.indexOf(b.outcome));
    fill(this.#list, sorted.map(({ item }) => item));
    this.#list.scrollTop = 0;
    // The result stands right below its keys.
    this.#signed.fields.hidden = this.#progress.hidden = true;
    write(this.#result, this.#summary());
    write(this.#close, "Close");
    pointAt(this.#result, this.#close);
  }

  #summary() {
    const count = (wanted) => this.#rows.filter(({ outcome }) => outcome === wanted).length;
    const [open, settled, refused, unsent] = ORDER.map(count);
    const sentences = [
      this.#wasStopped && "Stopped.",
      this.#texts.result(count("decided")),
      open && `${open} ${this.#texts.doubt}: see above.`,
      settled && this.#texts.settled(settled),
      refused && `${refused} did not change: see the reasons above.`,
      unsent && `${several(unsent, "was", "were")} not sent.`,
    ];
    return sentences.filter(Boolean).join(" ");
  }
}
