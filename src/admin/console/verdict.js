// The lines at the top of the page: the headlines of the report, and what this page could not find out.
// @ts-check

import { element, find, list, update, withCode, write } from "./dom.js";
import * as errors from "./errors.js";
import { showFailed } from "./keys.js";

/**
 * @typedef {import("./blocked.js").Report} Report
 * @typedef {import("./words.js").Notice} Line
 * @typedef {{ count?: number, trouble?: string }} Unknown
 */

/** The colours of the page's icon, the worst mood first. */
const COLOURS = { bad: "#cf3038", warn: "#b7791f", unseen: "#8a929e", good: "#1d8a5c" };

const LIST_ERRORS =
  "List them with `oncegate keys list --route ROUTE --status 4xx --limit 10000 --csv`, and again with `5xx`. " +
  "Ask the provider about each, and leave the paid ones blocked.";

/** @type {Unknown | null} */
let unknown = null;
/** @type {Report | null} */
let report = null;
let reportTrouble = "";
let isAway = false;

/** @param {Unknown} next `count` keys are listed, and `trouble` says why there may be more */
export function setUnknown(next) {
  unknown = next;
  render();
}

/** @param {Report} next */
export function setReport(next) {
  [report, reportTrouble] = [next, ""];
  render();
}

/** @param {string} reason ends a sentence. The last report still shows its bad news. */
export function setReportTrouble(reason) {
  reportTrouble = reason;
  render();
}

/** @param {boolean} next whether the gateway has stopped responding */
export function setAway(next) {
  isAway = next;
  render();
}

export function render() {
  const own = unseen();
  // Good news needs a page that sees everything, and that lists nothing newer than the report.
  const isSure = !own.length && !isAway && unknown?.count === 0 && !errors.isOpen();
  // A route without a success needs no line of its own between a headline and its keys.
  const isShown = (/** @type {Line} */ { topic, mood }) => {
    if (topic === "shadow" && mood === "good") return !isAway && !reportTrouble;
    return topic === "calm" ? isSure : topic !== "without-success";
  };
  const headlines = withCount(report?.notices.headlines ?? []).filter(isShown);
  const lines = [...headlines, ...own];
  // The verdict of a watched route says nothing about lost responses.
  if (lines.every(({ topic, mood }) => mood === "note" || (topic === "shadow" && mood !== "warn"))) lines.unshift(waiting());
  const parent = /** @type {HTMLElement} */ (find("verdicts"));
  // Only the texts change, so that the button keeps the focus, and a selection stays.
  list(parent, lines, { id: (/** @type {Line} */ it) => `${it.topic} ${it.route ?? ""}`, version: () => "", create });
  lines.forEach(({ mood, title, text, details = [] }, at) => {
    const line = parent.children[at];
    const [heading, paragraph, more] = line.children;
    line.setAttribute("data-mood", mood);
    write(heading, title);
    update(paragraph, withCode(text));
    update(more, details.map(detail));
  });
  // The unknown keys follow these lines, and must not look like the list of another one.
  const isTheirLine = lines.at(-1)?.topic.startsWith("unknown-");
  find("unknown-title")?.toggleAttribute("hidden", !unknown?.count || isTheirLine);
  document.title = unknown?.count ? `(${unknown.count}) oncegate` : "oncegate";
  const worst = Object.entries(COLOURS).find(([mood]) => lines.some((it) => it.mood === mood));
  // A hidden page doesn't ask the gateway, so it can't know that all is still well.
  showIcon(document.hidden && worst?.[0] === "good" ? COLOURS.unseen : worst?.[1]);
}

/** @param {Line} line */
function create({ topic }) {
  const button = (/** @type {Function} */ click, /** @type {string} */ text) =>
    element("button", { type: "button", click }, text);
  const actions = [
    topic === "blocked-orders" && button(errors.count, "Count the orders’ stored errors"),
    topic === "stored-failures" && button(showFailed, "List those that are still stored"),
  ];
  const more = element("div.more", { "aria-live": "off" });
  return element("div.verdict", {}, element("h2"), element("p", { "aria-live": "off" }), more, actions);
}

/** @param {import("./words.js").Detail} detail */
function detail({ heading, text = "", yaml }) {
  if (heading) return element("h3", {}, heading);
  return yaml ? element("pre", {}, yaml) : element("p", {}, withCode(text));
}

/**
 * Adds the result of this page's own count of stored errors.
 * @param {Line[]} headlines
 * @returns {Line[]}
 */
function withCount(headlines) {
  const result = report && errors.result(report) + (errors.wereFound() ? ` ${LIST_ERRORS}` : "");
  if (!result) return headlines;
  const blocked = headlines.find(({ topic }) => topic === "blocked-orders");
  if (!blocked && errors.isOpen()) {
    return [...headlines, { topic: "blocked-orders", mood: "warn", title: "The stored errors of orders", text: result }];
  }
  const place = blocked ?? headlines.find(({ topic }) => topic === "calm");
  return headlines.map((line) => (line === place ? { ...line, text: `${line.text} ${result}` } : line));
}

/**
 * What the page could not find out.
 * @returns {Line[]}
 */
function unseen() {
  const lines = [
    unknown?.trouble && { topic: "blind", title: "Money may be at risk", text: unknown.trouble },
    reportTrouble && {
      topic: "no-report",
      title: "The report can’t be read",
      text: `This page can’t show whether payments succeed, or whether orders are blocked${reportTrouble}.`,
    },
  ];
  return lines.flatMap((line) => (line ? { ...line, mood: "warn" } : []));
}

/**
 * Takes the place of good news until the page can confirm it.
 * @returns {Line}
 */
function waiting() {
  const line = { topic: "calm", mood: "unseen", text: "" };
  if (isAway) return { ...line, title: "This page can’t see whether a payment needs you", text: "It gets no news from the gateway." };
  return { ...line, title: unknown ? "Reading the report…" : "Looking for unknown keys…" };
}

/** @param {string} [colour] */
function showIcon(colour) {
  const circle = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 16 16"><circle cx="8" cy="8" r="7" fill="${colour}"/></svg>`;
  const address = `data:image/svg+xml,${encodeURIComponent(circle)}`;
  if (find("icon")?.getAttribute("href") !== address) find("icon")?.setAttribute("href", address);
}
