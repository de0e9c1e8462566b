//! The file as a tree, with the place of each node.

mod anchors;
mod builder;
mod controls;
mod escapes;
mod spaces;

use serde_json::Value;

use self::builder::Builder;
pub use self::escapes::join_surrogates;
use super::source::{Place, Span};

/// A value of the file.
#[derive(Clone, Debug)]
pub struct Node {
    pub span: Span,
    pub kind: Kind,
}

#[derive(Clone, Debug)]
pub enum Kind {
    Scalar(Scalar),
    Sequence(Vec<Node>),
    /// In file order. Keys can repeat.
    Mapping(Vec<Entry>),
    /// An error was reported here already.
    Invalid,
}

#[derive(Clone, Debug)]
pub struct Scalar {
    /// Without quotes. Messages may only show this form.
    pub written: String,
    /// After the check: with references replaced. May contain secrets from the environment.
    pub value: String,
    pub is_plain: bool,
}

#[derive(Clone, Debug)]
pub struct Entry {
    pub key: String,
    pub key_span: Span,
    pub value: Node,
    /// Whether the file leaves the field out.
    pub is_default: bool,
}

/// What a document may contain.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Levels of nesting, with aliases expanded. It protects the stack.
    pub depth: usize,
    /// Bytes that anchors and aliases may copy in all.
    pub copied: usize,
    /// Ignores tags, and reads control characters and a template like `{{id}}` as text. Otherwise they are errors.
    pub is_lenient: bool,
}

/// Enough for the most protected routes, each with 40 shared values.
const CONFIGURATION: Limits = Limits { depth: 32, copied: 32 << 20, is_lenient: false };

/// Of a configuration, which a serving gateway reads at each reload. The most protected routes, as `init` writes them,
/// count as 790,000.
const MAX_VALUES: usize = 1_000_000;

/// Why a text is not a tree. Only the first error is reported, because the parser can't recover.
#[derive(Debug, PartialEq, Eq)]
pub struct Broken {
    pub cause: Cause,
    pub span: Span,
    pub wrong: String,
    pub right: &'static str,
}

/// The errors that some readers can get past, or have their own advice for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The text has no document.
    Empty,
    /// An escape names no character, like one half of a surrogate pair.
    UnicodeEscape,
    /// The text breaks another rule of YAML's syntax.
    Syntax,
    Other,
}

/// Reads the one document of `text`, with aliases and merge keys expanded.
pub fn read(text: &str, limits: Limits) -> Result<Node, Broken> {
    let text = &*if limits.is_lenient { controls::disguised(text) } else { text.into() };
    Builder::new(text, limits).document().or_else(|broken| {
        // Outside double quotes, an escape is plain text. So only a file that needs it is changed.
        if broken.cause == Cause::UnicodeEscape {
            Builder::new(&join_surrogates(text, limits.is_lenient), limits).document()
        } else {
            Err(broken)
        }
    })
}

/// Reads a configuration.
pub fn parse(text: &str) -> Result<Node, Broken> {
    if estimate_values(text) > MAX_VALUES {
        return Err(Broken {
            cause: Cause::Other,
            span: Span::at(Place { line: 1, column: 1 }),
            wrong: format!("has over {MAX_VALUES} lines and values"),
            right: "remove comments, join routes under a common `path_prefix`, or split the gateway",
        });
    }
    read(text, CONFIGURATION)
}

/// Estimates the values in a text before the parser takes memory for them, which is up to 600 bytes for each.
pub fn estimate_values(text: &str) -> usize {
    let of_line = |line: &str| {
        let items = line.matches([',', '[', '{']).count();
        // A pair in brackets costs most.
        let pairs = if items > 0 { 2 * line.matches(':').count().min(items + 1) } else { 0 };
        let nested = line.matches("- ").count() + line.matches("? ").count();
        usize::from(!line.is_empty()) + items + pairs + nested
    };
    text.split(['\n', '\r']).map(of_line).sum()
}

// === impl Limits ===

impl Limits {
    fn allow_depth(self, depth: usize, span: Span) -> Result<(), Broken> {
        if depth <= self.depth {
            return Ok(());
        }
        let wrong = format!("nested more than {} levels deep", self.depth);
        Err(Broken { cause: Cause::Other, span, wrong, right: "no field is nested that deep" })
    }
}

// === impl Node ===

impl Node {
    /// A node for a default. `span` is the place of the section that lacks the field.
    pub fn assumed(text: &str, span: Span) -> Self {
        match read(text, CONFIGURATION) {
            Ok(node) => Self { span, kind: node.kind },
            Err(_) => Self { span, kind: Kind::Invalid },
        }
    }

    /// A node for a value that a program has set. It has no place, and `${` in it is plain text.
    pub fn literal(value: &Value) -> Self {
        let span = Span::at(Place { line: 1, column: 1 });
        let scalar = |written: String, is_plain| {
            Kind::Scalar(Scalar { value: written.clone(), written, is_plain })
        };
        let entry = |(key, value): (&String, _)| Entry {
            is_default: false,
            key: key.clone(),
            key_span: span,
            value: Self::literal(value),
        };
        let kind = match value {
            Value::String(text) => scalar(text.replace("${", "$${"), false),
            Value::Null | Value::Bool(_) | Value::Number(_) => scalar(value.to_string(), true),
            Value::Array(items) => Kind::Sequence(items.iter().map(Self::literal).collect()),
            Value::Object(members) => Kind::Mapping(members.iter().map(entry).collect()),
        };
        Self { span, kind }
    }

    /// Whether the value is empty or a word for null.
    pub fn is_null(&self) -> bool {
        match &self.kind {
            Kind::Scalar(Scalar { written, is_plain, .. }) => {
                *is_plain && matches!(written.as_str(), "" | "~" | "null" | "Null" | "NULL")
            }
            Kind::Sequence(_) | Kind::Mapping(_) | Kind::Invalid => false,
        }
    }
}

// === impl Entry ===

impl Entry {
    /// The place to point at: the value, or the key of a section or a list.
    pub(crate) fn span(&self) -> Span {
        match &self.value.kind {
            Kind::Scalar(_) if !self.value.is_null() => self.value.span,
            Kind::Scalar(_) | Kind::Sequence(_) | Kind::Mapping(_) | Kind::Invalid => self.key_span,
        }
    }
}
