//! Describes the fields of `tracing`.

use oncegate_core::settings::{Field, Shape, Text, forms::HEADER_NAME};

use crate::gateway::proxy;

pub(super) const TRACING: &[Field] = &[
    Field::optional(
        "otlp_endpoint",
        Shape::Text(Text {
            pattern: "[Hh][Tt][Tt][Pp][Ss]?://[^/?#@ ]+(/[A-Za-z0-9._~-]+)*/?",
            form: "an `http` or `https` URL",
        }),
        "An OpenTelemetry collector that accepts OTLP over HTTP, usually on port 4318. The gateway adds `/v1/traces` unless the URL ends with it. By default `OTEL_EXPORTER_OTLP_ENDPOINT`, or else `http://localhost:4318`.",
    ),
    Field::optional(
        "headers",
        Shape::Map(&Text { pattern: HEADER_NAME, form: "the name of a header" }, &Shape::Password),
        "Up to 64 headers for each export, like credentials. They are secrets, and a reload applies new ones.",
    ),
    Field::optional(
        "tls",
        Shape::Section(proxy::TLS),
        "The certificates for an `https` endpoint. Without it, the gateway trusts the CAs of the system.",
    ),
];
