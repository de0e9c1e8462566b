// @ts-check
// The other end of `NodeScript` in tests/support/src/node.rs.

import { createInterface } from "node:readline";

/**
 * Responds to each line of JSON on standard input with one, and exits when the input ends.
 *
 * @template Call
 * @param {(call: Call) => unknown} respond
 */
export async function serve(respond) {
  for await (const line of createInterface({ input: process.stdin })) {
    process.stdout.write(`${JSON.stringify((await respond(JSON.parse(line))) ?? null)}\n`);
  }
  process.exit();
}
