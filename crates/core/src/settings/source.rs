//! Quotes lines of the file in messages, with secrets masked.

use std::{fmt, ops::Range, sync::OnceLock};

use super::{secrets, words::visible_character};

/// The place of a character. Both numbers start at 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    pub line: usize,
    pub column: usize,
}

/// A range of characters. The end is not included.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    pub start: Place,
    pub end: Place,
}

/// The lines of a file, with secrets masked.
pub struct Source {
    file: String,
    /// Still has the secrets.
    text: String,
    hidden: Vec<Vec<Span>>,
    /// Masking is slow, so it waits for the first message.
    lines: OnceLock<Vec<String>>,
}

/// Characters of a line that are shown.
const MAX_EXCERPT: usize = 120;

// === impl Span ===

impl Span {
    pub fn at(place: Place) -> Self {
        Self { start: place, end: place }
    }
}

// === impl Source ===

impl Source {
    /// The lines of `text` must end with line feeds only.
    pub fn new(file: &str, text: &str) -> Self {
        let (file, text) = (file.to_owned(), text.to_owned());
        Self { file, text, hidden: Vec::new(), lines: OnceLock::new() }
    }

    /// Also masks the characters in `spans`.
    pub fn hiding(mut self, mut spans: Vec<Span>) -> Self {
        // An alias repeats the places of its anchor.
        spans.sort_by_key(|span| (span.start, span.end));
        spans.dedup();
        self.hidden.push(spans);
        Self { lines: OnceLock::new(), ..self }
    }

    fn lines(&self) -> &[String] {
        self.lines.get_or_init(|| {
            let mut lines = secrets::mask_lines(&self.text);
            for spans in &self.hidden {
                hide(&mut lines, spans);
            }
            lines
        })
    }

    pub(super) fn file(&self) -> &str {
        &self.file
    }

    /// The line on which `span` starts, and a line with carets below it.
    pub(super) fn excerpt(&self, span: Span) -> String {
        let Place { line: number, column } = span.start;
        let line: Vec<char> = match number.checked_sub(1).and_then(|index| self.lines().get(index))
        {
            Some(line) => line.chars().map(|c| if c == '\t' { ' ' } else { c }).collect(),
            None => Vec::new(),
        };
        let start = column.saturating_sub(1).min(line.len());
        let end = if span.end.line == number {
            span.end.column.saturating_sub(1).clamp(start, line.len())
        } else {
            line.iter().rposition(|c| !c.is_whitespace()).map_or(start, |last| last + 1)
        };
        let shown = window(line.len(), start);
        let show = |part: Range<usize>| -> String {
            line[part].iter().copied().flat_map(visible_character).collect()
        };
        let end = end.clamp(start, shown.end);
        let (before, marked, after) =
            (show(shown.start..start), show(start..end), show(end..shown.end));
        let carets = "^".repeat(marked.chars().count().max(1));
        let margin = number.to_string();
        let (blank, indent) = (" ".repeat(margin.len()), " ".repeat(before.chars().count()));
        let text = format!("{before}{marked}{after}");
        format!(" {margin} | {}\n {blank} | {indent}{carets}", text.trim_end())
    }
}

impl fmt::Debug for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Source").field("file", &self.file).finish_non_exhaustive()
    }
}

/// `spans` must be sorted.
fn hide(lines: &mut [String], mut spans: &[Span]) {
    for (line, text) in (1..).zip(lines) {
        spans = &spans[spans.partition_point(|span| span.end.line < line)..];
        *text = secrets::stars(text, |at| {
            let place = Place { line, column: at + 1 };
            let before = &spans[..spans.partition_point(|span| span.start <= place)];
            before.last().is_some_and(|span| place < span.end)
        });
    }
}

/// The part of a long line around `start`.
fn window(length: usize, start: usize) -> Range<usize> {
    let from = if length <= MAX_EXCERPT { 0 } else { start.saturating_sub(MAX_EXCERPT / 3) };
    from..length.min(from + MAX_EXCERPT)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn carets_point_at_the_error_even_in_long_lines() {
        let source =
            Source::new("x.yaml", &format!("{}é: \t🦀{}", "a".repeat(300), "b".repeat(300)));
        let place = |column| Place { line: 1, column };
        let excerpt = source.excerpt(Span { start: place(305), end: place(306) });
        let lines: Vec<Vec<char>> = excerpt.lines().map(|line| line.chars().collect()).collect();
        let caret = lines[1].iter().position(|&c| c == '^').unwrap();
        assert_eq!(lines[0][caret], '🦀');
        assert!(lines[0].len() < 130);
    }

    #[test]
    fn what_is_hidden_after_a_message_is_missing_in_the_next() {
        let place = |column| Place { line: 1, column };
        let value = Span { start: place(4), end: place(9) };
        let source = Source::new("x.yaml", "a: plain");
        assert!(source.excerpt(value).contains("plain"));
        let source = source.hiding(vec![value]);
        assert!(!format!("{} {source:?}", source.excerpt(value)).contains("plain"));
    }

    #[test]
    fn a_place_outside_of_the_file_can_be_shown() {
        let source = Source::new("x.yaml", "a: b");
        for (line, column) in [(0, 0), (1, 99), (7, 1)] {
            let excerpt = source.excerpt(Span::at(Place { line, column }));
            assert_eq!(excerpt.lines().count(), 2);
        }
    }
}
