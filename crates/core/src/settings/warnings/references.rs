//! Finds references without braces. They are plain text, even where a secret is expected.

use super::{Name, Warnings};
use crate::settings::{
    Shape,
    tree::{Kind, Node},
};

const PLAIN_TEXT: &str =
    "`$NAME` without braces is plain text; write `${NAME}` to take it from the environment";

const KEEP_KEYS: &str = "If the ledger has keys, move the present text to `previous_key_secret` \
                         (docs/operations/change-a-scope-or-secret.md)";

const KEEP_TEXT: &str = "`$NAME` without braces is plain text; keep it if `key_secret` had this very \
                         text, and otherwise write `${NAME}`";

// === impl Warnings ===

impl Warnings<'_> {
    /// Warns about each such reference in a file of this `shape`. Refuses one that is a whole secret,
    /// because anyone can guess it.
    pub fn bare_references(&mut self, shape: &Shape) {
        self.references(self.tree, &[], shape);
    }

    fn references(&mut self, node: &Node, path: &[&str], file: &Shape) {
        match &node.kind {
            Kind::Scalar(scalar) if holds_reference(&scalar.written) => {
                let is_whole = is_reference(&scalar.written) && is_secret(file, path);
                let field = &path.join(".");
                match path {
                    ["key_secret"] if is_whole => {
                        let text = format!("{PLAIN_TEXT}. {KEEP_KEYS}");
                        self.refuse_subject(Name::PlainReference, field, path, &text);
                    }
                    // The cure moves the old text here.
                    ["previous_key_secret"] => self.warn(Name::PlainReference, path, KEEP_TEXT),
                    _ if is_whole => {
                        self.refuse_subject(Name::PlainReference, field, path, PLAIN_TEXT);
                    }
                    _ => self.warn(Name::PlainReference, path, PLAIN_TEXT),
                }
            }
            Kind::Scalar(_) | Kind::Invalid => {}
            Kind::Sequence(items) => {
                for (index, item) in items.iter().enumerate() {
                    self.references(item, &[path, &[&index.to_string()]].concat(), file);
                }
            }
            Kind::Mapping(entries) => {
                for entry in entries {
                    self.references(&entry.value, &[path, &[&entry.key]].concat(), file);
                }
            }
        }
    }
}

/// Whether the text has a shell reference such as `$NAME`. A `$` inside a word doesn't count: that
/// is more likely a part of a random secret.
fn holds_reference(written: &str) -> bool {
    written.match_indices('$').any(|(at, _)| {
        let is_start = !written[..at].ends_with(|last: char| last.is_alphanumeric());
        is_start && written[at + 1..].starts_with(|first: char| first.is_ascii_uppercase())
    })
}

/// A random secret can begin with `$`, too, but it has lower-case letters or signs.
fn is_reference(written: &str) -> bool {
    let is_of_name = |it: char| it.is_ascii_uppercase() || it.is_ascii_digit() || it == '_';
    written.strip_prefix('$').is_some_and(|name| name.chars().all(is_of_name))
}

/// Whether the value at `path` below `shape` is a secret.
fn is_secret(shape: &Shape, path: &[&str]) -> bool {
    match (shape, path) {
        (Shape::Secret | Shape::Password, []) => true,
        (Shape::AnyOf(shapes), _) => shapes.iter().any(|shape| is_secret(shape, path)),
        (Shape::List(item) | Shape::Filled(item) | Shape::Map(_, item), [_, rest @ ..]) => {
            is_secret(item, rest)
        }
        (Shape::Named(fields), [_, key, rest @ ..])
        | (Shape::Section(fields), [key, rest @ ..]) => {
            fields.iter().any(|field| field.key == *key && is_secret(&field.shape, rest))
        }
        _ => false,
    }
}
