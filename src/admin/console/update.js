// Makes a part of the page look like a new version of it, and keeps every node that it can.
// A node that stays keeps the focus, the selected text, and a click that has begun.
// @ts-check

/** @type {WeakMap<EventTarget, Map<string, Function>>} */
const listeners = new WeakMap();

/** A person or the focus sets these, so a new version doesn't remove them. */
const LASTING = ["open", "tabindex"];

/** Nodes that differ in one of these mean different things, so one never turns into the other. */
const NAMING = ["id", "class", "data-id", "data-action"];

/**
 * Adds a listener that `adopt` can pass on to an older node. So it must find its element in the event.
 * @param {EventTarget} target
 * @param {string} type
 * @param {Function} listener
 */
export function listen(target, type, listener) {
  listeners.set(target, (listeners.get(target) ?? new Map()).set(type, listener));
  target.addEventListener(type, dispatch);
}

/** @param {Event} event */
function dispatch(event) {
  if (event.currentTarget) listeners.get(event.currentTarget)?.get(event.type)?.(event);
}

/**
 * Gives `shown` the text, the attributes, the listeners and the children of `wanted`.
 * @param {Node} shown
 * @param {Node} wanted
 */
export function adopt(shown, wanted) {
  if (shown instanceof Text) return rewrite(shown, wanted.nodeValue ?? "");
  if (!(shown instanceof HTMLElement && wanted instanceof HTMLElement)) return;
  for (const name of shown.getAttributeNames()) {
    if (!wanted.hasAttribute(name) && !LASTING.includes(name)) shown.removeAttribute(name);
  }
  for (const { name, value } of wanted.attributes) {
    // The page's policy forbids the attribute `style`, but not the property.
    if (name === "style") shown.style.cssText = value;
    else if (shown.getAttribute(name) !== value) shown.setAttribute(name, value);
  }
  listeners.delete(shown);
  for (const [type, listener] of listeners.get(wanted) ?? []) listen(shown, type, listener);
  adoptChildren(shown, wanted);
}

/**
 * @param {Node} shown
 * @param {Node} wanted
 */
export function adoptChildren(shown, wanted) {
  const unused = [...shown.childNodes];
  const take = (/** @type {(old: Node) => boolean} */ fits) => {
    const at = unused.findIndex(fits);
    return at < 0 ? null : unused.splice(at, 1)[0];
  };
  const children = [...wanted.childNodes];
  // Equal nodes come first, so that a new line doesn't shift its text into all lines after it.
  const equal = children.map((child) => take((old) => old.isEqualNode(child)));
  const next = children.map((child, at) => {
    const old = equal[at] ?? take((old) => kindOf(old) === kindOf(child));
    if (old) adopt(old, child);
    return old ?? child;
  });
  arrange(shown, next);
}

/** @param {Node} node */
const kindOf = (node) =>
  node instanceof Element ? [node.tagName, ...NAMING.map((name) => node.getAttribute(name))].join() : "";

/**
 * Makes `nodes` the children of `parent`. A node that moves loses the focus and the selection, so the
 * others move around one that is in use.
 * @param {Node} parent
 * @param {Node[]} nodes
 */
export function arrange(parent, nodes) {
  const wanted = new Set(nodes);
  for (const child of [...parent.childNodes]) if (!wanted.has(child)) child.remove();
  /** @type {Node | null} */
  let place = parent.firstChild;
  for (const node of nodes) {
    if (node === place || (place && follows(node, place) && isInUse(node))) place = node.nextSibling;
    else parent.insertBefore(node, place);
  }
}

/**
 * @param {Node} node
 * @param {Node} sibling
 */
const follows = (node, sibling) =>
  node.parentNode === sibling.parentNode &&
  Boolean(sibling.compareDocumentPosition(node) & Node.DOCUMENT_POSITION_FOLLOWING);

/**
 * Whether a node has the focus, or an end of the selected text.
 * @param {Node} node
 */
export function isInUse(node) {
  const selection = getSelection();
  const ends = selection && !selection.isCollapsed ? [selection.anchorNode, selection.focusNode] : [];
  return [document.activeElement, ...ends].some((used) => node.contains(used));
}

/**
 * Changes only the part of a text that differs, so that a selection of the rest stays.
 * @param {Text} node
 * @param {string} text
 */
export function rewrite(node, text) {
  const old = node.data;
  if (old === text) return;
  const shorter = Math.min(old.length, text.length);
  let [start, end] = [0, 0];
  while (start < shorter && old[start] === text[start]) start += 1;
  while (start + end < shorter && old.at(-1 - end) === text.at(-1 - end)) end += 1;
  node.replaceData(start, old.length - start - end, text.slice(start, text.length - end));
}
