// One chart with its legend, which shows the values at the pointer.
// @ts-check

import { element, list, write } from "./dom.js";
import { Plot } from "./plot.js";
import { clock } from "./time.js";

/** @import { Axis, Line } from "./plot.js" */
/** @typedef {{ at: string }} Sample */

/**
 * @typedef {object} Entry What the legend lists.
 * @property {string} name
 * @property {Line["values"]} values
 * @property {string} total Shown while the pointer is elsewhere.
 * @property {Entry[]} [parts] Listed behind it, and not drawn.
 * @property {() => void} [pick] Called when the entry is clicked.
 */

/**
 * In a stack, `tops` has the sum of each value and those of the series before it.
 * @typedef {Line & Entry & { tops?: number[] }} Series
 */

/**
 * @typedef {object} Options
 * @property {string} title
 * @property {string} empty Shown if there is nothing to draw.
 * @property {(samples: Sample[]) => Series[]} series
 * @property {(value: number | null) => string} format
 * @property {Axis} [axis]
 * @property {boolean} [isStack]
 * @property {string} [note]
 * @property {HTMLElement} [tools]
 */

/**
 * A colour of the page, by its name in the style sheet.
 * @param {string} name
 */
export const colour = (name) => `var(--${name})`;

export class Chart {
  /** @type {Chart[]} All charts have the same samples, and show the values of the same one. */
  static #all = [];
  /** @type {{ plot: Plot, clientX: number } | null} */
  static #pointer = null;

  #options;
  #plot;
  /** @type {Sample[]} */
  #samples = [];
  /** @type {Series[]} */
  #shown = [];
  #time = element("span.note");
  /** @type {HTMLElement} */
  #area = element("div.plot", { role: "img" });
  /** @type {HTMLElement} */
  #legend = element("ul.legend");

  /** @param {Options} options */
  constructor(options) {
    const { title, tools, format, axis = { format } } = options;
    this.#options = options;
    this.#plot = new Plot(axis);
    this.#area.append(this.#plot.svg);
    this.#area.setAttribute("aria-label", title);
    const caption = element("figcaption", {}, element("h2", {}, title), this.#time, tools);
    this.figure = element("figure", {}, caption, this.#area, this.#legend);
    Chart.#all.push(this);
    // A tap also causes mouse events, and its values stay until the next tap.
    this.#area.addEventListener("mousemove", ({ clientX }) => {
      Chart.#pointer = { plot: this.#plot, clientX };
      Chart.#followPointer();
    });
    this.#area.addEventListener("mouseleave", () => {
      Chart.#pointer = null;
      Chart.#followPointer();
    });
    new ResizeObserver(() => this.#drawPlot()).observe(this.#area);
  }

  /** @param {Sample[]} samples */
  draw(samples = this.#samples) {
    const { title, empty, series } = this.#options;
    this.#samples = samples;
    this.#shown = series(samples);
    list(this.#legend, this.#shown, { id: (/** @type {Series} */ it) => it.name, version: () => "", create: entry });
    const isEmpty = !this.#shown.some(({ values }) => values.some(Boolean));
    this.#area.dataset.empty = isEmpty ? empty : "";
    const texts = this.#shown.map(({ name, total }) => `${name} ${total}`);
    this.#area.setAttribute("aria-label", `${title}: ${isEmpty ? empty : texts.join(", ")}`);
    this.#drawPlot();
  }

  #drawPlot() {
    const times = this.#samples.map(({ at }) => Date.parse(at) / 1000);
    const lines = this.#shown.map((line) => ({ ...line, values: line.tops ?? line.values }));
    // In a stack, the sum of all stands behind the others.
    this.#plot.draw(times, this.#options.isStack ? lines.toReversed() : lines);
    Chart.#followPointer();
  }

  static #followPointer() {
    const at = Chart.#pointer?.plot.nearest(Chart.#pointer.clientX) ?? -1;
    for (const chart of Chart.#all) chart.#showValues(at);
  }

  /** @param {number} at The sample whose values the legend shows. -1 shows the totals. */
  #showValues(at) {
    const { format, note = "" } = this.#options;
    const sample = this.#samples[at];
    this.#plot.point(at);
    write(this.#time, sample ? `at ${clock(sample.at)}` : note);
    const value = (/** @type {Entry} */ { values, total }) => (sample ? format(values[at]) : total);
    this.#shown.forEach((series, number) => {
      const entry = this.#legend.children[number];
      write(entry.querySelector("b"), value(series));
      const parts = (series.parts ?? []).map((part) => `${part.name} ${value(part)}`);
      write(entry.querySelector("small"), parts.join(", "));
    });
  }
}

/** @param {Series} series */
function entry({ name, colour: background, pick }) {
  const swatch = element("i", { "aria-hidden": "true" });
  swatch.style.background = background;
  const content = [swatch, name, " ", element("b"), " ", element("small")];
  if (!pick) return element("li", {}, content);
  const properties = { type: "button", title: "Show these keys", click: pick };
  return element("li", {}, element("button", properties, content));
}
