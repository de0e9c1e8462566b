// Gives the open dialog an entry in the browser's history, so that Back closes it and stays in the console.
// @ts-check

/** The address of a key's sheet, which people can send each other. */
const HASH = "#key=";

/** @type {{ dialog: HTMLDialogElement, hash: string } | null} */
let shown = null;
/** The browser goes back later, and the history must not change until then. */
let isGoingBack = false;

/** @param {(id: string) => void} showKey opens the key that the address names */
export function start(showKey) {
  const follow = () => {
    shown?.dialog.close();
    if (!location.hash.startsWith(HASH)) return record();
    const id = location.hash.slice(HASH.length);
    // Somebody has followed a link, so the page itself has no entry yet.
    if (!isOwnEntry()) history.replaceState(null, "", page());
    showKey(id);
  };
  addEventListener("popstate", () => {
    if (!isGoingBack) return follow();
    isGoingBack = false;
    record();
  });
  // The event doesn't bubble.
  document.addEventListener("close", record, { capture: true });
  follow();
}

/**
 * @param {HTMLDialogElement} dialog
 * @param {string} [id] of the key that it shows
 */
export function openDialog(dialog, id) {
  shown = { dialog, hash: id === undefined ? "" : HASH + id };
  if (!dialog.open) dialog.showModal();
  record();
}

/** Makes the history agree with the page. */
function record() {
  if (isGoingBack) return;
  if (shown?.dialog.open) {
    if (isOwnEntry()) history.replaceState("dialog", "", page() + shown.hash);
    else history.pushState("dialog", "", page() + shown.hash);
  } else if (isOwnEntry()) {
    isGoingBack = true;
    history.back();
  }
}

const isOwnEntry = () => history.state === "dialog";

const page = () => location.pathname + location.search;
