// Builds elements. Strings always become text, never HTML, because keys and paths come from clients.

import { adopt, adoptChildren, arrange, isInUse, listen, rewrite } from "./update.js";

/**
 * Creates an element. `tag` can name classes, like `p.note`. Functions become event listeners, other
 * properties become attributes; those that are null or false are left out.
 */
export function element(tag, properties = {}, ...children) {
  const [name, ...classes] = tag.split(".");
  const created = document.createElement(name);
  if (classes.length) created.className = classes.join(" ");
  for (const [property, value] of Object.entries(properties)) {
    if (typeof value === "function") listen(created, property, value);
    else if (value !== null && value !== undefined && value !== false) {
      created.setAttribute(property, value === true ? "" : value);
    }
  }
  created.append(...present(children));
  return created;
}

export const find = (id) => document.getElementById(id);

/** Replaces what an element contains. What a refresh shows again needs `update` instead. */
export function fill(parent, ...children) {
  parent.replaceChildren(...present(children));
  return parent;
}

/**
 * Shows a new version of what an element contains, and keeps the focus and the selected text. The page
 * keeps its old nodes where it can, so don't hold on to one of `children`.
 */
export function update(parent, ...children) {
  adoptChildren(parent, element("div", {}, ...children));
}

/** Changes a text only where it differs, so that screen readers don't read it again. */
export function write(parent, text) {
  if (parent.textContent === text) return;
  const isOneText = parent.childNodes.length === 1 && parent.firstChild instanceof Text;
  if (isOneText && text) rewrite(parent.firstChild, text);
  else parent.textContent = text;
}

/**
 * Shows one child for each item. Items that were there before keep their element, and with it the focus
 * and the selection. When `version` of an item changes, `create` is called again, as for `update`.
 */
export function list(parent, items, { id, version, create }) {
  const before = new Map([...parent.children].map((child) => [child.dataset.id, child]));
  const after = items.map((item) => {
    const known = before.get(id(item));
    if (known?.dataset.version === version(item)) return known;
    const created = create(item);
    created.dataset.id = id(item);
    created.dataset.version = version(item);
    if (known) adopt(known, created);
    return known ?? created;
  });
  arrange(parent, after);
}

/** The ids of the items of a `list` that have the focus or selected text. Newer items must not push them out. */
export const idsInUse = (parent) => [...parent.children].filter(isInUse).map(({ dataset }) => dataset.id);

/** The first `count` items for a `list`, and those that are in use there. */
export function firstAndInUse(parent, items, count) {
  const used = idsInUse(parent);
  return items.filter(({ id }, at) => at < count || used.includes(id));
}

/** A button that copies a text. Browsers allow that only over HTTPS and on this machine. */
function copyButton(text, label = "Copy") {
  const click = async ({ currentTarget: button }) => {
    try {
      await navigator.clipboard.writeText(text);
      write(button, "Copied");
    } catch {
      const code = button.parentElement.querySelector("code");
      if (code) getSelection().selectAllChildren(code);
      write(button, "Selected");
    }
  };
  const blur = ({ currentTarget: button }) => write(button, label);
  const name = `${label} ${text}`.slice(0, 80);
  return element("button.copy", { type: "button", "aria-label": name, click, blur }, label);
}

/** A mark beside a text that says the same: `good`, `warn`, `bad` or `unseen`. */
export const dot = (mood) => element(`span.dot.${mood}`, { "aria-hidden": "true" });

/** A sentence in which the parts between backticks are code. */
export const withCode = (text) =>
  text.split("`").map((part, at) => (at % 2 ? element("code", {}, part) : part));

/** A text with a button that copies it. */
export const copied = (text) => [element("code", {}, text), copyButton(text)];

/** A table. Columns whose title ends with `#` have numbers. The first cell names its row. */
export function table(titles, rows) {
  const kind = (at) => (titles[at].endsWith("#") ? ".number" : "");
  const title = (text, at) => element(`th${kind(at)}`, { scope: "col" }, text.replace("#", ""));
  const cell = (content, at) =>
    at === 0
      ? element("th", { scope: "row" }, content)
      : element(`td${kind(at)}`, {}, content ?? "–");
  return element(
    "table",
    {},
    element("thead", {}, element("tr", {}, titles.map(title))),
    element(
      "tbody",
      {},
      rows.map((row) => element("tr", {}, row.map(cell))),
    ),
  );
}

const present = (children) =>
  children.flat(3).filter((child) => child !== null && child !== undefined && child !== false);
