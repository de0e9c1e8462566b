//! Finds the unusual space, or invisible character, that has caused an error of the YAML parser.
//!
//! The parser reads on after it, so the error can be many lines later. Such a character is harmless in a
//! comment or a text, so it only counts if the parser gets further without it.

use saphyr_parser::Parser;

use super::{Broken, Cause};
use crate::settings::{
    is_invisible,
    source::{Place, Span},
};

/// `line` has the parser's first error in the `text`.
pub(super) fn unusual_space(text: &str, line: usize) -> Option<Broken> {
    let end: usize = text.split_inclusive('\n').take(line + 1).map(str::len).sum();
    let found: Vec<_> = text[..end].char_indices().filter(|(_, it)| is_unusual(*it)).collect();
    let helps = |&(start, _): &(usize, char)| {
        let repaired: String = text[start..end].chars().filter_map(plain).collect();
        let repaired = [&text[..start], &repaired, &text[end..]].concat();
        let error = Parser::new_from_str(&repaired).find_map(Result::err);
        error.is_none_or(|error| error.marker().line() > line)
    };
    found.first().filter(|first| helps(first))?;
    // The last one from which on the repair is enough.
    let (at, character) = *found.get(found.partition_point(helps).checked_sub(1)?)?;
    let before = &text[..at];
    let line = before.split('\n').count();
    let column = before.chars().rev().take_while(|it| *it != '\n').count() + 1;
    let number = u32::from(character);
    let (wrong, right) = if character == '\u{a0}' {
        ("a no-break space is not a space in YAML".to_owned(), "type a plain space")
    } else if character.is_whitespace() {
        (format!("the space U+{number:04X} is not a space in YAML"), "type a plain space")
    } else {
        (format!("the invisible character U+{number:04X} is text in YAML"), "delete it")
    };
    Some(Broken { cause: Cause::Syntax, span: Span::at(Place { line, column }), wrong, right })
}

fn is_unusual(character: char) -> bool {
    !character.is_ascii() && is_invisible(character)
}

/// What an editor shows for the `character`.
fn plain(character: char) -> Option<char> {
    if is_unusual(character) { character.is_whitespace().then_some(' ') } else { Some(character) }
}
