//! Finds the values that the table of fields doesn't explain. Each may be a secret in the wrong place.

use super::{
    secrets::{self, is_secret_key},
    shape::{Field, IGNORED_PREFIX, Shape},
    source::{Place, Span},
    tree::{Entry, Kind, Node},
    words::meant,
};

/// A shorter value is no secret, and helps to find the line.
const MIN_SECRET_BYTES: usize = 6;

const EVERYTHING: Span =
    Span { start: Place { line: 1, column: 1 }, end: Place { line: usize::MAX, column: 1 } };

/// All of a text that names none of the `fields`. It is another file, maybe that of a secret.
pub fn in_text(text: &str, fields: &[Field]) -> Vec<Span> {
    let mut words = text.split(|c: char| !c.is_alphanumeric() && c != '_');
    let is_known = words.any(|word| fields.iter().any(|field| field.key == word));
    if is_known || text.starts_with(IGNORED_PREFIX) { Vec::new() } else { vec![EVERYTHING] }
}

/// The values of unknown fields, secrets, and any value written instead of a section that has a secret.
pub fn in_tree(tree: &Node, fields: &'static [Field]) -> Vec<Span> {
    let mut found = Vec::new();
    match tree.kind {
        Kind::Scalar(_) => found.push(EVERYTHING),
        Kind::Sequence(_) | Kind::Mapping(_) | Kind::Invalid => {
            search(tree, &Shape::Section(fields), &mut found);
        }
    }
    found
}

/// Whether an unknown field may be the secret of one of the `fields`. Within braces, a value becomes a
/// name if the colon or the brackets before it are missing.
pub(super) fn is_value(entry: &Entry, fields: &[Field]) -> bool {
    let is_bare = entry.value.is_null() && !entry.key.contains(':');
    is_bare
        && entry.key.len() >= MIN_SECRET_BYTES
        && fields.iter().any(|it| is_secret_key(it.key) || secrets::is_secret(it))
}

fn search(node: &Node, shape: &Shape, found: &mut Vec<Span>) {
    match (&node.kind, shape) {
        (_, Shape::AnyOf(shapes)) => shapes.iter().for_each(|shape| search(node, shape, found)),
        (Kind::Sequence(items), Shape::List(shape) | Shape::Filled(shape)) => {
            for item in items {
                search(item, shape, found);
            }
        }
        (_, Shape::List(shape) | Shape::Filled(shape)) => search(node, shape, found),
        (Kind::Mapping(entries), Shape::Named(fields)) => {
            for entry in entries {
                search(&entry.value, &Shape::Section(fields), found);
            }
        }
        (Kind::Mapping(entries), Shape::Section(fields)) => {
            let known: Vec<_> = fields.iter().map(|field| field.key).collect();
            for entry in entries.iter().filter(|it| !it.key.starts_with(IGNORED_PREFIX)) {
                let named = |key: &str| fields.iter().find(|field| field.key == key);
                match named(&entry.key).or_else(|| named(meant(&entry.key, &known)?)) {
                    Some(field) => search_field(&entry.value, field, found),
                    None if is_value(entry, fields) => found.push(entry.key_span),
                    None => values(&entry.value, found),
                }
            }
        }
        _ if secrets::has_secret(shape) => values(node, found),
        _ => {}
    }
}

fn search_field(node: &Node, field: &Field, found: &mut Vec<Span>) {
    if secrets::is_secret(field) {
        return secret(node, found);
    }
    if let Kind::Mapping(entries) = &node.kind {
        found.extend(
            entries.iter().filter(|it| secrets::is_in_name(it, field)).map(|it| it.key_span),
        );
    }
    search(node, &field.shape, found);
}

/// All of a secret, however short. A reference without a default is none.
fn secret(node: &Node, found: &mut Vec<Span>) {
    match &node.kind {
        Kind::Scalar(scalar) => {
            let name = scalar.written.strip_circumfix("${", '}');
            if !node.is_null() && name.is_none_or(|it| it.contains(":-") || it.contains('}')) {
                found.push(node.span);
            }
        }
        Kind::Sequence(items) => items.iter().for_each(|item| secret(item, found)),
        Kind::Mapping(entries) => {
            for entry in entries {
                found.push(entry.key_span);
                secret(&entry.value, found);
            }
        }
        Kind::Invalid => {}
    }
}

fn values(node: &Node, found: &mut Vec<Span>) {
    match &node.kind {
        Kind::Scalar(scalar) if scalar.written.len() >= MIN_SECRET_BYTES => found.push(node.span),
        Kind::Scalar(_) | Kind::Invalid => {}
        Kind::Sequence(items) => items.iter().for_each(|item| values(item, found)),
        Kind::Mapping(entries) => entries.iter().for_each(|entry| values(&entry.value, found)),
    }
}
