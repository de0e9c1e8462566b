// The APIs behind the gateway: their addresses, load and latency in the last minute.

import { dot, element, find, table, update } from "./dom.js";
import { short } from "./time.js";

export function showUpstreams({ upstreams }) {
  const titles = ["Upstream", "In flight#", "Failed#", "p50#", "p99#"];
  const rows = upstreams.map(({ name, in_flight: running, failed, latency, endpoints }) => [
    [name, endpoints.map((it) => endpoint(it, Boolean(latency) && !failed))],
    running,
    failed ? element("b.problem", {}, failed) : 0,
    short(latency?.p50),
    short(latency?.p99),
  ]);
  const note = element("p.note", {}, "Calls of this gateway in the last minute.");
  update(find("upstreams"), table(titles, rows), note);
}

/** An address counts as healthy until it fails, so only the upstream's responses make it green. */
function endpoint({ address, healthy, trouble }, hasResponded) {
  const state = healthy
    ? element("span.note.for-present", {}, " in use")
    : element("span.problem", {}, ` ${trouble ?? "not healthy"}`);
  const mood = healthy ? (hasResponded ? "good" : "unseen") : "bad";
  return element("div.endpoint", {}, dot(mood), address, state);
}
