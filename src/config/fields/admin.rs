//! Describes the fields of the admin address.

use oncegate_core::settings::{Field, Shape, forms::NAME};

use super::{
    ADDRESS, tls,
    verifiers::{CLAIM, CLAIMS},
};

pub(in crate::config) const ADMIN: &[Field] = &[
    Field::mandatory("address", ADDRESS, "The IP address and port. Don't make it public."),
    Field::optional(
        "token",
        Shape::Secret,
        "The token of a decider named `admin`. An address outside loopback needs `token`, `operators` or `sso`. A reload applies these three.",
    ),
    Field::optional(
        "operators",
        Shape::Named(OPERATOR),
        "People and scripts that use the API for keys, each with its own token. At most 256.",
    ),
    Field::optional(
        "sso",
        Shape::Section(SSO),
        "Accepts operators with a JWT, which an SSO proxy usually adds.",
    ),
    Field::optional(
        "tls",
        Shape::Section(tls::LISTEN),
        "With it, the address speaks HTTPS only, also for metrics and health checks. A change of the files needs no restart.",
    ),
];

const OPERATOR: &[Field] = &[
    Field::mandatory("token", Shape::Secret, "What the operator sends as `Authorization: Bearer`."),
    Field::default(
        "role",
        "viewer",
        Shape::OneOf(&["viewer", "decider"]),
        "A `viewer` can look at keys. A `decider` can also change them.",
    ),
];

const SSO: &[Field] = &[
    Field::mandatory(
        "verifier",
        Shape::Text(NAME),
        "The name of a `jwt` verifier with an audience.",
    ),
    Field::default(
        "name",
        "sub",
        Shape::Text(CLAIM),
        "The claim that names the operator. Choose one that users can't change.",
    ),
    Field::optional("viewer", CLAIMS, "The claims of a viewer. They match like `require`."),
    Field::optional(
        "decider",
        CLAIMS,
        "The claims of a decider. A JWT that matches neither role gets 403.",
    ),
];
