// Draws the axes, the lines and the cursor of a chart as SVG.
// @ts-check

import { linear, timeline } from "./scales.js";
import { clock, now } from "./time.js";

/**
 * @typedef {object} Line
 * @property {(number | null)[]} values One for each time. Null leaves a gap.
 * @property {string} colour
 * @property {boolean} [isFilled]
 * @property {boolean} [isStepped] A value holds since the time before it.
 * @property {boolean} [isDashed]
 */

/**
 * @typedef {object} Axis The vertical axis.
 * @property {(value: number) => string} format
 * @property {typeof linear} [scale]
 * @property {number} [width] Pixels for the labels.
 */

/** Pixels around the lines. */
const MARGIN = { top: 6, right: 14, bottom: 22 };
/** Pixels that a label of the time axis needs. */
const TIME_WIDTH = 60;

export class Plot {
  svg = shape("svg", { "aria-hidden": "true" });
  #cursor = shape("path", { class: "cursor" });
  #axis;
  #left;
  #height = 0;
  /** @type {number[]} Pixels from the vertical axis to each time. */
  #xs = [];

  /** @param {Axis} axis */
  constructor(axis) {
    this.#axis = axis;
    this.#left = axis.width ?? 34;
  }

  /**
   * @param {number[]} times In seconds since the epoch, oldest first.
   * @param {Line[]} lines Later ones cover earlier ones.
   */
  draw(times, lines) {
    const { format, scale = linear } = this.#axis;
    const width = Math.max(0, this.svg.clientWidth - this.#left - MARGIN.right);
    const height = Math.max(0, this.svg.clientHeight - MARGIN.top - MARGIN.bottom);
    const across = timeline(times.length ? times : [now() / 1000], width / TIME_WIDTH);
    const up = scale(lines.flatMap(({ values }) => values.filter((value) => value !== null)));
    const x = (/** @type {number} */ time) => across.share(time) * width;
    const y = (/** @type {number} */ value) => (1 - up.share(value)) * height;
    this.#xs = times.map(x);
    this.#height = height;

    const grid = up.ticks.flatMap((tick) => [
      shape("path", { class: "grid", d: `M0,${y(tick)}h${width}` }),
      shape("text", { class: "y", x: -4, y: y(tick) }, format(tick)),
    ]);
    const length = across.ticks.some((tick) => tick % 60) ? "00:00:00".length : "00:00".length;
    const labels = across.ticks.map((tick) =>
      shape("text", { class: "x", x: x(tick), y: height + 13 }, clock(tick * 1000).slice(0, length)),
    );
    // An inner `svg` cuts off samples outside the time axis. It leaves room for the width of a line.
    const box = { y: -1, width: width + 1, height: height + 2 };
    const viewBox = `0 -1 ${box.width} ${box.height}`;
    const paths = shape("svg", { ...box, viewBox }, ...lines.map((line) => this.#path(line, y)));
    const transform = `translate(${this.#left},${MARGIN.top})`;
    this.svg.replaceChildren(shape("g", { transform }, ...grid, ...labels, paths, this.#cursor));
  }

  /**
   * @param {number} clientX
   * @returns {number} The index of the nearest time, or -1 if there is none.
   */
  nearest(clientX) {
    const pointer = clientX - this.svg.getBoundingClientRect().left - this.#left;
    const distances = this.#xs.map((x) => (x < 0 ? Infinity : Math.abs(x - pointer)));
    return distances.indexOf(Math.min(...distances));
  }

  /** @param {number} index Of the time that gets the cursor. -1 hides it. */
  point(index) {
    const x = this.#xs[index];
    this.#cursor.setAttribute("d", x === undefined ? "" : `M${x},0v${this.#height}`);
  }

  /**
   * @param {Line} line
   * @param {(value: number) => number} y
   */
  #path({ values, colour, isFilled, isStepped, isDashed }, y) {
    const commands = values.map((value, at) => {
      if (value === null) return "";
      const [x, top] = [this.#xs[at], y(value)];
      // With `h0`, a value between two gaps shows as a dot.
      const start = isFilled ? `M${x},${this.#height}V${top}` : `M${x},${top}h0`;
      const step = isStepped ? `V${top}H${x}` : `L${x},${top}`;
      const end = isFilled && (values[at + 1] ?? null) === null ? `V${this.#height}Z` : "";
      return ((values[at - 1] ?? null) === null ? start : step) + end;
    });
    const path = shape("path", { class: isFilled ? "area" : "curve", d: commands.join("") });
    path.classList.toggle("dashed", Boolean(isDashed));
    path.style.color = colour;
    return path;
  }
}

/**
 * @param {string} name
 * @param {Record<string, string | number>} attributes
 * @param {...(Node | string)} children
 */
function shape(name, attributes, ...children) {
  const created = document.createElementNS("http://www.w3.org/2000/svg", name);
  for (const [key, value] of Object.entries(attributes)) created.setAttribute(key, String(value));
  created.append(...children);
  return created;
}
