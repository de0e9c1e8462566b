//! Declares a section once: its struct, its rows in the schema and the reference, and its reader.

use std::time::Duration;

use super::{
    shape::{Field, Presence, Shape},
    units::Measure,
    value::Value,
};
use crate::domain::Secret;

/// The type of a field that is read by its row alone.
pub trait Plain: Sized {
    const KIND: PlainKind;
    const IS_OPTIONAL: bool = false;

    /// `None` if the field has an error, which the check has reported.
    fn read(section: &Value<'_>, row: &Field) -> Option<Self>;
}

/// The shapes that a [`Plain`] type can have.
#[derive(Clone, Copy, Debug)]
pub enum PlainKind {
    Amount,
    Duration,
    Flag,
    Secret,
    Text,
    Word,
}

/// An enum whose variants are words of the file. [`words!`](crate::words) implements it.
pub trait Words: Copy {
    const WORDS: &'static [&'static str];

    fn from_word(word: &str) -> Option<Self>;

    fn word(self) -> &'static str;
}

/// Defines a struct with `FIELDS` and `read`. Each field has one of these forms:
///
/// - `name: Type = ROW` is plain. It doesn't compile unless the row's shape fits the type.
/// - `name: Type = ROW; ROW => expression` has any number of rows, and is read by hand. The
///   expression can use the parameters of `read`, and is `None` if it has reported an error.
///
/// `also [ROW]` after the struct adds rows that somebody else reads.
#[macro_export]
macro_rules! section {
    (
        fn read($section:ident $(, $parameter:ident: $of:ty)*);

        $(#[$meta:meta])*
        $vis:vis struct $name:ident {
            $(
                $(#[$field_meta:meta])*
                $field_vis:vis $field:ident: $type:ty $(= $($row:expr);+)? $(=> $read:expr)?,
            )+
        }
        $(also [$($other:expr),+ $(,)?])?
    ) => {
        $(#[$meta])*
        $vis struct $name {
            $($(#[$field_meta])* $field_vis $field: $type,)+
        }

        #[allow(unreachable_pub, reason = "the struct can be private")]
        impl $name {
            #[doc(hidden)]
            pub const FIELDS: &'static [$crate::settings::Field] =
                &[$($($($row,)+)?)+ $($($other,)+)?];

            /// Reads all fields before it fails, to find all errors.
            #[doc(hidden)]
            pub fn read(
                $section: &$crate::settings::Value<'_> $(, $parameter: $of)*
            ) -> Option<Self> {
                let ($($field,)+) =
                    ($($crate::section!(@read $section, $type, [$($($row),+)?] $($read)?),)+);
                Some(Self { $($field: $field?,)+ })
            }
        }
    };
    (@read $section:ident, $type:ty, [$row:expr]) => {{
        const ROW: $crate::settings::Field = $row;
        const { assert!(ROW.fits::<$type>(), "the row doesn't fit the type of its field") };
        <$type as $crate::settings::Plain>::read($section, &ROW)
    }};
    (@read $section:ident, $type:ty, [$($row:expr),*] $read:expr) => {
        $read
    };
}

/// Implements [`Words`] for an enum, like `words!(Format { Json = "json", Text = "text" })`.
#[macro_export]
macro_rules! words {
    ($type:ty { $($variant:ident = $word:literal),+ $(,)? }) => {
        impl $crate::settings::Words for $type {
            const WORDS: &'static [&'static str] = &[$($word),+];

            fn from_word(word: &str) -> Option<Self> {
                match word {
                    $($word => Some(Self::$variant),)+
                    _ => None,
                }
            }

            fn word(self) -> &'static str {
                match self {
                    $(Self::$variant => $word,)+
                }
            }
        }
    };
}

// === impl Field ===

impl Field {
    /// Whether a `T` can hold each value of this field, and its absence.
    pub const fn fits<T: Plain>(&self) -> bool {
        T::IS_OPTIONAL == matches!(self.presence, Presence::Optional)
            && matches!(
                (T::KIND, &self.shape),
                (PlainKind::Amount, Shape::Number(Measure::Count | Measure::Size, _))
                    | (PlainKind::Duration, Shape::Number(Measure::Duration, _))
                    | (PlainKind::Flag, Shape::Flag)
                    | (PlainKind::Secret, Shape::Secret | Shape::Password)
                    | (PlainKind::Text, Shape::Text(_))
                    | (PlainKind::Word, Shape::OneOf(_))
            )
    }
}

// === impl Plain ===

macro_rules! plain {
    ($($type:ty: $kind:ident, $read:expr;)+) => {$(
        impl Plain for $type {
            const KIND: PlainKind = PlainKind::$kind;

            fn read(section: &Value<'_>, row: &Field) -> Option<Self> {
                $read(section, row)
            }
        }
    )+};
}

plain! {
    u32: Amount, amount;
    u64: Amount, amount;
    usize: Amount, amount;
    Duration: Duration, |section, row: &Field| Value::duration(section, row.key);
    bool: Flag, |section, row: &Field| Value::flag(section, row.key);
    Secret: Secret, |section, row: &Field| Value::secret(section, row.key);
    String: Text, |section, row: &Field| Some(Value::get(section, row.key)?.text()?.to_owned());
}

fn amount<T: TryFrom<u64>>(section: &Value<'_>, row: &Field) -> Option<T> {
    let Shape::Number(measure, _) = row.shape else { return None };
    section.get(row.key)?.number(measure)?.try_into().ok()
}

impl<T: Words> Plain for T {
    const KIND: PlainKind = PlainKind::Word;

    fn read(section: &Value<'_>, row: &Field) -> Option<Self> {
        section.choice(row.key)
    }
}

impl<T: Plain> Plain for Option<T> {
    const KIND: PlainKind = T::KIND;
    const IS_OPTIONAL: bool = true;

    fn read(section: &Value<'_>, row: &Field) -> Option<Self> {
        section.optional(row.key, |_| T::read(section, row))
    }
}

// === impl Value ===

impl Value<'_> {
    /// The variant for the word at `key`.
    pub fn choice<T: Words>(&self, key: &str) -> Option<T> {
        T::from_word(self.get(key)?.text()?)
    }
}
