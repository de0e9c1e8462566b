// The story of a key, as a timeline.

import { element } from "./dom.js";
import { clock, day } from "./time.js";
import { several } from "./words.js";

/** Each event as a sentence, and whether it is good or bad news. */
const EVENTS = {
  begun: () => ["A request began"],
  taken_over: ({ attempt }) => [`Attempt ${attempt} began`],
  sent: () => ["It was sent to the API"],
  waited: ({ times }) => [`${several(times, "retry", "retries")} waited for the response`],
  session_lost: () => ["The gateway lost its session, and with it the lock", "bad"],
  answered: ({ detail, only_stored: isOnlyStored }) => [
    isOnlyStored
      ? `A response was stored: ${detail}. This gateway can’t tell whether the API, the probe or a person gave it`
      : `The API returned: ${detail}`,
    { "status 2": "good", "status 5": "bad" }[detail.slice(0, "status 2".length)],
  ],
  unknown: ({ detail, operator }) => [
    `The outcome became unknown: ${detail}${operator ? ` by ${operator}` : ""}`,
    "bad",
  ],
  refused: ({ times }) => [
    `${several(times, "retry was", "retries were")} refused, because the outcome is unknown`,
  ],
  asked: (event) => [
    event.reason
      ? `${who(event)} had the gateway ask the API`
      : `The gateway asked the API ${several(event.times, "time")}: ${event.detail}`,
  ],
  replayed: ({ times }, _, isReplayable) => [
    `${several(times, "retry", "retries")} ${isReplayable ? "got the stored response" : "did not run"}`,
  ],
  resolved: (event) =>
    isByProbe(event)
      ? ["The gateway found the payment at the API", "good"]
      : [`${who(event)} stored the response: ${event.detail}`, "good"],
  released: (event, events) => [release(event, events)],
  watched: ({ detail }) => [
    detail
      ? `Shadow mode passed it on, and the API returned: ${detail}`
      : "Shadow mode passed it on, and no whole response came in time",
  ],
  erased: (event) => [`${who(event)} erased the stored response`],
};

const isByProbe = ({ actor, operator }) => actor === "probe" && !operator;

/** Who freed a key, and which stored answer went with it. */
function release(event, events) {
  if (!event.reason) return "The gateway freed the key";
  const stored = events.find(
    (other) =>
      ["answered", "resolved"].includes(other.event) && other.fencing_token === event.fencing_token,
  );
  const answer = event.detail ?? stored?.detail;
  if (answer) return `${who(event)} freed the key, and discarded its stored response: ${answer}`;
  return isByProbe(event)
    ? "The probe freed the key, because it did not find the payment at the API"
    : `${who(event)} freed the key`;
}

/** The verified operator comes first, because anybody can send any `actor`. */
function who({ operator, actor }) {
  if (operator && actor && actor !== operator) return `${operator} (as “${actor}”)`;
  return operator ?? actor ?? "Somebody";
}

/**
 * Says whose decision has ended an attempt. Empty if the gateway doesn't know.
 * @param {any[]} events
 * @param {number} token
 */
export function whoDecided(events, token) {
  const isDecision = (it) => it.event === "resolved" || (it.event === "released" && it.reason);
  const event = events.findLast((it) => it.fencing_token === token && isDecision(it));
  if (!event) return "";
  const what = event.event === "resolved" ? `stored ${event.detail}` : "released the key";
  const reason = event.reason && !isByProbe(event) ? ` (“${event.reason}”)` : "";
  return `${isByProbe(event) ? "The probe" : who(event)} ${what}${reason}, and that decision holds.`;
}

/**
 * @param {{ since: string, events: any[] }} past
 * @param {boolean} isReplayable whether the key's response is stored with its body
 */
export function story({ since, events }, isReplayable) {
  let today = "";
  const items = events.map((event) => {
    const isNewDay = today !== event.at.slice(0, 10);
    today = event.at.slice(0, 10);
    return item(event, events, isNewDay, isReplayable);
  });
  const isWhole = events[0]?.event === "begun" && events[0].attempt === 1;
  return element(
    "ol.story",
    {},
    items,
    !isWhole && element("li.note", {}, `This gateway remembers nothing from before ${day(since)}.`),
  );
}

function item(event, events, isNewDay, isReplayable) {
  const { at, attempt, fencing_token: token, gateway, request_id: request, reason } = event;
  const describe = EVENTS[event.event] ?? (() => [event.event]);
  const [text, mood = "plain"] = describe(event, events, isReplayable);
  const isStart = ["begun", "taken_over"].includes(event.event);
  const origin = isStart && [
    `attempt ${attempt}`,
    `fencing token ${token}`,
    gateway,
    request && `request ${request}`,
  ];
  return element(
    "li",
    { "data-mood": mood },
    element(
      "time",
      { datetime: at, title: at },
      isNewDay && element("small", {}, day(at).split(",")[0]),
      clock(at),
    ),
    element(
      "div",
      {},
      text,
      reason && element("small", {}, `“${reason}”`),
      origin && element("small", {}, origin.filter(Boolean).join(" · ")),
    ),
  );
}
