// The charts of the last 15 minutes: requests by outcome, latency, and what is in flight.

import { Chart, colour } from "./chart.js";
import { element, fill, find } from "./dom.js";
import { logarithmic } from "./scales.js";
import { short } from "./time.js";

/** Where an outcome belongs. With all others, the gateway refused the request. */
const GROUPS = {
  executed: "executed",
  replayed: "replayed",
  joined: "replayed",
  passed: "passed",
  upstream_unknown: "unknown",
  upstream_interrupted: "unknown",
  upstream_timeout: "unknown",
  answer_not_stored: "unknown",
};
const groupOf = (outcome) => GROUPS[outcome] ?? "refused";

/** What the legend calls a group, and the state of the keys that its requests leave behind. */
const NAMES = {
  executed: ["executed", "completed"],
  replayed: ["replayed", "completed"],
  passed: ["only forwarded"],
  refused: ["refused"],
  unknown: ["outcome unknown", "unknown"],
};
/** Groups with many reasons. The legend lists them. */
const TROUBLES = ["refused", "unknown"];

/** The phases of a request that are measured, and what the legend calls them. */
const LATENCIES = {
  upstream: "API",
  begin: "locking the key",
  commit: "storing the response",
  wait: "retries waiting",
};

const sum = (numbers) => numbers.reduce((total, number) => total + number, 0);

let charts = [];

/** `filter` shows the keys in one state. */
export function start(filter) {
  charts = [requests(filter), latency(), inFlight()];
  fill(
    find("charts"),
    charts.map((chart) => chart.figure),
  );
}

export function showSamples({ samples }) {
  for (const chart of charts) chart.draw(samples);
}

function requests(filter) {
  /** The requests of each sample that had one of these outcomes, per second and in total. */
  const count = (samples, outcomes) => {
    const counts = samples.map(({ requests }) => sum(outcomes.map((name) => requests[name] ?? 0)));
    const values = counts.map((number, at) => number / samples[at].seconds);
    return { values, total: sum(counts).toLocaleString("en") };
  };
  const series = (samples) => {
    const all = [...new Set(samples.flatMap((sample) => Object.keys(sample.requests)))].sort();
    let tops = samples.map(() => 0);
    return Object.entries(NAMES).flatMap(([group, [name, state]]) => {
      const outcomes = all.filter((outcome) => groupOf(outcome) === group);
      if (!outcomes.length) return [];
      const counted = count(samples, outcomes);
      tops = counted.values.map((value, at) => tops[at] + value);
      const reasons = TROUBLES.includes(group) ? outcomes : [];
      const parts = reasons.map((outcome) => ({
        name: outcome.replaceAll("_", " "),
        ...count(samples, [outcome]),
      }));
      const pick = state && (() => filter(state));
      const look = { colour: colour(group), isFilled: true, isStepped: true };
      return [{ name, tops, parts, pick, ...counted, ...look }];
    });
  };
  return new Chart({
    title: "Requests per second",
    note: "last 15 minutes",
    empty: "no requests",
    isStack: true,
    series,
    format: (value) => (value < 10 && value % 1 ? value.toFixed(1) : Math.round(value).toString()),
  });
}

function latency() {
  let percentile = "p99";
  const choose = (event) => {
    percentile = event.target.value;
    for (const button of tools.children) press(button);
    chart.draw();
  };
  const press = (button) => {
    button.setAttribute("aria-pressed", String(button.value === percentile));
    return button;
  };
  const buttons = ["p50", "p99"].map((value) =>
    press(element("button", { type: "button", value, click: choose }, value)),
  );
  const tools = element("span.percentile", { role: "group", "aria-label": "Percentile" }, buttons);
  const series = (samples) =>
    Object.entries(LATENCIES).map(([phase, name]) => {
      const measured = samples.map(({ upstream, ledger }) => ({ upstream, ...ledger })[phase]);
      const values = measured.map((latency) => latency?.[percentile] ?? null);
      const total = short(values.findLast((value) => value !== null));
      const isDashed = phase === "wait";
      return { name, values, total, isDashed, colour: colour(`latency-${phase}`) };
    });
  const chart = new Chart({
    title: "Latency",
    tools,
    empty: "nothing measured",
    series,
    format: short,
    axis: { format: (value) => short(value).replace(".0", ""), scale: logarithmic, width: 46 },
  });
  return chart;
}

function inFlight() {
  const count = (name, member, look) => (samples) => {
    const values = samples.map((sample) => sample[member]);
    return { name, values, total: String(values.at(-1) ?? 0), isStepped: true, ...look() };
  };
  const lines = [
    count("keys in flight", "keys_in_flight", () => ({
      colour: colour("executed"),
      isFilled: true,
    })),
    count("waiting retries", "waiters", () => ({ colour: colour("refused") })),
  ];
  return new Chart({
    title: "In flight",
    empty: "nothing in flight",
    series: (samples) => lines.map((line) => line(samples)),
    format: String,
    axis: { format: (value) => (Number.isInteger(value) ? String(value) : "") },
  });
}
