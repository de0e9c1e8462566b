//! Describes the fields about certificates.

use oncegate_core::{
    settings::{
        Field, Shape, Words,
        certificates::{PRIVATE_KEY, TLS_MIN_VERSION},
        forms::PATH,
    },
    tls::ClientCertificates,
};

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
        Shape::OneOf(ClientCertificates::WORDS),
        "With `client_ca`: `required`, the default, refuses clients without a certificate. With `optional` they can connect, and the API must check who they are.",
    ),
];
