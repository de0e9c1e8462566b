// Asks for the operator's token, until it gets one that can go into a header.
// @ts-check

import { element, fill, find, write } from "./dom.js";

/** Servers refuse a longer header, some without a response. A JWT with many claims still fits. */
const MAX_LENGTH = 16_000;

const UNUSUAL =
  "This has characters that no token has, such as curly quotes, invisible spaces or letters of another alphabet. " +
  "Copy the token again from its source.";

/**
 * @param {boolean} wasWrong whether the gateway has just refused a token
 * @returns {Promise<string>}
 */
export function askForToken(wasWrong) {
  const dialog = /** @type {HTMLDialogElement} */ (find("token"));
  const input = element("input", { type: "password", id: "token-value", autocomplete: "off", required: true });
  const problem = element("p.problem", { role: "alert" }, wasWrong && "The gateway did not accept this token.");
  return new Promise((resolve) => {
    const submit = (/** @type {Event} */ event) => {
      event.preventDefault();
      const token = input.value.trim();
      input.value = "";
      const flaw = flawOf(token);
      if (flaw) {
        write(problem, flaw);
        return input.focus();
      }
      removeEventListener("keydown", ignoreEscape);
      dialog.onclose = null;
      dialog.close();
      resolve(token);
    };
    fill(dialog, form(submit, input, problem));
    // The page is useless without the token. A phone's Back closes the dialog without a key.
    addEventListener("keydown", ignoreEscape);
    dialog.onclose = () => dialog.open || dialog.showModal();
    if (!dialog.open) dialog.showModal();
    input.focus();
  });
}

/** @param {KeyboardEvent} event */
function ignoreEscape(event) {
  if (event.key === "Escape") event.preventDefault();
}

/**
 * Why a text can't be a token. If it were sent, the browser's refusal would look like a gateway that doesn't respond.
 * @param {string} token
 */
function flawOf(token) {
  if (!token) return "This token is empty.";
  if (token.length > MAX_LENGTH) return "This is too long for a token. Copy the token again from its source.";
  return /[^!-~]/.test(token) ? UNUSUAL : "";
}

/**
 * @param {(event: Event) => void} submit
 * @param {HTMLElement} input
 * @param {HTMLElement} problem
 */
const form = (submit, input, problem) =>
  element(
    "form",
    { submit },
    element("h2", { id: "token-title" }, "This gateway needs a token"),
    element(
      "p",
      {},
      "It is your token in ",
      element("code", {}, "admin.operators"),
      ", or ",
      element("code", {}, "admin.token"),
      ". This page keeps it in memory only.",
    ),
    element("label", { for: "token-value" }, "Admin token"),
    input,
    problem,
    element("div.actions", {}, element("button.primary", {}, "Open the console")),
  );
