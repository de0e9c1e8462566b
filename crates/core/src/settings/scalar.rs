//! Checks a single value against its shape.

use super::{
    environment::{ReferenceError, References},
    shape::{FLAGS, Shape},
    tree::Scalar,
    words::{meant, quote},
};

/// Replaces the references in `scalar` and checks its value. An error says what is wrong, and what is right.
pub(super) fn check(
    scalar: &mut Scalar,
    shape: &Shape,
    references: &References<'_>,
) -> Result<(), (String, String)> {
    scalar.value = references.substitute(&scalar.written).map_err(|error| {
        match (&error, shape) {
            // A default would be a secret that everybody can read.
            (ReferenceError::Unset(_), Shape::Secret | Shape::Password) => {
                (error.wrong(), "set it before the gateway starts".to_owned())
            }
            _ => (error.wrong(), error.right()),
        }
    })?;
    let (value, shown) = (scalar.value.as_str(), quote(&scalar.written));
    match shape {
        Shape::Number(measure, bounds) => {
            let read = measure.read(value, bounds);
            read.map(drop).map_err(|(wrong, right)| (format!("{shown} {wrong}"), right))
        }
        Shape::Flag if FLAGS.contains(&value) => {
            scalar.value.make_ascii_lowercase();
            Ok(())
        }
        Shape::Flag => Err((format!("{shown} is neither true nor false"), shape.form())),
        Shape::Text(_) if value.trim().is_empty() => Err(("is empty".to_owned(), shape.form())),
        Shape::Secret | Shape::Password if value.is_empty() => {
            Err(("is empty".to_owned(), shape.form()))
        }
        Shape::Password if value.contains(['\0', '\r', '\n']) => {
            Err(("contains a line break or a NUL character".to_owned(), shape.form()))
        }
        Shape::Secret if !value.bytes().all(|byte| byte.is_ascii_graphic()) => {
            Err(("contains a space or a character that is not ASCII".to_owned(), shape.form()))
        }
        Shape::Text(_) | Shape::Secret | Shape::Password => Ok(()),
        Shape::OneOf(words) if words.contains(&value) => Ok(()),
        Shape::OneOf(words) => {
            let right = match meant(value, words) {
                Some(meant) => format!("did you mean `{meant}`?"),
                None => shape.form(),
            };
            Err((format!("{shown} is not allowed here"), right))
        }
        Shape::Section(_)
        | Shape::List(_)
        | Shape::Filled(_)
        | Shape::Named(_)
        | Shape::Statuses(_)
        | Shape::Map(..)
        | Shape::AnyOf(_)
        | Shape::NotBuilt(_) => Err((format!("{shown} is a single value"), shape.form())),
    }
}
