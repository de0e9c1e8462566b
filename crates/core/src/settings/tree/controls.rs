//! The characters that YAML allows only as escapes, such as a terminal's colour code.

use std::borrow::Cow;

use super::{Broken, Cause};
use crate::settings::source::{Place, Span};

/// The start of the private-use range that replaces control characters during parsing.
const STAND_INS: u32 = 0x10_ff00;

fn is_forbidden(character: char) -> bool {
    let is_control = character.is_control() && !matches!(character, '\t' | '\n' | '\r' | '\u{85}');
    is_control || matches!(character, '\u{fffe}' | '\u{ffff}')
}

/// Names the first one in the `line` of an error.
pub(super) fn in_line(text: &str, line: usize) -> Option<Broken> {
    let mut characters = (1..).zip(text.split('\n').nth(line.checked_sub(1)?)?.chars());
    let (column, character) = characters.find(|(_, character)| is_forbidden(*character))?;
    let (name, right) = match character {
        '\u{1b}' => ("the start of a terminal's colour code", "save the file without colours"),
        '\u{c}' => ("a form feed", "delete it"),
        '\0' => ("a NUL character", "delete it, or save the file as UTF-8"),
        _ => ("a control character", "delete it"),
    };
    let wrong = format!("U+{:04X}, {name}, is not allowed in YAML", u32::from(character));
    Some(Broken { cause: Cause::Syntax, span: Span::at(Place { line, column }), wrong, right })
}

/// Replaces each by a character that the parser accepts.
pub(super) fn disguised(text: &str) -> Cow<'_, str> {
    let stand_in = |character: char| {
        let stand_in = char::from_u32(STAND_INS + u32::from(character));
        if is_forbidden(character) {
            stand_in.unwrap_or(char::REPLACEMENT_CHARACTER)
        } else {
            character
        }
    };
    if text.contains(is_forbidden) { text.chars().map(stand_in).collect() } else { text.into() }
}

/// Undoes [`disguised`] for a value.
pub(super) fn restored(value: String) -> String {
    let original = |character: char| {
        let number = u32::from(character).checked_sub(STAND_INS)?;
        char::from_u32(number).filter(|original| is_forbidden(*original))
    };
    if value.is_ascii() {
        return value;
    }
    value.chars().map(|character| original(character).unwrap_or(character)).collect()
}
