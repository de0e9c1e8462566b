//! Builds the tree from the events of the YAML parser.

use saphyr_parser::{Event, Marker, Parser, ScalarStyle, ScanError, StrInput};

use super::{
    Broken, Cause, Entry, Kind, Limits, Node, Scalar,
    anchors::{Anchors, merge},
    controls,
    spaces::unusual_space,
};
use crate::settings::source::{Place, Span};

/// Builds nodes from events.
pub(super) struct Builder<'input> {
    parser: Parser<'input, StrInput<'input>>,
    text: &'input str,
    limits: Limits,
    anchors: Anchors,
}

type Spanned<'input> = (Event<'input>, Span);

/// Stands for any template. To YAML, `{{id}}` is a mapping whose key is a mapping.
const TEMPLATE: &str = "{{…}}";

// === impl Builder ===

impl<'input> Builder<'input> {
    pub(super) fn new(text: &'input str, limits: Limits) -> Self {
        Self { parser: Parser::new_from_str(text), text, limits, anchors: Anchors::new(limits) }
    }

    /// Skips empty documents, which templates and editors leave before or after the real one.
    pub(super) fn document(&mut self) -> Result<Node, Broken> {
        let (mut found, mut first_empty) = (None, None);
        loop {
            let start = match self.next()? {
                (Event::StreamEnd, end) => {
                    return found.ok_or_else(|| empty(first_empty.unwrap_or(end)));
                }
                (Event::DocumentStart(_), start) => start,
                _ => continue,
            };
            match self.next().and_then(|first| self.node(first, 0)) {
                Ok(node) if node.is_null() => first_empty = first_empty.or(Some(node.span)),
                _ if found.is_some() => {
                    return Err(Broken {
                        cause: Cause::Other,
                        span: start,
                        wrong: "a second document starts here".to_owned(),
                        right: "write only one document",
                    });
                }
                node => found = Some(node?),
            }
        }
    }

    fn next(&mut self) -> Result<Spanned<'input>, Broken> {
        match self.parser.next_event() {
            Some(Ok((event, span))) => Ok((event, (&span.start, &span.end).into())),
            Some(Err(error)) => {
                let line = error.marker().line();
                let stray = controls::in_line(self.text, line)
                    .or_else(|| unusual_space(self.text, line))
                    .or_else(|| stray_character(self.text, line));
                Err(stray.unwrap_or_else(|| error.into()))
            }
            None => Ok((Event::StreamEnd, Span::at(Place { line: 1, column: 1 }))),
        }
    }

    fn node(&mut self, (event, span): Spanned<'input>, depth: usize) -> Result<Node, Broken> {
        self.limits.allow_depth(depth, span)?;
        let (node, anchor) = match event {
            Event::Scalar(.., Some(_))
            | Event::SequenceStart(_, Some(_))
            | Event::MappingStart(_, Some(_))
                if !self.limits.is_lenient =>
            {
                let wrong = "tags (`!name`) are not supported".to_owned();
                return Err(Broken {
                    cause: Cause::Other,
                    span,
                    wrong,
                    right: "leave the tag out",
                });
            }
            Event::Scalar(value, style, anchor, _) => {
                let is_plain = style == ScalarStyle::Plain;
                let written = value.into_owned();
                let written =
                    if self.limits.is_lenient { controls::restored(written) } else { written };
                let scalar = Scalar { value: written.clone(), written, is_plain };
                (Node { span, kind: Kind::Scalar(scalar) }, anchor)
            }
            Event::SequenceStart(anchor, _) => (self.sequence(span, depth)?, anchor),
            Event::MappingStart(anchor, _) => (self.mapping(span, depth)?, anchor),
            Event::Alias(anchor) => return self.anchors.copy(anchor, span, depth),
            Event::Nothing
            | Event::StreamStart
            | Event::StreamEnd
            | Event::DocumentStart(_)
            | Event::DocumentEnd
            | Event::SequenceEnd
            | Event::MappingEnd => {
                return Err(Broken {
                    cause: Cause::Syntax,
                    span,
                    wrong: "not YAML: a value is missing".to_owned(),
                    right: "look at the indentation and the brackets before this place",
                });
            }
        };
        // The parser numbers anchors from 1.
        if anchor != 0 {
            self.anchors.define(anchor, &node)?;
        }
        Ok(node)
    }

    fn sequence(&mut self, span: Span, depth: usize) -> Result<Node, Broken> {
        let mut items = Vec::new();
        loop {
            match self.next()? {
                (Event::SequenceEnd, end) => {
                    let span = Span { start: span.start, end: end.end };
                    return Ok(Node { span, kind: Kind::Sequence(items) });
                }
                item => items.push(self.node(item, depth + 1)?),
            }
        }
    }

    fn mapping(&mut self, span: Span, depth: usize) -> Result<Node, Broken> {
        let mut entries = Vec::new();
        let mut merged = None;
        loop {
            let key = match self.next()? {
                (Event::MappingEnd, end) => {
                    if let Some((at, value)) = merged {
                        merge(&mut entries, at, value)?;
                    }
                    let span = Span { start: span.start, end: end.end };
                    let kind = match &entries[..] {
                        [only] if only.key == TEMPLATE && self.limits.is_lenient => {
                            Kind::Scalar(template())
                        }
                        _ => Kind::Mapping(entries),
                    };
                    return Ok(Node { span, kind });
                }
                key => self.node(key, depth + 1)?,
            };
            let key_scalar = match key.kind {
                Kind::Scalar(scalar) => scalar,
                Kind::Mapping(_) if self.limits.is_lenient => template(),
                Kind::Mapping(_) | Kind::Sequence(_) | Kind::Invalid => {
                    return Err(Broken {
                        cause: Cause::Other,
                        span: key.span,
                        wrong: "a key must be a single value".to_owned(),
                        right: "put text with `{`, `[` or `${` in quotes",
                    });
                }
            };
            let value = self.next()?;
            let value = self.node(value, depth + 1)?;
            if !key_scalar.is_plain || key_scalar.written != "<<" {
                entries.push(Entry {
                    key: key_scalar.written,
                    key_span: key.span,
                    value,
                    is_default: false,
                });
            } else if merged.replace((entries.len(), value)).is_some() {
                // Readers of YAML disagree on which of the two wins.
                return Err(Broken {
                    cause: Cause::Other,
                    span: key.span,
                    wrong: "this section already has a `<<`".to_owned(),
                    right: "write one with a list, like `<<: [*first, *second]`",
                });
            }
        }
    }
}

fn template() -> Scalar {
    Scalar { written: TEMPLATE.to_owned(), value: String::new(), is_plain: false }
}

fn empty(span: Span) -> Broken {
    Broken {
        cause: Cause::Empty,
        span,
        wrong: "is empty".to_owned(),
        right: "start from `oncegate schema` or an example in `config/`",
    }
}

/// Finds what an editor or a web page left near an error in `line`. The parser's message about it is
/// puzzling, and a line off.
fn stray_character(text: &str, line: usize) -> Option<Broken> {
    let lines = text.split('\n').zip(1..=line + 1);
    lines.skip(line.saturating_sub(2)).find_map(|(text, line)| {
        let content = text.trim_start_matches(' ');
        let indentation = text.len() - content.len();
        let (at, wrong, right) = if content.starts_with('\t') {
            (indentation, "a tab cannot indent in YAML", "indent with spaces")
        } else if content.starts_with("```") {
            (indentation, "a code fence of Markdown is not YAML", "delete this line")
        } else if let Some((before, _)) = text.split_once("[${") {
            let wrong = "a reference in brackets is not YAML";
            (before.chars().count() + 1, wrong, "put it in quotes, like `[\"${NAME}\"]`")
        } else {
            let at = text.split(['#', '"', '\'']).next()?.chars().position(|c| c == '\u{a0}')?;
            (at, "a no-break space is not a space in YAML", "type a plain space")
        };
        Some(Broken {
            cause: Cause::Syntax,
            span: Span::at(Place { line, column: at + 1 }),
            wrong: wrong.to_owned(),
            right,
        })
    })
}

// === impl Span ===

impl From<(&Marker, &Marker)> for Span {
    fn from((start, end): (&Marker, &Marker)) -> Self {
        Self { start: start.into(), end: end.into() }
    }
}

impl From<&Marker> for Place {
    fn from(marker: &Marker) -> Self {
        Self { line: marker.line().max(1), column: marker.col() + 1 }
    }
}

// === impl Broken ===

impl From<ScanError> for Broken {
    fn from(error: ScanError) -> Self {
        if error.info().ends_with("unknown anchor") {
            return Self {
                cause: Cause::Other,
                span: Span::at(error.marker().into()),
                wrong: "this alias has no anchor above it".to_owned(),
                right: "write `&name` before `*name`, or put text that begins with `*` in quotes",
            };
        }
        // The parser reports this only as text.
        let is_escape = error.info().contains("Unicode character escape");
        Self {
            cause: if is_escape { Cause::UnicodeEscape } else { Cause::Syntax },
            span: Span::at(error.marker().into()),
            wrong: format!("not YAML: {}", error.info()),
            right: "look at the indentation, quotes and brackets here and just before, and for a \
                    space after each `-` and `:`",
        }
    }
}
