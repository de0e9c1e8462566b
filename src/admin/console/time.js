// Ages and times, by the gateway's clock. Times are in UTC, like those of the log.

import { element, write } from "./dom.js";

/** Milliseconds that the gateway's clock is ahead of this machine's. */
let ahead = 0;

export function setClock({ started_at, uptime_seconds }) {
  const measured = Date.parse(started_at) + uptime_seconds * 1000 - Date.now();
  // The uptime has whole seconds.
  if (Math.abs(measured - ahead) > 2000) ahead = measured;
}

export const now = () => Date.now() + ahead;

const UNITS = [
  [86_400, "d", 2],
  [3600, "h", 2],
  [60, "min", 2],
];

/** A time span in its largest unit that still says enough: `95 s`, `42 min`, `3 h`. */
export function span(seconds) {
  for (const [length, unit, least] of UNITS) {
    if (seconds >= length * least) return `${Math.floor(seconds / length)} ${unit}`;
  }
  return `${Math.max(0, Math.floor(seconds))} s`;
}

/** A short time: `1.2 ms`, `340 ms`, `2.5 s`. */
export function short(seconds) {
  if (seconds === null || seconds === undefined) return "–";
  const [value, unit] = seconds < 1 ? [seconds * 1000, "ms"] : [seconds, "s"];
  return `${value < 10 ? value.toFixed(1) : Math.round(value)} ${unit}`;
}

export const clock = (time) => new Date(time).toISOString().slice(11, 19);

export const date = (time) =>
  new Date(time).toLocaleString("en", { month: "short", day: "numeric", timeZone: "UTC" });

/** The first of the last `days` days, which include today. */
export const firstDay = (days) => date(now() - (days - 1) * 86_400_000);

/** `06:31` for a time of today, and `Dec 17, 06:31` for any other. */
export const minute = (time) =>
  (date(time) === date(now()) ? "" : `${date(time)}, `) + clock(time).slice(0, 5);

/** `Dec 17, 06:31 UTC` */
export const day = (time) => `${date(time)}, ${clock(time).slice(0, 5)} UTC`;

/** `Dec 17, 06:31:16 UTC` */
export const moment = (time) => `${date(time)}, ${clock(time)} UTC`;

/** How long ago a time was. It keeps itself up to date. */
export function age(time) {
  const text = span((now() - Date.parse(time)) / 1000);
  return element("time", { datetime: time, title: time, "data-age": true }, text);
}

setInterval(() => {
  for (const shown of document.querySelectorAll("time[data-age]")) {
    write(shown, span((now() - Date.parse(shown.dateTime)) / 1000));
  }
}, 1000);
