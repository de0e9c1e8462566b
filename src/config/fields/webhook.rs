//! Describes the fields of a verifier for webhooks.

use oncegate_core::settings::{Field, Shape, Text, forms::HEADER};

pub(crate) const SENDERS: [&str; 6] =
    ["standard", "stripe", "github", "shopify", "hmac", "unverified"];

pub(super) const WEBHOOK: &[Field] = &[
    Field::mandatory(
        "sender",
        Shape::OneOf(&SENDERS),
        "Who signs the deliveries: `stripe`, `github`, `shopify`, or `standard` for Standard Webhooks and Svix. `hmac` is any sender that signs only the body, with HMAC-SHA-256. With `unverified`, the handler checks the signature, and the digest of the body is a part of the key.",
    ),
    Field::optional(
        "secrets",
        Shape::Filled(&Shape::Password),
        "Up to 8 signing secrets, as the sender shows them. One of them must fit. Each `sender` but `unverified` needs them.",
    ),
    Field::optional(
        "signature",
        Shape::Section(SIGNATURE),
        "Where the signature is. Only for `sender: hmac`, which needs it.",
    ),
];

const SIGNATURE: &[Field] = &[
    Field::mandatory("header", HEADER, "The header that contains the signature."),
    Field::optional(
        "prefix",
        Shape::Text(Text { pattern: ".+", form: "a text like `sha256=`" }),
        "The text before the signature.",
    ),
    Field::default(
        "encoding",
        "hex",
        Shape::OneOf(&["hex", "base64"]),
        "Whether the signature is in `hex` or `base64`.",
    ),
];
