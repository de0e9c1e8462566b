// Keeps the keyboard's place when the element with the focus leaves the page.
// @ts-check

/**
 * For the page and for each dialog: the element that had the focus last, and then its stand-ins.
 * @type {Map<Element, HTMLElement[]>}
 */
const trails = new Map();

export function start() {
  document.addEventListener("focusin", ({ target }) => {
    if (target instanceof HTMLElement) trails.set(target.closest("dialog") ?? document.body, trailOf(target));
  });
  new MutationObserver(rescue).observe(document.body, { subtree: true, childList: true, attributes: true });
}

/**
 * A stand-in is a whole row or a section, and never a button. So a key that was pressed too late
 * can't act on another payment.
 * @param {HTMLElement} focused
 */
function trailOf(focused) {
  /** @type {(Element | null)[]} */
  const trail = [];
  for (let at = /** @type {Element | null} */ (focused); at && at !== document.body; at = at.parentElement) {
    trail.push(at);
    if (at.matches("li, tr")) trail.push(at.nextElementSibling, at.previousElementSibling);
  }
  return trail.filter((element) => element instanceof HTMLElement);
}

function rescue() {
  const layer = [...document.querySelectorAll("dialog[open]")].at(-1) ?? document.body;
  const [last, ...standIns] = trails.get(layer) ?? [];
  if (!last || (last === document.activeElement && isUsable(last))) return;
  trails.delete(layer);
  // A person has taken the focus away.
  if (isUsable(last)) return;
  const standIn = standIns.find(isUsable);
  if (!standIn) return;
  if (standIn.tabIndex < 0) standIn.tabIndex = -1;
  standIn.focus({ preventScroll: true });
}

/** @param {HTMLElement} element */
const isUsable = (element) => element.offsetHeight > 0 && !element.matches(":disabled");

/**
 * Brings a message onto the screen, and gives the focus to the button that follows from it.
 * @param {Element} message
 * @param {HTMLElement | null} button
 */
export function pointAt(message, button) {
  button?.focus();
  message.scrollIntoView({ block: "nearest" });
}

/**
 * Gives the focus to a form that has just opened. A small screen shows the form's warning, and all of that field.
 * @param {Element} form
 */
export function enter(form) {
  const field = /** @type {HTMLElement} */ (form.querySelector("textarea[placeholder]") ?? form.querySelector("input"));
  field.focus({ preventScroll: true });
  for (const part of [form, field.closest("label")]) part?.scrollIntoView({ block: "nearest" });
}

/**
 * Runs `work`, unless the button is still busy. It isn't disabled meanwhile, because it would lose the focus.
 * @param {HTMLElement} button
 * @param {() => Promise<unknown>} work
 */
export async function whileBusy(button, work) {
  if (button.hasAttribute("aria-disabled")) return;
  button.setAttribute("aria-disabled", "true");
  try {
    await work();
  } finally {
    button.removeAttribute("aria-disabled");
  }
}
