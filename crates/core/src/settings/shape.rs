//! The types that describe the fields of the file.

use std::ops::RangeInclusive;

use super::{units::Measure, words::one_of};

/// At the top of the file, keys that begin with this are ignored. They are a place for anchors.
pub const IGNORED_PREFIX: &str = "x-";

/// The spellings of a flag in YAML 1.2.
pub const FLAGS: [&str; 6] = ["true", "True", "TRUE", "false", "False", "FALSE"];

/// A field of a section.
#[derive(Debug)]
pub struct Field {
    pub key: &'static str,
    pub presence: Presence,
    pub shape: Shape,
    /// The description for `docs/reference/configuration.md` and for editors.
    pub about: &'static str,
    /// The field beside which this one is not mandatory and has no default.
    pub stand_in: Option<&'static str>,
    /// The values of the section's `kind` with which it has its default. Empty for all.
    pub kinds: &'static [&'static str],
}

#[derive(Debug)]
pub enum Presence {
    Mandatory,
    Optional,
    /// The default, as it would appear in the file.
    Default(&'static str),
}

/// The type of a value.
#[derive(Debug)]
pub enum Shape {
    Number(Measure, RangeInclusive<u64>),
    Flag,
    Text(Text),
    /// Visible ASCII. Never shown in messages.
    Secret,
    /// A secret that another system has chosen: any text on one line.
    Password,
    OneOf(&'static [&'static str]),
    Section(&'static [Field]),
    /// A list. In every list, a single item can stand without the brackets.
    List(&'static Shape),
    /// A list with at least one item.
    Filled(&'static Shape),
    /// A mapping whose keys are names.
    Named(&'static [Field]),
    /// A mapping from statuses, or classes of them, to one of these words.
    Statuses(&'static [&'static str]),
    /// A mapping from keys of this form to values of one shape.
    Map(&'static Text, &'static Shape),
    AnyOf(&'static [Shape]),
    /// Planned, but not supported yet. Using it is an error.
    NotBuilt(&'static str),
}

/// The form of a text, for messages and for the schema.
#[derive(Debug)]
pub struct Text {
    /// A regular expression that matches the whole text.
    pub pattern: &'static str,
    /// What follows "write" in messages, like "a header name".
    pub form: &'static str,
}

/// A section that knows these fields needs exactly one of them.
pub const ALTERNATIVES: [&str; 2] = ["path", "path_prefix"];

pub fn has_alternatives(fields: &[Field]) -> bool {
    ALTERNATIVES.iter().all(|key| fields.iter().any(|field| field.key == *key))
}

// === impl Text ===

impl Text {
    /// What to write, for messages.
    pub fn advice(&self) -> String {
        format!("write {}", self.form)
    }
}

// === impl Field ===

impl Field {
    pub const fn mandatory(key: &'static str, shape: Shape, about: &'static str) -> Self {
        Self { presence: Presence::Mandatory, ..Self::optional(key, shape, about) }
    }

    pub const fn optional(key: &'static str, shape: Shape, about: &'static str) -> Self {
        let presence = Presence::Optional;
        Self { key, presence, shape, about, stand_in: None, kinds: &[] }
    }

    pub const fn default(
        key: &'static str,
        default: &'static str,
        shape: Shape,
        about: &'static str,
    ) -> Self {
        Self { presence: Presence::Default(default), ..Self::optional(key, shape, about) }
    }

    pub const fn not_built(key: &'static str, what: &'static str) -> Self {
        Self::optional(key, Shape::NotBuilt(what), what)
    }

    const fn is_mandatory(&self) -> bool {
        matches!(self.presence, Presence::Mandatory)
    }

    /// Beside the field `other`, the reader decides whether this one is needed.
    pub const fn unless(self, other: &'static str) -> Self {
        Self { stand_in: Some(other), ..self }
    }

    /// With another `kind`, the field has no default, and the reader refuses it.
    pub const fn only_for(self, kinds: &'static [&'static str]) -> Self {
        Self { kinds, ..self }
    }

    /// Whether the field is not supported yet.
    pub const fn is_planned(&self) -> bool {
        matches!(self.shape, Shape::NotBuilt(_))
    }
}

// === impl Shape ===

impl Shape {
    /// Whether a value of this shape can be written as a mapping.
    pub(super) fn takes_a_section(&self) -> bool {
        self.has_item(Self::is_mapping)
    }

    /// Whether a value of this shape can be written as a scalar.
    pub(super) fn takes_a_scalar(&self) -> bool {
        self.has_item(|shape| !shape.is_mapping())
    }

    pub(super) const fn is_list(&self) -> bool {
        matches!(self, Self::List(_) | Self::Filled(_))
    }

    pub(super) const fn is_mapping(&self) -> bool {
        matches!(self, Self::Section(_) | Self::Named(_) | Self::Statuses(_) | Self::Map(..))
    }

    /// Looks through lists and alternatives for a shape that `fits`.
    fn has_item(&self, fits: fn(&Self) -> bool) -> bool {
        if let Self::List(item) | Self::Filled(item) = self {
            item.has_item(fits)
        } else if let Self::AnyOf(shapes) = self {
            shapes.iter().any(|shape| shape.has_item(fits))
        } else {
            fits(self)
        }
    }

    /// Whether this is a section that says nothing without one of its fields.
    pub(super) fn has_mandatory_field(&self) -> bool {
        matches!(self, Self::Section(fields) if fields.iter().any(Field::is_mandatory))
    }

    /// What to write, for messages.
    pub fn form(&self) -> String {
        if let Self::NotBuilt(_) = self {
            self.wanted()
        } else {
            format!("write {}", self.wanted())
        }
    }

    /// The values of this shape, as they follow "write".
    pub fn wanted(&self) -> String {
        match self {
            Self::Number(measure, bounds) => measure.form(bounds),
            Self::Flag => "`true` or `false`".to_owned(),
            Self::Text(text) => text.form.to_owned(),
            Self::Password => "one line of text, preferably from `${file:PATH}`".to_owned(),
            Self::Secret => {
                "visible ASCII characters, preferably 16 or more and from `${file:PATH}`".to_owned()
            }
            Self::OneOf(words) => one_of(words, "or"),
            Self::Section(fields) if has_alternatives(fields) => {
                format!("a section with {}", one_of(&ALTERNATIVES, "or"))
            }
            Self::Section(fields) if fields.iter().any(|field| field.stand_in == Some("url")) => {
                "a section with `url` or `hosts`".to_owned()
            }
            Self::Section(fields) => {
                let known = fields.iter().filter(|field| !field.is_planned());
                let mandatory = known.clone().filter(|field| field.is_mandatory());
                let mut named: Vec<&str> = mandatory.map(|field| field.key).collect();
                if named.is_empty() {
                    named = known.map(|field| field.key).collect();
                }
                format!("a section with {}", one_of(&named, "and"))
            }
            Self::List(Self::Text(text)) | Self::Filled(Self::Text(text)) => {
                format!("a list in `[ ]`, each item {}", text.form)
            }
            Self::List(_) | Self::Filled(_) => "a list with at least one item".to_owned(),
            Self::Named(_) => "a section of names, each with its own section".to_owned(),
            Self::Statuses(words) => {
                let words = one_of(words, "or");
                format!("a section of statuses like `\"404\"` or `5xx`, each with {words}")
            }
            Self::Map(key, value) => {
                format!("a section: {}, each with {}", key.form, value.wanted())
            }
            Self::AnyOf(shapes) => {
                shapes.iter().map(Self::wanted).collect::<Vec<_>>().join(", or write ")
            }
            Self::NotBuilt(_) => "leave it out".to_owned(),
        }
    }
}
