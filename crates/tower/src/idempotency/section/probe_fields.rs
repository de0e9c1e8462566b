//! Describes how a route asks its upstream about unknown outcomes.

use oncegate_core::settings::{
    Field, Measure, Shape, Text, Value,
    forms::{DAY, HEADER_NAME, HOUR, POINTER, SECOND},
};

use crate::probe::Target;

pub(super) const PROBE: &[Field] = &[
    Field::mandatory(
        "request",
        Shape::Text(Text {
            pattern: r"GET /[^\s#]*\{(key|ref\.[A-Za-z0-9_-]+)\}[^\s#]*",
            form: "`GET` and a path with `{key}`, like `GET /v1/charges?idempotency_key={key}`",
        }),
        "The request to the API. It must return only operations with this `{key}`, or with one of the route's `references`, like `{ref.order}`.",
    ),
    Field::optional(
        "host",
        Shape::Text(Text { pattern: r"[^\s/?#@]+", form: "a host, like `api.example.com`" }),
        "The `Host` of this request. The default is the `host` of the route's `match`. Leave it out if the upstream has `host_header: endpoint`.",
    ),
    Field::optional(
        "headers",
        Shape::Map(
            &Text { pattern: HEADER_NAME, form: "the name of a header" },
            &Shape::Text(Text {
                pattern: "[ -~]+",
                form: "the value of a header, like `Bearer ${PROBE_TOKEN}`",
            }),
        ),
        "More headers of this request, like credentials. `{scope.X-Api-Key}` inserts the caller's own value. The gateway knows that value only while the client retries, so such a probe asks only then.",
    ),
    Field::optional(
        "list",
        PLACE,
        "A JSON pointer to the list of operations in the API's response. Without it, the response is the operation.",
    ),
    Field::optional(
        "more",
        PLACE,
        "A JSON pointer to the flag or cursor by which the API announces another page of `list`. The probe draws no conclusion from a list that has another page. The gateway also knows common signs, like `has_more`.",
    ),
    Field::optional(
        "key",
        PLACE,
        "A JSON pointer to the idempotency key of an operation, or to the reference in `request`. With it, operations with other values don't count.",
    ),
    Field::optional(
        "caller",
        PLACE,
        "A JSON pointer to the caller of an operation, as the header or claim in `scope` names it. Required unless `scope` is `none`, or `headers` contains the caller's own values.",
    ),
    Field::mandatory(
        "created",
        PLACE,
        "A JSON pointer to the time when an operation was created, in seconds or milliseconds since 1970, or by RFC 3339.",
    ),
    Field::mandatory(
        "answers",
        Shape::Filled(&Shape::Section(ANSWER)),
        "What retries get, by the state of the operation. The first entry that fits counts. If none fits, the gateway asks again later.",
    ),
    Field::default(
        "every",
        "5s",
        Shape::Number(Measure::Duration, SECOND..=HOUR),
        "The first pause before the gateway asks again about a key. Later pauses grow, up to 5 minutes.",
    ),
    Field::default(
        "rate",
        "50",
        Shape::Number(Measure::Count, 1..=1000),
        "The most requests per second that each gateway's probes send to the API. If several probes use the upstream, the lowest value counts.",
    ),
    Field::optional(
        "release_after",
        Shape::Number(Measure::Duration, SECOND..=30 * DAY),
        "Releases a key that the API still doesn't know after this time. You guarantee that no request starts or commits that late, and that the search shows every operation. At least twice the `request_timeout`.",
    ),
];

const PLACE: Shape = Shape::Text(PLACE_TEXT);

const PLACE_TEXT: Text = Text { pattern: POINTER, form: "a JSON pointer, like `/status`" };

const ANSWER: &[Field] = &[
    Field::mandatory(
        "when",
        Shape::Map(
            &PLACE_TEXT,
            &Shape::Text(Text { pattern: ".+", form: "the value that must be there" }),
        ),
        "JSON pointers into the operation, each with the value that must be there.",
    ),
    Field::mandatory(
        "status",
        Shape::Number(Measure::Count, 200..=599),
        "The status of the response. Its body is the operation.",
    ),
];

/// The name of the reference by which the probe of the route with these `rules` searches.
pub(super) fn searched_reference(rules: &Value<'_>) -> Option<String> {
    let request = rules.get("probe")?.get("request")?.text()?;
    Target::parse(request.strip_prefix("GET ")?)?.reference().map(str::to_owned)
}
