//! Describes every field of the file. The reader takes names, bounds and defaults from here; the
//! schema and `docs/reference/configuration.md` are generated from it.

mod admin;
mod route;
#[cfg(test)]
mod tests;
mod tls;
mod tracing;
mod verifiers;
pub(super) mod webhook;

use oncegate_core::settings::{
    Field, Measure, Shape, Text,
    forms::{COUNT, DAY, HEADERS, HOUR, KIB, MIB, SECOND, TIMEOUT},
};
use oncegate_tower::common;

pub(super) use self::admin::ADMIN;
use super::model::Log;
use crate::gateway::proxy;

const ADDRESS: Shape = Shape::Text(Text {
    pattern: r"\S*:[0-9]{1,5}",
    form: "an IP address and a port, like `127.0.0.1:8080` or `[::]:8080`",
});

pub(super) const ORIGIN: Text = Text {
    pattern: r"\*|[A-Za-z0-9+.-]+://[^/?#@* ]+/?",
    form: "an origin like `https://shop.example`, in ASCII and without a path or a pattern",
};

/// The whole file.
pub(super) const FILE: &[Field] = &[
    common::ALLOW,
    Field::mandatory("listen", Shape::Section(LISTEN), "The address for clients, and its limits."),
    Field::mandatory(
        "admin",
        Shape::Section(ADMIN),
        "The address for metrics, health checks and the API for keys.",
    ),
    common::GATEWAY_ID,
    common::LEDGER,
    common::LIMITS,
    common::KEY_SECRET,
    common::PREVIOUS_KEY_SECRET,
    common::ANSWER_SECRETS,
    Field::mandatory(
        "upstreams",
        Shape::Named(proxy::Settings::FIELDS),
        "The APIs behind the gateway.",
    ),
    Field::optional(
        "verifiers",
        Shape::Named(verifiers::VERIFIER),
        "Ways to check who sent a request. Each has exactly one kind, like `jwt`.",
    ),
    Field::mandatory(
        "routes",
        Shape::Filled(&Shape::Section(route::ROUTE)),
        "The first route that matches a request handles it. At most 5,000 can be protected.",
    ),
    Field::default(
        "drain_delay",
        "0s",
        Shape::Number(Measure::Duration, 0..=HOUR),
        "After SIGTERM, the gateway accepts requests for this long, so that load balancers can notice.",
    ),
    Field::default(
        "drain_timeout",
        "90s",
        Shape::Number(Measure::Duration, 1..=2 * HOUR),
        "After that, running requests may take this long to finish. The default follows the longest `request_timeout`: it is ten seconds more, but at least 40s.",
    ),
    Field::default("log", "{}", Shape::Section(Log::FIELDS), "The log, on standard error."),
    Field::optional(
        "tracing",
        Shape::Section(tracing::TRACING),
        "Sends spans of requests to a collector. By default there are none. Write `{}` to take everything from the `OTEL_` variables.",
    ),
];

const LISTEN: &[Field] = &[
    Field::mandatory("address", ADDRESS, "The IP address and port."),
    Field::optional(
        "trusted_proxies",
        Shape::List(&Shape::Text(Text {
            pattern: "[0-9A-Fa-f.:]+(/[0-9]{1,3})?",
            form: "a network or an address, like `10.0.0.0/8` or `::1`",
        })),
        "Proxies in front of the gateway. It trusts `X-Forwarded-*` headers only from them.",
    ),
    Field::optional(
        "proxy_headers",
        HEADERS,
        "More headers that only trusted proxies may set, like `X-User`. `Forwarded`, `X-Forwarded-*` and `X-Real-Ip` are always among them.",
    ),
    Field::default(
        "header_timeout",
        "10s",
        TIMEOUT,
        "How long a client may take to send the request head.",
    ),
    Field::default(
        "body_timeout",
        "30s",
        TIMEOUT,
        "How long a client may take to send the body of a protected request. For other requests, the longest pause between bytes.",
    ),
    Field::default("max_connections", "10000", COUNT, "The maximum number of client connections."),
    Field::default(
        "max_header_size",
        "64KiB",
        // The HTTP implementation reads at least 8 KiB at once.
        Shape::Number(Measure::Size, 8 * KIB..=MIB),
        "The largest request head. An HTTP/1 request can also have at most 100 header lines.",
    ),
    Field::default(
        "http2",
        "true",
        Shape::Flag,
        "Whether clients may speak HTTP/2. Without TLS they must know that they can (`curl --http2-prior-knowledge`).",
    ),
    Field::default(
        "max_connection_age",
        "1h",
        Shape::Number(Measure::Duration, SECOND..=DAY),
        "After this time, more or less a tenth, a connection ends as soon as its running requests have their responses.",
    ),
    Field::optional(
        "tls",
        Shape::Section(tls::LISTEN),
        "With it, the address speaks HTTPS only. A change of the files needs no restart.",
    ),
    Field::default(
        "proxy_protocol",
        "false",
        Shape::Flag,
        "If true, each connection must begin with a PROXY header, version 1 or 2, from one of `trusted_proxies`. The address in it then counts as the client's.",
    ),
];
