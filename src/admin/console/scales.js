// The axes of a chart: which values they span, and where their labels are.
// @ts-check

/**
 * @typedef {object} Scale
 * @property {(value: number) => number} share Where a value is on the axis, from 0 to 1.
 * @property {number[]} ticks The values that get a label.
 */

/** Seconds that a chart shows: fewer if the gateway has just started. */
const LONGEST = 900;
const SHORTEST = 120;
/** Seconds between two labels. */
const TIME_STEPS = [15, 30, 60, 120, 300];
/** More decades only have room for every other label. */
const MAX_DECADES = 6;

/** @type {(step: number, low: number, high: number) => number[]} */
function multiples(step, low, high) {
  const first = Math.ceil(low / step);
  return Array.from({ length: Math.floor(high / step) - first + 1 }, (_, at) => (first + at) * step);
}

/**
 * From zero to a little above the highest value.
 * @param {number[]} values
 * @returns {Scale}
 */
export function linear(values) {
  const high = Math.max(1, ...values) * 1.08;
  const least = high / 3.5;
  const power = 10 ** Math.floor(Math.log10(least));
  const step = power * ([1, 2, 5].find((factor) => factor * power >= least) ?? 10);
  return { share: (value) => value / high, ticks: multiples(step, 0, high) };
}

/**
 * Whole decades around the values. Zero is drawn at the bottom.
 * @param {number[]} values
 * @returns {Scale}
 */
export function logarithmic(values) {
  const positive = values.filter((value) => value > 0);
  const exponents = (positive.length ? positive : [0.001, 1]).map(Math.log10);
  const low = Math.floor(Math.min(...exponents));
  const high = Math.ceil(Math.max(low + 1, ...exponents));
  return {
    share: (value) => Math.max(0, (Math.log10(value) - low) / (high - low)),
    ticks: multiples(Math.ceil((high - low) / MAX_DECADES), low, high).map((at) => Number(`1e${at}`)),
  };
}

/**
 * The time up to the last sample.
 * @param {number[]} times In seconds since the epoch, oldest first. At least one.
 * @param {number} maxTicks
 * @returns {Scale}
 */
export function timeline(times, maxTicks) {
  const end = times[times.length - 1];
  const length = Math.min(LONGEST, Math.max(SHORTEST, end - times[0]));
  const step = TIME_STEPS.find((step) => length / step <= maxTicks) ?? LONGEST;
  return { share: (time) => 1 - (end - time) / length, ticks: multiples(step, end - length, end) };
}
