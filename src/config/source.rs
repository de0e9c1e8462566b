//! Quotes lines of the file in messages, with secrets masked.

use std::{collections::HashSet, ops::Range};

use super::words::{meant, visible_character};

/// The place of a character. Both numbers start at 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Place {
    pub(crate) line: usize,
    pub(crate) column: usize,
}

/// A range of characters. The end is not included.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Span {
    pub(crate) start: Place,
    pub(crate) end: Place,
}

/// The lines of a file, with secrets masked.
#[derive(Debug)]
pub(super) struct Source {
    file: String,
    lines: Vec<String>,
}

/// Values of these keys are masked, and those of keys that contain or resemble one of them.
const SECRET_KEYS: [&str; 6] = ["token", "key_secret", "secret", "credentials", "password", "auth"];

/// Values of keys that contain one of these are masked, too. The last ones are in names of headers.
const SECRET_WORDS: [&str; 9] = [
    "operators",
    "secret",
    "token",
    "password",
    "credential",
    "authorization",
    "cookie",
    "api-key",
    "api_key",
];

/// What follows one of these is masked, under any key.
const DATABASE_SCHEMES: [&str; 4] = ["postgres://", "postgresql://", "redis://", "rediss://"];

/// How many aliases in a row are followed to a secret. Each step reads the whole file.
const MAX_ALIAS_STEPS: usize = 4;

/// Characters of a line that are shown.
const MAX_EXCERPT: usize = 120;

// === impl Span ===

impl Span {
    pub(super) fn at(place: Place) -> Self {
        Self { start: place, end: place }
    }
}

// === impl Source ===

impl Source {
    /// The lines of `text` must end with line feeds only.
    pub(super) fn new(file: &str, text: &str) -> Self {
        let mut anchors = HashSet::new();
        let mut lines = mask_lines(text, &anchors);
        // A secret that is an alias is written elsewhere, below a key of any name.
        for _ in 0..MAX_ALIAS_STEPS {
            let known = anchors.len();
            for (line, masked) in text.split('\n').zip(&lines) {
                anchors.extend(masked_aliases(line, masked));
            }
            if anchors.len() == known {
                break;
            }
            lines = mask_lines(text, &anchors);
        }
        Self { file: file.to_owned(), lines }
    }

    pub(super) fn file(&self) -> &str {
        &self.file
    }

    /// The line on which `span` starts, and a line with carets below it.
    pub(super) fn excerpt(&self, span: Span) -> String {
        let Place { line: number, column } = span.start;
        let line: Vec<char> = match number.checked_sub(1).and_then(|index| self.lines.get(index)) {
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

/// The part of a long line around `start`.
fn window(length: usize, start: usize) -> Range<usize> {
    let from = if length <= MAX_EXCERPT { 0 } else { start.saturating_sub(MAX_EXCERPT / 3) };
    from..length.min(from + MAX_EXCERPT)
}

/// Whether `line` belongs to the value of a key with the indentation `key`. The items of a list can
/// have the same indentation as their key.
fn is_below(line: &str, key: usize) -> bool {
    let text = line.trim_start();
    let indentation = line.len() - text.len();
    indentation > key || (indentation == key && text.starts_with("- "))
}

/// Masks the values of secret keys, and those with one of `anchors`.
fn mask_lines(text: &str, anchors: &HashSet<String>) -> Vec<String> {
    let mut lines = Vec::new();
    // The indentation of a secret's key while its value continues on the next lines.
    let mut secret: Option<usize> = None;
    for line in text.split('\n') {
        secret = secret.filter(|&key| line.trim().is_empty() || is_below(line, key));
        let (masked, key) = mask(line, secret.is_some(), anchors);
        secret = secret.or(key);
        lines.push(masked);
    }
    lines
}

/// The names of the aliases of `line` that `masked` hides.
fn masked_aliases(line: &str, masked: &str) -> Vec<String> {
    let chars: Vec<char> = line.chars().collect();
    let before_a_star = masked.chars().skip(1).enumerate().filter(|(_, next)| *next == '*');
    before_a_star.filter_map(|(at, _)| name_after('*', &chars[at..])).collect()
}

/// The name of the anchor or alias with which `chars` begin.
fn name_after(sign: char, chars: &[char]) -> Option<String> {
    let is_inner = |c: &&char| !c.is_whitespace() && !",[]{}*&".contains(**c);
    let name: String = chars.strip_prefix(&[sign])?.iter().take_while(is_inner).collect();
    (!name.is_empty()).then_some(name)
}

/// Replaces each character of a secret with a star, so that columns stay the same.
///
/// Also returns the indentation of the secret's key, because its value can continue on the next lines.
fn mask(line: &str, is_secret: bool, anchors: &HashSet<String>) -> (String, Option<usize>) {
    let chars: Vec<char> = line.chars().collect();
    let mut hidden = vec![is_secret; chars.len()];
    let mut below = None;
    for at in 0..chars.len() {
        let is_secret_anchor =
            !hidden[at] && name_after('&', &chars[at..]).is_some_and(|it| anchors.contains(&it));
        if let Some(value) =
            secret_value(&chars, at).or(is_secret_anchor.then_some(at..chars.len()))
        {
            hidden[value].fill(true);
            below = below.or(Some(indentation(&chars, at)));
        }
        hidden[user_information(&chars, at)].fill(true);
        hidden[database_url(&chars, at)].fill(true);
    }
    let masked = chars.iter().zip(hidden).map(|(&c, hidden)| match c {
        c if hidden && !c.is_whitespace() => '*',
        c => c,
    });
    (masked.collect(), below)
}

/// The indentation of the block with the key at `at`. It starts behind the dashes of a list if the key
/// is the first one of its line, and otherwise with the line.
fn indentation(chars: &[char], at: usize) -> usize {
    let is_lead = |c: &char| matches!(c, ' ' | '\t' | '-' | '"' | '\'' | '?');
    let lead = chars.iter().take_while(|c| is_lead(c)).count();
    let spaces = chars.iter().take_while(|c| c.is_whitespace()).count();
    let quotes = chars[..at].iter().rev().take_while(|c| matches!(c, '"' | '\'')).count();
    if lead == at { at - quotes } else { spaces }
}

/// Finds the value if the key of a secret starts at `at`.
///
/// It reaches to the end of the line, because masking too much is safer than too little. A reference to
/// the environment is not a secret.
fn secret_value(chars: &[char], at: usize) -> Option<Range<usize>> {
    let is_inner = |c: &char| c.is_alphanumeric() || matches!(c, '_' | '-');
    let before = &chars[..at];
    if before.last().is_some_and(is_inner) || before.ends_with(&['$', '{']) {
        return None;
    }
    let length = chars[at..].iter().take_while(|c| is_inner(c)).count();
    let colon = skip_quotes(chars, at + length);
    if chars.get(colon) != Some(&':') {
        return None;
    }
    let key: String = chars[at..at + length].iter().collect();
    let value = skip_quotes(chars, colon + 1);
    // The URL of a database has a password, and a broken one can have it anywhere.
    let is_database = key.to_lowercase().ends_with("url") && !begins_with(&chars[value..], "http");
    // A header with any name can be a credential. A list in brackets has only names.
    let has_headers = key == "headers" && chars.get(value).is_none_or(|c| "{&*#".contains(*c));
    if !is_database && !has_headers && !looks_secret(&key) {
        return None;
    }
    if chars[value..].starts_with(&['$', '{']) {
        return Some(reference_default(chars, value));
    }
    // The sign for a text on the next lines is not a secret itself.
    let announces = chars.get(value).is_some_and(|c| matches!(c, '|' | '>' | '#'));
    Some(value..if announces { value } else { chars.len() })
}

/// Whether a key is the key of a secret, or a misspelled one.
fn looks_secret(key: &str) -> bool {
    let key = key.trim_start_matches('-').to_lowercase();
    meant(&key, &SECRET_KEYS).is_some()
        || key.split(['_', '-']).any(|part| SECRET_KEYS.contains(&part))
        || SECRET_WORDS.iter().any(|word| key.contains(word))
}

fn skip_quotes(chars: &[char], from: usize) -> usize {
    let is_skipped = |c: &char| matches!(c, '"' | '\'' | ' ' | '\t');
    from + chars[from..].iter().take_while(|c| is_skipped(c)).count()
}

/// Finds the default of a reference. The file contains it, so it is as secret as any other value.
fn reference_default(chars: &[char], at: usize) -> Range<usize> {
    let close = chars[at..].iter().position(|&c| c == '}').map_or(chars.len(), |end| at + end);
    let dash = (at..close).find(|&index| chars[index..].starts_with(&[':', '-']));
    dash.map_or(at..at, |dash| dash + 2..close)
}

fn begins_with(chars: &[char], lower: &str) -> bool {
    chars.iter().take(lower.len()).map(char::to_ascii_lowercase).eq(lower.chars())
}

/// Finds the rest of the line behind the scheme of a database that starts at `at`.
fn database_url(chars: &[char], at: usize) -> Range<usize> {
    let scheme = DATABASE_SCHEMES.iter().find(|scheme| begins_with(&chars[at..], scheme));
    scheme.map_or(at..at, |scheme| at + scheme.len()..chars.len())
}

/// Finds `user:password` in a URL whose `//` starts at `at`.
fn user_information(chars: &[char], at: usize) -> Range<usize> {
    if !chars[at..].starts_with(&['/', '/']) {
        return at..at;
    }
    let ends = |c: &char| c.is_whitespace() || matches!(c, '/' | ',' | '"' | '\'' | ']');
    let from = at + 2;
    let length = chars[from..].iter().position(ends).unwrap_or(chars.len() - from);
    match chars[from..from + length].iter().rposition(|&c| c == '@') {
        Some(end) => from..from + end,
        None => at..at,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(text: &str) -> Vec<String> {
        Source::new("x.yaml", text).lines
    }

    #[test]
    fn secrets_are_masked_everywhere() {
        assert_eq!(shown("admin: { token: abc def, a: b }"), ["admin: { token: *** **** ** * *"]);
        assert_eq!(shown("\"key_secret\" : \"ab\""), ["\"key_secret\" : \"***"]);
        assert_eq!(shown("tokne: ab"), ["tokne: **"]);
        assert_eq!(shown("token:\n\n  ab\nlog: x"), ["token:", "", "  **", "log: x"]);
        assert_eq!(shown("token: |\n  ab\n\n  c: d"), ["token: |", "  **", "", "  ** *"]);
        assert_eq!(shown("token: \"a\n  b\"\nc: d"), ["token: \"*", "  **", "c: d"]);
        assert_eq!(shown("- http://me:pw@host/a@b"), ["- http://*****@host/a@b"]);
        assert_eq!(shown("url: host=a password=b"), ["url: ****** **********"]);
        assert_eq!(shown("postgres: postgres://me:p/w@a"), ["postgres: postgres://********"]);
        assert_eq!(shown("Authorization: Bearer ab"), ["Authorization: ****** **"]);
        assert_eq!(shown("header: { X-Api-Key: ab }"), ["header: { X-Api-Key: ** *"]);
        assert_eq!(shown("headers: { X-Team: ab }"), ["headers: * ******* ** *"]);
        assert_eq!(shown("headers:\n  X-Team: ab\na: b"), ["headers:", "  ******* **", "a: b"]);
    }

    #[test]
    fn everything_in_a_block_of_secrets_is_masked() {
        assert_eq!(shown("-token: x").concat(), "-token: *");
        assert_eq!(shown("auth: [digest:me:pw]\na: b"), ["auth: **************", "a: b"]);
        assert_eq!(shown("auth:\n- me:pw\n- x\na: b"), ["auth:", "* *****", "* *", "a: b"]);
        assert_eq!(
            shown("zk:\n  auth:\n    me: pw\n  a: b"),
            ["zk:", "  auth:", "    *** **", "  a: b"]
        );
        assert_eq!(
            shown("- zk_auth: { me: pw,\n    x }\n  a: b"),
            ["- zk_auth: * *** ***", "    * *", "  a: b"]
        );
        assert_eq!(shown("a: { apiToken: x,\n  y }\nb: c"), ["a: { apiToken: **", "  * *", "b: c"]);
        assert_eq!(shown("- token: ab\n  a: b\n- c"), ["- token: **", "  a: b", "- c"]);
    }

    #[test]
    fn references_and_other_fields_are_shown() {
        for text in
            ["token: ${TOKEN}", "headers: [A]", "max_length: 5", "a: http://host/x", "- name: x"]
        {
            assert_eq!(shown(text), [text]);
        }
        assert_eq!(shown("token: ${TOKEN:-ab}"), ["token: ${TOKEN:-**}"]);
    }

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
    fn a_place_outside_of_the_file_can_be_shown() {
        let source = Source::new("x.yaml", "a: b");
        for (line, column) in [(0, 0), (1, 99), (7, 1)] {
            let excerpt = source.excerpt(Span::at(Place { line, column }));
            assert_eq!(excerpt.lines().count(), 2);
        }
    }
}
