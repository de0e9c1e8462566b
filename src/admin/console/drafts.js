// Remembers what a person has typed into the form of a decision, until the page is closed.
// @ts-check

const MAX_DRAFTS = 50;

/** @type {Map<string, string[]>} The oldest comes first. */
const drafts = new Map();

/**
 * Fills in what was typed into the same form before. A draft belongs to its attempts, and never
 * includes the box that confirms a check at the API.
 * @param {HTMLFormElement} form
 * @param {string} action
 * @param {{ id: string, fencing_token: number }[]} keys
 */
export function keepDraft(form, action, keys) {
  const name = [action, ...keys.flatMap((key) => [key.id, key.fencing_token])].join();
  const fields = [...form.querySelectorAll("input"), ...form.querySelectorAll("textarea")].filter(
    ({ type }) => type !== "checkbox",
  );
  drafts.get(name)?.forEach((value, at) => (fields[at].value = value));
  form.toggleAttribute("data-typed", drafts.has(name));
  form.addEventListener("input", () => {
    form.toggleAttribute("data-typed", true);
    drafts.delete(name);
    drafts.set(name, fields.map(({ value }) => value));
    if (drafts.size > MAX_DRAFTS) drafts.delete([...drafts.keys()][0]);
  });
}

/** @param {Element} parent */
export const hasDraft = (parent) => parent.querySelector("form[data-typed]") !== null;
