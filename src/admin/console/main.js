// Starts the console, and keeps it up to date.

import { Refused, get, onConnection } from "./api.js";
import * as banner from "./banner.js";
import * as blocked from "./blocked.js";
import * as bulk from "./bulk.js";
import * as charts from "./charts.js";
import { find, write } from "./dom.js";
import * as errors from "./errors.js";
import * as focus from "./focus.js";
import { isLedgerDown, setGateway } from "./gateway.js";
import * as history from "./history.js";
import * as key from "./key.js";
import * as keys from "./keys.js";
import * as lookup from "./lookup.js";
import * as report from "./report.js";
import * as search from "./search.js";
import { showAway, showLedger, showStatus } from "./status.js";
import { clock } from "./time.js";
import * as unknown from "./unknown.js";
import { showUpstreams } from "./upstreams.js";
import * as verdict from "./verdict.js";

/** Milliseconds between two refreshes. A slow gateway is asked less often. */
const PAUSE = 3000;
const LOAD = 10;

const line = find("connection");
let startedAt = null;
/** The parts of the last status on which the headlines of the report depend. */
let lastNews = null;

/**
 * Repeats `work` while somebody looks at the page. Between two runs it waits `load` times as long as
 * the faster of the last two took, and at least for `PAUSE`. So one stall doesn't freeze the page.
 */
async function repeat(work, { load = LOAD } = {}) {
  let tookBefore = 0;
  for (;;) {
    if (document.hidden)
      await new Promise((resolve) =>
        document.addEventListener("visibilitychange", resolve, { once: true }),
      );
    const started = performance.now();
    let wait = PAUSE;
    try {
      await work();
      const took = performance.now() - started;
      wait = Math.max(PAUSE, Math.min(took, tookBefore) * load);
      tookBefore = took;
    } catch (error) {
      // The status line says why a gateway refuses to answer.
      if (!(error instanceof Refused)) reportError(error);
    }
    // The wait for a ledger that is down is no load, and the page must notice when it is back.
    const wasDown = isLedgerDown();
    do {
      await new Promise((resolve) => setTimeout(resolve, Math.min(wait, PAUSE)));
      wait -= PAUSE;
    } while (wait > 0 && !wasDown && !isLedgerDown());
  }
}

const LOST = "The gateway does not respond. This page shows what it knew last, and keeps trying.";

/** `detail` is the gateway's status if it is `back`, and the error if it has `refused`. */
function connection(event, detail) {
  if (event === "lost") show(event, LOST);
  if (event === "starting") show(event, "The gateway is starting.");
  if (event === "locked") show(event, "");
  if (event === "refused") {
    // That is how a proxy in front of a stopped gateway responds.
    const isProxy = detail.status >= 500 && detail.code === "no-json";
    show(event, isProxy ? LOST : `The gateway refuses this page: ${detail.message}.`);
  }
  if (event === "back") {
    const hasRestarted = startedAt && startedAt !== detail.started_at;
    show(
      event,
      hasRestarted
        ? `Connected again. The gateway has restarted at ${clock(detail.started_at)}.`
        : "Connected again.",
    );
    setTimeout(() => line.dataset.state === event && show("", ""), 10_000);
  }
}

/** Whatever keeps the page from the gateway, nothing on it may look healthy meanwhile. */
function show(state, text) {
  line.dataset.state = state;
  write(line, text);
  const isAway = !["", "back"].includes(state);
  document.body.classList.toggle("away", isAway);
  verdict.setAway(isAway);
  showAway(isAway);
}

async function refreshStatus() {
  const status = await get("status").catch((error) => {
    if (error instanceof Refused) connection("refused", error);
    throw error;
  });
  if (["refused", "locked"].includes(line.dataset.state)) show("", "");
  startedAt = status.started_at;
  setGateway(status);
  keys.showRoutes();
  lookup.showRoutes();
  showStatus(status);
  banner.show(status.notices);
  const news = JSON.stringify([status.unknown_keys, status.notices.map(({ topic }) => topic)]);
  if ((lastNews ?? news) !== news) report.refreshSoon();
  lastNews = news;
}

function decided(id, seen) {
  unknown.decided(id, seen);
  blocked.decided(id);
  search.reread(id);
  report.refreshSoon();
}

onConnection(connection);
focus.start();
unknown.start({
  open: key.show,
  decideAll: (action, chosen) => bulk.start(action, chosen, decided),
});
blocked.start(key.show);
errors.start({ readReport: report.refresh, changed: verdict.render });
verdict.render();
document.addEventListener("visibilitychange", verdict.render);
charts.start(keys.only);
keys.start(key.show);
search.start(key.show);
key.start({ done: decided, next: unknown.next });
history.start(key.show);

// The status is slow when an outage begins, and only the next one can report that outage.
repeat(refreshStatus, { load: 0 });
repeat(unknown.refresh);
repeat(keys.refresh);
repeat(search.refresh);
repeat(report.refresh);
repeat(async () => charts.showSamples(await get("samples")));
repeat(async () => showLedger(await get("ensemble")));
repeat(async () => showUpstreams(await get("upstreams")));
