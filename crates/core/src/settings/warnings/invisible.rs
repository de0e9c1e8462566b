//! Finds names and pointers with invisible characters, which text copied from a web page often has.
//!
//! Such a name matches nothing, so it is an error. Free text, like an API's message or the path of a file, can
//! need such characters, so it only gets a warning.

use super::{Name, Warnings};
use crate::{
    domain::{ClaimValues, Presence},
    settings::{
        MAX_DIAGNOSTICS, Shape,
        source::Span,
        tree::{Entry, Kind, Node},
        words::is_invisible,
    },
};

/// What a text of the file is.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    Name,
    Free,
}

/// The pattern of a text that can have any character.
const ANY_TEXT: &str = ".+";

/// The fields with that pattern that are names all the same.
const NAMES: [&str; 3] = ["issuer", "audience", "client_id"];

// === impl Warnings ===

impl Warnings<'_> {
    /// Reports such texts in a file of this `shape`.
    pub fn invisible(&mut self, shape: &Shape) {
        let mut names = 0;
        texts(self.tree, ("", shape), "", &mut |text, role, span, path| {
            let character = match role {
                Role::Name => first_invisible(text),
                Role::Free => stray_invisible(text),
            };
            let Some(character) = character else { return };
            let message = format!(
                "has the invisible character U+{:04X}, so it doesn't match what it looks like; type it \
                 again without that character",
                u32::from(character)
            );
            match role {
                Role::Free => self.add(Name::InvisibleCharacter, span, path, &message),
                Role::Name if names < MAX_DIAGNOSTICS => {
                    names += 1;
                    self.refuse_at(Name::InvisibleCharacter, span, path, &message);
                }
                Role::Name => {}
            }
        });
    }
}

/// Other texts than pointers and claims can have several lines, or end with a space.
fn first_invisible(text: &str) -> Option<char> {
    let (_, name) = Presence::split(text);
    let is_name = name.starts_with('/') || name.starts_with(ClaimValues::PREFIX);
    let inner = text.chars().find(|c| is_invisible(*c) && (is_name || !c.is_ascii_whitespace()));
    inner.or((is_name && text.ends_with(' ')).then_some(' '))
}

/// Before or after plain ASCII, such a character is no part of a sentence or an emoji.
fn stray_invisible(text: &str) -> Option<char> {
    text.chars().find(|c| !c.is_ascii()).filter(|_| text.trim_matches(is_invisible).is_ascii())
}

/// Visits all texts and chosen names. Leaves out secrets, which can have any character.
fn texts(
    node: &Node,
    (field, shape): (&str, &Shape),
    path: &str,
    visit: &mut dyn FnMut(&str, Role, Span, &str),
) {
    match (&node.kind, shape) {
        (_, Shape::AnyOf(shapes)) => {
            let fits = |shape: &&Shape| match node.kind {
                Kind::Scalar(_) | Kind::Invalid => matches!(shape, Shape::Text(_)),
                Kind::Sequence(_) => shape.is_list(),
                Kind::Mapping(_) => shape.is_mapping(),
            };
            if let Some(shape) = shapes.iter().find(fits) {
                texts(node, (field, shape), path, visit);
            }
        }
        (Kind::Scalar(scalar), Shape::Text(form)) => {
            let is_free = form.pattern == ANY_TEXT && !NAMES.contains(&field);
            visit(&scalar.value, if is_free { Role::Free } else { Role::Name }, node.span, path);
        }
        (Kind::Sequence(items), Shape::List(shape) | Shape::Filled(shape)) => {
            for (index, item) in items.iter().enumerate() {
                texts(item, (field, shape), &format!("{path}[{index}]"), visit);
            }
        }
        (Kind::Mapping(entries), _) => {
            for Entry { key, key_span, value, .. } in entries {
                let path = if path.is_empty() { key.clone() } else { format!("{path}.{key}") };
                visit(key, Role::Name, *key_span, &path);
                if let Shape::Map(_, shape) = shape {
                    texts(value, (field, shape), &path, visit);
                } else if let Shape::Named(fields) = shape {
                    texts(value, (field, &Shape::Section(fields)), &path, visit);
                } else if let Shape::Section(fields) = shape
                    && let Some(field) = fields.iter().find(|field| field.key == key)
                {
                    texts(value, (field.key, &field.shape), &path, visit);
                }
            }
        }
        _ => {}
    }
}
