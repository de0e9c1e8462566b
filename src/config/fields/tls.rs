//! Describes the fields about certificates.

use super::{GATEWAY_CERTIFICATE, PATH, PRIVATE_KEY, TLS_MIN_VERSION};
use crate::settings::{Field, Shape, Text};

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

pub(super) const STORE: &[Field] = &[STORE_CA, SERVER_NAME, VERIFY, CERTIFICATE, KEY];

/// The public settings of the record store have the three files only.
pub(super) const RECORDS: &[Field] =
    &[STORE_CA, SERVER_NAME.extra(), VERIFY.extra(), CERTIFICATE, KEY];

const STORE_CA: Field = Field::optional(
    "ca",
    PATH,
    "The CAs that signed the servers' certificates, and revocation lists, as PEM. By default the CAs of the system.",
);

const SERVER_NAME: Field = Field::optional(
    "server_name",
    Shape::Text(Text {
        pattern: ".{1,253}",
        form: "write a name like `db.internal` or `project:instance`",
    }),
    "The name that must be in the servers' certificates. By default the host. With `ca`, it can also be a common name (CN).",
);

const VERIFY: Field = Field::optional(
    "verify",
    Shape::OneOf(&["full", "ca"]),
    "`full`, the default, checks the name in a server's certificate. `ca` accepts any name, and needs the setting `ca`. Then everybody with a certificate from that CA can pose as the server.",
);

const CERTIFICATE: Field = Field::optional("certificate", PATH, GATEWAY_CERTIFICATE);

const KEY: Field = Field::optional("private_key", PATH, PRIVATE_KEY);
