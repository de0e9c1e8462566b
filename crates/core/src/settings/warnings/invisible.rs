//! Finds names and pointers with invisible characters, which text copied from a web page often has.
//!
//! Such a name matches nothing. A gateway may be running with it, so the reader of a file only warns, and
//! each user of the file decides whether to refuse it. Free text, like an API's message or the path of
//! a file, can need such characters, so it is never refused.

use std::fmt;

use super::{Name, Warnings};
use crate::{
    domain::{ClaimValues, Presence},
    settings::{
        ConfigError, MAX_DIAGNOSTICS, Shape,
        source::Span,
        tree::{Entry, Kind, Node},
        words::is_invisible,
    },
};

/// A setting with an invisible character.
#[derive(Clone)]
pub struct Invisible {
    /// It may come from the environment, so messages must not contain it.
    pub text: String,
    pub error: ConfigError,
}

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

impl fmt::Debug for Invisible {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.error.fmt(f)
    }
}

// === impl Warnings ===

impl Warnings<'_> {
    /// Warns about each such text in a file of this `shape`. Returns those in names, unless the file
    /// allows them.
    pub fn invisible(&mut self, shape: &Shape) -> Vec<Invisible> {
        let mut found = Vec::new();
        texts(self.tree, ("", shape), "", &mut |text, role, span, path| {
            let character = match role {
                Role::Name => first_invisible(text),
                Role::Free => stray_invisible(text),
            };
            let Some(character) = character else { return };
            if found.len() >= MAX_DIAGNOSTICS
                || self.allowed.takes(Name::InvisibleCharacter.as_str())
            {
                return;
            }
            let message = format!(
                "has the invisible character U+{:04X}, so it doesn't match what it looks like; type it \
                 again without that character",
                u32::from(character)
            );
            self.add(Name::InvisibleCharacter, span, path, &message);
            if role == Role::Free {
                return;
            }
            let message = format!("{message} [{}]", Name::InvisibleCharacter.as_str());
            let error = ConfigError::new(self.source, span, path, &message);
            found.push(Invisible { text: text.to_owned(), error });
        });
        found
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
