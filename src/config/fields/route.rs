//! Describes the fields of a route.

use oncegate_core::settings::{Field, Shape, Text, forms::NAME};
use oncegate_tower::idempotency::{Protection, section::route};

use super::ORIGIN;

pub(super) const ROUTE: &[Field] = &[
    Field::mandatory("name", Shape::Text(NAME), "The name in metrics, logs and records."),
    Field::mandatory(
        "match",
        Shape::Section(MATCH),
        "Which requests this route handles. All conditions must be true.",
    ),
    Field::mandatory("upstream", Shape::Text(NAME), "The name of one of the `upstreams`."),
    route::ERRORS,
    Field::optional(
        "cors_origins",
        Shape::List(&Shape::Text(ORIGIN)),
        "The origins of pages that may read the gateway's errors, replays and headers, also with cookies. `*` adds all others, without cookies. The API still responds to preflights.",
    ),
    Field::optional(
        "idempotency",
        Shape::Section(Protection::FIELDS),
        "Protects the requests of this route. Without it they are only forwarded.",
    ),
    Field::optional(
        "unprotected",
        Shape::OneOf(&["allowed"]),
        "`allowed` lets this route forward requests that another route protects under another host name. Otherwise such a configuration is refused.",
    ),
];

const PATH: Shape = Shape::Text(Text {
    pattern: r"/[^\s?#*]*",
    form: "a path in quotes, like `\"/v1/orders/{id}\"`",
});

const PREFIX: Shape = Shape::Text(Text {
    pattern: r"/[^\s?#*{}]*",
    form: "a path like `/v1/charges`, or `/` for all",
});

const MATCH: &[Field] = &[
    Field::optional(
        "host",
        Shape::Text(Text {
            pattern: r"[^\s:/]+|\[[0-9A-Fa-f:.]+\]",
            form: "a host name without a port, like `api.example.com`",
        }),
        "The host that the client names, without a port.",
    ),
    Field::optional(
        "path",
        Shape::AnyOf(&[PATH, Shape::Filled(&PATH)]),
        "The whole path, or a list of them. `{name}` stands for one segment, as in `/v2/payments/{id}/refund`. A route has `path` or `path_prefix`.",
    ),
    Field::optional(
        "path_prefix",
        Shape::AnyOf(&[PREFIX, Shape::Filled(&PREFIX)]),
        "This path and everything below it, or a list of such paths: `/v1/charges` matches `/v1/charges/1`, but not `/v1/charges1`. There are no wildcards.",
    ),
    route::METHODS,
];
