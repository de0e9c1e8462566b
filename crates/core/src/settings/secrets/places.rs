//! Finds secrets by their place in the table of fields, whatever they look like.

use crate::settings::{
    shape::{Field, Shape},
    source::{Place, Span},
    tree::Entry,
};

/// Whether the whole value of `field` is secret. Any header that the gateway sends can be a credential.
pub(crate) fn is_secret(field: &Field) -> bool {
    let is_headers = field.key == "headers" && matches!(field.shape, Shape::Map(..));
    is_headers || !field.shape.takes_a_section() && has_secret(&field.shape)
}

/// Whether a value of this shape is a secret, or has one at any depth.
pub(crate) fn has_secret(shape: &Shape) -> bool {
    let mut found = false;
    walk(shape, &mut |shape| found |= matches!(shape, Shape::Secret | Shape::Password));
    found
}

/// Whether the name of an entry in `field` may be a secret, like `team=SECRET` or an operator's token.
pub(crate) fn is_in_name(entry: &Entry, field: &Field) -> bool {
    if let Shape::Named(fields) = field.shape {
        return entry.value.is_null() && fields.iter().any(is_secret);
    }
    is_secret(field) && (entry.value.is_null() || entry.key.contains(['=', ':', ' ']))
}

/// For a text that is not YAML: the rest of each line behind the name of a field with a secret.
pub fn in_lines(text: &str, fields: &'static [Field]) -> Vec<Span> {
    let mut keys = Vec::new();
    walk(&Shape::Section(fields), &mut |shape| {
        if let Shape::Section(fields) | Shape::Named(fields) = shape {
            let secret = fields.iter().filter(|it| is_secret(it) || has_secret(&it.shape));
            keys.extend(secret.map(|field| field.key));
        }
    });
    let in_line = |(line, text): (usize, &str)| {
        let ends = keys.iter().flat_map(|key| text.match_indices(key)).filter_map(|(at, key)| {
            let rest = text[at + key.len()..].trim_start_matches(['"', '\'']);
            let value = rest.strip_prefix([':', '=', ' '])?.trim_start();
            // The fields of a section have their own names.
            (!value.starts_with('{') && !value.starts_with("${")).then(|| text.len() - value.len())
        });
        let column = text[..ends.min()?].chars().count() + 1;
        Some(Span { start: Place { line, column }, end: Place { line, column: usize::MAX } })
    };
    (1..).zip(text.split('\n')).filter_map(in_line).collect()
}

fn walk(shape: &Shape, visit: &mut dyn FnMut(&Shape)) {
    visit(shape);
    match shape {
        Shape::Section(fields) | Shape::Named(fields) => {
            fields.iter().for_each(|field| walk(&field.shape, visit));
        }
        Shape::AnyOf(shapes) => shapes.iter().for_each(|shape| walk(shape, visit)),
        Shape::List(shape) | Shape::Filled(shape) | Shape::Map(_, shape) => walk(shape, visit),
        Shape::Number(..)
        | Shape::Flag
        | Shape::Text(_)
        | Shape::Secret
        | Shape::Password
        | Shape::OneOf(_)
        | Shape::Statuses(_)
        | Shape::NotBuilt(_) => {}
    }
}
