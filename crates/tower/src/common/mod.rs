//! The settings that a layer and a gateway both have, and what they build from them.

mod answer_secrets;
mod ledger;
mod lending;
mod limits;
mod memory;
mod pause;
mod plan;
mod previous;

use oncegate_core::settings::{Field, Shape, Text, forms::NAME};

#[cfg(test)]
pub(crate) use self::lending::usable;
pub use self::{
    answer_secrets::read_answer_secrets,
    ledger::{Ledger, LedgerKind},
    lending::{Host, Lending},
    limits::Limits,
    pause::read_pause,
    plan::{Deadlines, Plan, Surroundings},
    previous::read_previous,
};

pub const ALLOW: Field = Field::optional(
    "allow",
    Shape::List(&Shape::Text(Text {
        pattern: "[a-z-]+(/[^/]+)?",
        form: "the name of a warning, like `ledger-embedded`",
    })),
    "Warnings and [dangers](#warnings) that you accept.",
);

pub const GATEWAY_ID: Field = Field::default(
    "gateway_id",
    "${HOSTNAME:-gateway}",
    Shape::Text(NAME),
    "The name of this gateway in records and logs. Each start adds a random suffix.",
);

pub const LEDGER: Field = Field::mandatory(
    "ledger",
    Shape::Section(ledger::FIELDS),
    "Where keys and responses are stored.",
);

pub const LIMITS: Field =
    Field::default("limits", "{}", Shape::Section(Limits::FIELDS), "Limits for the whole gateway.");

pub const KEY_SECRET: Field = Field::optional(
    "key_secret",
    Shape::Secret,
    "Key ids and fingerprints are computed with this secret, so that others can't guess keys from them.",
);

pub const PREVIOUS_KEY_SECRET: Field = Field::optional(
    "previous_key_secret",
    Shape::Secret,
    "The `key_secret` that this file replaces, or `none` if there was none. Retries still find the keys that were stored with it.",
);

pub const ANSWER_SECRETS: Field = Field::optional(
    "answer_secrets",
    Shape::Filled(&Shape::Secret),
    "Encrypts stored responses. Up to 8 secrets, each 32 random bytes as base64. The first encrypts, and all decrypt. `none` in first place stores clear text.",
);
