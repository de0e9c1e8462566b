// What the console says about a key of shadow mode, which has no stored response.
// @ts-check

/** @typedef {{ returned: string | null }} Watched */

/**
 * What happened, in a few words.
 * @param {Watched} watched
 */
export const returned = ({ returned: status }) =>
  status ? `the API returned ${status}` : "no whole response came in time";

/**
 * The same as a sentence. Empty for a protected key.
 * @param {{ watched?: Watched }} key
 */
export const aboutWatched = ({ watched }) => (watched ? `This request ran in shadow mode, and ${returned(watched)}.` : "");
