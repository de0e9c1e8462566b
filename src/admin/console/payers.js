// Looks for another key that has paid the order of a key, before a person releases that.
// @ts-check

import { stream } from "./api.js";
import { element, find, write } from "./dom.js";

/**
 * Returns a paragraph that gets the result later. `null` if the key names no order.
 * @param {{ id: string, references: Record<string, string> }} key
 */
export function otherPayer({ id, references: { order } }) {
  if (!order?.trim()) return null;
  const result = element("p.note.other-payer", { role: "status" }, "Looking for other payments of this order…");
  // The search reads the whole ledger, so it must not outlive its form.
  const stop = new AbortController();
  find("key")?.addEventListener("close", () => stop.abort(), { once: true, signal: stop.signal });
  let [warning, isComplete] = ["", false];
  const read = (/** @type {import("./search.js").Line} */ { summary, end }) => {
    if (!result.isConnected) stop.abort();
    warning = summary?.before_release[id] ?? warning;
    isComplete = Boolean(end?.complete);
  };
  const show = () => {
    stop.abort();
    result.classList.replace("note", warning ? "problem" : "note");
    write(result, warning || (isComplete ? "" : "The search for other payments of this order is incomplete."));
  };
  stream("keys/find", { text: order, explain: true }, stop.signal, read).then(show, show);
  return result;
}
