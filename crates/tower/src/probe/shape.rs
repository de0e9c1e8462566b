//! What an API could rewrite in a value that the probe searches by.
//!
//! If an API stores `INV-2` as `inv-2`, a search for `INV-2` can find nothing although the payment ran.
//! A control rules that out only if the API would have rewritten its value, too.

use std::fmt;

/// The length and the features of a value that no API is likely to trim, split or round.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Shape {
    length: usize,
    /// By the order of [`FEATURES`].
    features: [bool; FEATURES.len()],
    is_quoted: bool,
}

/// Why no control can vouch for a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fragile {
    Characters,
    Separators,
    Literal,
}

/// A description, and whether a value fits it.
type Feature = (&'static str, fn(&str) -> bool);

const FEATURES: [Feature; 7] = [
    ("an uppercase letter", |it| it.bytes().any(|byte| byte.is_ascii_uppercase())),
    ("a lowercase letter", |it| it.bytes().any(|byte| byte.is_ascii_lowercase())),
    ("a `-`", |it| it.contains('-')),
    ("a `_`", |it| it.contains('_')),
    ("only digits", is_integer),
    ("a leading zero", |it| is_integer(it) && it.starts_with('0')),
    // An API can store these as a UUID, with hyphens.
    ("32 hex digits", |it| it.len() == 32 && it.bytes().all(|byte| byte.is_ascii_hexdigit())),
];

const SEPARATORS: [char; 2] = ['-', '_'];

/// A 64-bit float rounds some longer integers, and keeps others.
const MAX_DIGITS: usize = 15;

// === impl Shape ===

impl Shape {
    pub fn of_reference(value: &str) -> Result<Self, Fragile> {
        if !value.chars().all(|it| it.is_ascii_alphanumeric() || SEPARATORS.contains(&it)) {
            return Err(Fragile::Characters);
        }
        if value.split(SEPARATORS).any(str::is_empty) {
            return Err(Fragile::Separators);
        }
        if is_fragile_literal(value) {
            return Err(Fragile::Literal);
        }
        let features = FEATURES.map(|(_, fits)| fits(value));
        Ok(Self { length: value.len(), features, is_quoted: false })
    }

    /// The shape of a key's header, which can have quotes.
    pub fn of_key(header: &[u8]) -> Result<Self, Fragile> {
        let header = str::from_utf8(header).or(Err(Fragile::Characters))?;
        let inner = header.strip_circumfix('"', '"');
        Ok(Self { is_quoted: inner.is_some(), ..Self::of_reference(inner.unwrap_or(header))? })
    }

    /// Whether an API that keeps a value of this shape also keeps one of the `other`.
    pub(super) fn covers(self, other: Self) -> bool {
        self.length >= other.length
            && (self.is_quoted || !other.is_quoted)
            && self.features.into_iter().zip(other.features).all(|(has, needs)| has || !needs)
    }
}

impl fmt::Display for Shape {
    /// Lists what the value of a control must have.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a length of at least {}", self.length)?;
        let features = FEATURES.iter().map(|(name, _)| *name).zip(self.features);
        features
            .chain([("quotes", self.is_quoted)])
            .filter(|(_, has)| *has)
            .try_for_each(|(name, _)| write!(f, ", {name}"))
    }
}

// === impl Fragile ===

impl fmt::Display for Fragile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Characters => "it has characters besides ASCII letters, digits, `-` and `_`",
            Self::Separators => "it has `-` or `_` at an end, or two of them in a row",
            Self::Literal => "it reads as a constant, or as a number that can change its spelling",
        })
    }
}

fn is_integer(value: &str) -> bool {
    value.bytes().all(|byte| byte.is_ascii_digit())
}

fn is_fragile_literal(value: &str) -> bool {
    if is_integer(value) {
        return value.len() > MAX_DIGITS;
    }
    let value = value.to_ascii_lowercase();
    value.parse::<f64>().is_ok()
        || value.strip_prefix("0x").is_some_and(|it| u64::from_str_radix(it, 16).is_ok())
        || matches!(&*value, "true" | "false" | "null" | "none" | "undefined")
}
