//! Describes the fields about certificates.

use super::{GATEWAY_CERTIFICATE, PATH, PRIVATE_KEY, TLS_MIN_VERSION};
use crate::config::shape::{Field, Shape};

pub(super) const LISTEN: &[Field] = &[
    Field::mandatory(
        "certificate",
        PATH,
        "The certificate chain that clients see, as PEM. The gateway's own certificate comes first.",
    ),
    Field::mandatory("private_key", PATH, PRIVATE_KEY),
    TLS_MIN_VERSION,
    Field::optional(
        "client_ca",
        PATH,
        "Asks clients for a certificate that one of these authorities signed, as PEM. The file can also contain revocation lists.",
    ),
    Field::optional(
        "client_certificate",
        Shape::OneOf(&["required", "optional"]),
        "With `client_ca`: `required`, the default, refuses clients without a certificate. With `optional` they can connect, and the API must check who they are.",
    ),
];

pub(super) const ZOOKEEPER: &[Field] = &[
    Field::mandatory(
        "ca",
        PATH,
        "The authorities that signed the servers' certificates, and revocation lists, as PEM.",
    ),
    Field::optional("certificate", PATH, GATEWAY_CERTIFICATE),
    Field::optional("private_key", PATH, PRIVATE_KEY),
];

pub(super) const STORE: &[Field] = &[
    Field::optional(
        "ca",
        PATH,
        "The CAs that signed the servers' certificates, and revocation lists, as PEM. By default the CAs of the system.",
    ),
    Field::optional("certificate", PATH, GATEWAY_CERTIFICATE),
    Field::optional("private_key", PATH, PRIVATE_KEY),
];
