//! Checks a tree against the description of the file: names, types and bounds.
//!
//! Afterwards, references to variables and files are replaced, missing fields have their defaults, and
//! everything that was reported is [`Kind::Invalid`]. Each list is a sequence, also if the file has only
//! its one item, and flags are in lower case.

use std::collections::HashMap;

use super::{
    diagnostic::Diagnostics,
    environment::References,
    scalar, secrets,
    shape::{Field, IGNORED_PREFIX, Presence, Shape},
    source::Span,
    stray,
    tree::{Entry, Kind, Node, Scalar},
    words::{is_invisible, meant, one_of, quote},
};

/// Who writes `methods: all` or `scope: off` doesn't mean a method or a header of that name.
const SWITCHES: [&str; 9] = ["all", "any", "none", "true", "false", "yes", "no", "on", "off"];

/// Of a section whose names the user chooses. Each name is found by a linear search, and a `HeaderMap` panics above
/// about 24,000 names.
const MAX_PAIRS: usize = 10_000;

#[derive(Clone, Copy)]
pub struct Checker<'a> {
    pub diagnostics: &'a Diagnostics<'a>,
    pub references: &'a References<'a>,
}

/// The field that an error is about, and the place to point at.
#[derive(Clone, Copy)]
struct At<'a> {
    span: Span,
    path: &'a str,
}

/// Whether `field` is neither mandatory nor has a default beside this entry.
fn rules_out(entry: &Entry, field: &Field) -> bool {
    let is_other =
        matches!(&entry.value.kind, Kind::Scalar(it) if !field.kinds.contains(&&*it.value));
    field.stand_in == Some(&entry.key)
        || (entry.key == "kind" && is_other && !field.kinds.is_empty())
}

// === impl Checker ===

impl Checker<'_> {
    /// Checks `node`, the value of the field `path`. Errors about the whole value point at `span`.
    pub fn check(self, node: &mut Node, span: Span, path: &str, shape: &Shape) {
        // Further errors are not shown, and filling in defaults for many invalid sections can exhaust memory.
        if self.diagnostics.has_too_many() {
            node.kind = Kind::Invalid;
            return;
        }
        if let Shape::NotBuilt(what) = shape {
            let wrong = format!("{what} is not supported yet");
            return self.reject(node, At { span, path }, &wrong, "leave this field out");
        }
        if node.is_null() {
            return self.reject(node, At { span, path }, "has no value", &shape.form());
        }
        if shape.is_list() {
            self.one_for_a_list(node, At { span, path }, shape);
        }
        match (&mut node.kind, shape) {
            (_, Shape::AnyOf(shapes)) => self.any_of(node, span, path, shapes),
            (Kind::Mapping(entries), Shape::Section(fields)) => {
                self.section(entries, span, path, fields);
            }
            (Kind::Mapping(entries), Shape::Named(_) | Shape::Map(..))
                if entries.len() > MAX_PAIRS =>
            {
                let wrong = format!("has {} entries, and the limit is {MAX_PAIRS}", entries.len());
                self.reject(node, At { span, path }, &wrong, "write fewer");
            }
            (Kind::Mapping(entries), Shape::Named(fields)) => {
                if entries.is_empty() {
                    self.diagnostics.error(span, path, "is empty", "name at least one");
                }
                self.named(entries, path, &Shape::Section(fields));
            }
            (Kind::Mapping(entries), Shape::Statuses(words)) => {
                self.named(entries, path, &Shape::OneOf(words));
            }
            (Kind::Mapping(entries), Shape::Map(_, value)) => self.named(entries, path, value),
            (Kind::Sequence(items), Shape::Filled(_)) if items.is_empty() => {
                self.reject(node, At { span, path }, "is empty", &shape.form());
            }
            (Kind::Sequence(items), Shape::List(shape) | Shape::Filled(shape)) => {
                for (index, item) in items.iter_mut().enumerate() {
                    let span = item.span;
                    self.check(item, span, &format!("{path}[{index}]"), shape);
                }
            }
            (
                Kind::Scalar(scalar),
                Shape::Number(..)
                | Shape::Flag
                | Shape::Text(_)
                | Shape::Secret
                | Shape::Password
                | Shape::OneOf(_),
            ) => {
                if let Err((wrong, right)) = scalar::check(scalar, shape, self.references) {
                    self.reject(node, At { span, path }, &wrong, &right);
                }
            }
            (Kind::Invalid, _) => {}
            (
                kind @ (Kind::Scalar(_) | Kind::Sequence(_) | Kind::Mapping(_)),
                Shape::Number(..)
                | Shape::Flag
                | Shape::Text(_)
                | Shape::Secret
                | Shape::Password
                | Shape::OneOf(_)
                | Shape::Section(_)
                | Shape::List(_)
                | Shape::Filled(_)
                | Shape::Named(_)
                | Shape::Statuses(_)
                | Shape::Map(..)
                | Shape::NotBuilt(_),
            ) => {
                let wrong = format!("is {}", describe(kind));
                self.reject(node, At { span, path }, &wrong, &shape.form());
            }
        }
    }

    fn reject(self, node: &mut Node, at: At<'_>, wrong: &str, right: &str) {
        self.diagnostics.error(at.span, at.path, wrong, right);
        node.kind = Kind::Invalid;
    }

    /// Puts a single item of the list `shape` into a sequence.
    fn one_for_a_list(self, node: &mut Node, at: At<'_>, shape: &Shape) {
        let is_item = match &node.kind {
            Kind::Scalar(scalar) if self.is_switch(scalar, shape) => {
                let wrong = format!("{} is not allowed here", quote(&scalar.written));
                return self.reject(node, at, &wrong, &shape.form());
            }
            Kind::Scalar(_) => shape.takes_a_scalar(),
            Kind::Mapping(_) => shape.takes_a_section(),
            Kind::Sequence(_) | Kind::Invalid => false,
        };
        if is_item {
            let kind = std::mem::replace(&mut node.kind, Kind::Invalid);
            node.kind = Kind::Sequence(vec![Node { span: node.span, kind }]);
        }
    }

    fn is_switch(self, scalar: &Scalar, list: &Shape) -> bool {
        matches!(list, Shape::List(Shape::Text(_)) | Shape::Filled(Shape::Text(_)))
            && self
                .references
                .substitute(&scalar.written)
                .is_ok_and(|value| SWITCHES.contains(&value.to_ascii_lowercase().as_str()))
    }

    /// Checks a section or a list against the one shape of its kind, and a scalar against all of them.
    /// Only a value that fits no other shape counts as the one item of a list.
    fn any_of(self, node: &mut Node, span: Span, path: &str, shapes: &[Shape]) {
        let fits = |shape: &&Shape| match node.kind {
            Kind::Mapping(_) => shape.is_mapping(),
            Kind::Sequence(_) => shape.is_list(),
            Kind::Scalar(_) | Kind::Invalid => false,
        };
        let fits_as_item =
            |shape: &&Shape| matches!(node.kind, Kind::Mapping(_)) && shape.takes_a_section();
        if let Some(shape) = shapes.iter().find(fits).or_else(|| shapes.iter().find(fits_as_item)) {
            return self.check(node, span, path, shape);
        }
        let forms: Vec<String> = shapes.iter().map(Shape::form).collect();
        let forms = forms.join(", or ");
        let Kind::Scalar(scalar) = &mut node.kind else {
            let wrong = format!("is {}", describe(&node.kind));
            return self.reject(node, At { span, path }, &wrong, &forms);
        };
        if let Err(error) = self.references.substitute(&scalar.written) {
            return self.reject(node, At { span, path }, &error.wrong(), &error.right());
        }
        let mut explanation =
            (format!("{} is not allowed here", quote(&scalar.written)), forms.clone());
        for shape in shapes {
            match (scalar::check(scalar, shape, self.references), shape) {
                (Ok(()), _) => return,
                // An error about the number is more helpful than one about an unknown word.
                (Err((wrong, right)), Shape::Number(measure, _)) => {
                    let is_amount = measure.amount(&scalar.value).is_ok();
                    explanation = (wrong, if is_amount { right } else { forms.clone() });
                }
                (Err(_), _) => {}
            }
        }
        let is_misspelled = shapes.iter().any(
            |shape| matches!(shape, Shape::OneOf(words) if meant(&scalar.value, words).is_some()),
        );
        let list = shapes.iter().find(|shape| shape.is_list() && shape.takes_a_scalar());
        if let Some(list) = list.filter(|list| !is_misspelled && !self.is_switch(scalar, list)) {
            return self.check(node, span, path, list);
        }
        self.reject(node, At { span, path }, &explanation.0, &explanation.1);
    }

    fn section(self, entries: &mut Vec<Entry>, span: Span, path: &str, fields: &'static [Field]) {
        if path.is_empty() {
            entries.retain(|entry| !entry.key.starts_with(IGNORED_PREFIX));
        }
        self.duplicates(entries, path);
        let mut misspelled = Vec::new();
        for entry in entries.iter_mut() {
            let (section, path) = (path, join(path, &entry.key));
            let span = entry.span();
            match fields.iter().find(|field| field.key == entry.key) {
                Some(Field { shape: shape @ Shape::NotBuilt(_), .. }) => {
                    self.check(&mut entry.value, entry.key_span, &path, shape);
                }
                Some(Field {
                    presence: Presence::Optional | Presence::Default(_), shape, ..
                }) if entry.value.is_null() => {
                    let form = shape.form();
                    // Without `idempotency`, a route protects nothing. So the advice for a section
                    // like this is never to leave it out.
                    let right = if shape.has_mandatory_field() {
                        form
                    } else {
                        format!("leave the field out, or {form}")
                    };
                    let at = At { span, path: &path };
                    self.reject(&mut entry.value, at, "has no value", &right);
                }
                Some(field) => self.field(&mut entry.value, At { span, path: &path }, field),
                None => {
                    let known = fields.iter().filter(|field| !field.is_planned());
                    let known: Vec<&str> = known.map(|field| field.key).collect();
                    let meant = meant(&entry.key, &known);
                    let right = match meant {
                        Some(meant) => format!("did you mean `{meant}`?"),
                        None if entry.key.contains(':') => "write a space after the `:`".to_owned(),
                        None => format!("the fields here are {}", one_of(&known, "and")),
                    };
                    misspelled.extend(meant);
                    let is_hidden = meant.is_none() && stray::is_value(entry, fields);
                    let (path, wrong) = if is_hidden {
                        (section, "has a value without a known field")
                    } else {
                        (&*path, "is not a known field")
                    };
                    self.diagnostics.add(entry.key_span, path, wrong, &right, section.is_empty());
                }
            }
        }
        for field in fields {
            if misspelled.contains(&field.key) {
                // A misspelled name is reported once, not as missing, too.
                let (key, value) = (field.key.to_owned(), Node { span, kind: Kind::Invalid });
                entries.push(Entry { key, key_span: span, value, is_default: true });
            } else if !entries.iter().any(|it| it.key == field.key || rules_out(it, field)) {
                entries.extend(self.left_out(field, span, path));
            }
        }
    }

    /// Names appear in the paths of errors, so one that may be a secret is reported without its path.
    fn field(self, node: &mut Node, at: At<'_>, field: &Field) {
        if let Kind::Mapping(entries) = &node.kind
            && field.shape.is_mapping()
            && let Some(entry) = entries.iter().find(|entry| secrets::is_in_name(entry, field))
        {
            let at = At { span: entry.key_span, ..at };
            return self.reject(
                node,
                at,
                "has an entry that is not `name: value`",
                &field.shape.form(),
            );
        }
        self.check(node, at.span, at.path, &field.shape);
    }

    /// The default of a field that the file leaves out.
    fn left_out(self, field: &Field, span: Span, path: &str) -> Option<Entry> {
        let path = join_plain(path, field.key);
        let value = match field.presence {
            Presence::Optional => return None,
            Presence::Default(text) => {
                let mut value = Node::assumed(text, span);
                self.check(&mut value, span, &path, &field.shape);
                value
            }
            Presence::Mandatory => {
                self.diagnostics.error(span, &path, "is missing", &field.shape.form());
                Node { span, kind: Kind::Invalid }
            }
        };
        Some(Entry { key: field.key.to_owned(), key_span: span, value, is_default: true })
    }

    fn named(self, entries: &mut Vec<Entry>, path: &str, shape: &Shape) {
        self.duplicates(entries, path);
        for entry in entries {
            let span = entry.span();
            self.check(&mut entry.value, span, &join(path, &entry.key), shape);
        }
    }

    /// Reports keys that appear twice, and keeps the first of each.
    fn duplicates(self, entries: &mut Vec<Entry>, path: &str) {
        let mut seen: HashMap<String, usize> = HashMap::new();
        entries.retain(|entry| {
            if let Some(line) = seen.get(&entry.key) {
                let (path, span) = (join(path, &entry.key), entry.key_span);
                let wrong = format!("is already set in line {line}");
                self.diagnostics.error(span, &path, &wrong, "keep one of them");
                return false;
            }
            seen.insert(entry.key.clone(), entry.key_span.start.line);
            true
        });
    }
}

fn describe(kind: &Kind) -> &'static str {
    match kind {
        Kind::Scalar(scalar) if scalar.written.contains(":\u{a0}") => {
            "a single value, because a no-break space follows its `:`"
        }
        Kind::Scalar(scalar)
            if scalar.written.split(':').skip(1).any(|it| it.starts_with(is_invisible)) =>
        {
            "a single value, because an invisible character follows its `:`"
        }
        Kind::Scalar(_) => "a single value",
        Kind::Sequence(_) => "a list",
        Kind::Mapping(_) => "a section",
        Kind::Invalid => "invalid",
    }
}

/// For a key from the file, which can be long or have a secret.
fn join(path: &str, key: &str) -> String {
    join_plain(path, quote(key).trim_matches('`'))
}

fn join_plain(path: &str, key: &str) -> String {
    if path.is_empty() { key.to_owned() } else { format!("{path}.{key}") }
}
