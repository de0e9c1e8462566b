//! Helpers for messages: quotes, lists, and suggestions for misspelled words.

use unicode_properties::{GeneralCategoryGroup, UnicodeGeneralCategory};

pub(super) use super::meant::meant;
use super::secrets;

/// Characters of a value that are quoted.
const MAX_QUOTED: usize = 60;

/// A value of the configuration in backticks, with its secrets masked.
pub(crate) fn quote(written: &str) -> String {
    cite(&if has_user(written) { written.to_owned() } else { secrets::mask_value(written) })
}

/// A text in backticks. Long ones are cut, and URLs with a password are not shown.
pub fn cite(written: &str) -> String {
    if has_user(written) {
        return "the value".to_owned();
    }
    let mut quoted: String = written.chars().take(MAX_QUOTED).collect();
    if written.chars().count() > MAX_QUOTED {
        quoted.push('…');
    }
    format!("`{quoted}`")
}

fn has_user(url: &str) -> bool {
    url.contains("//") && url.contains('@')
}

/// The text as a terminal can show it. Characters that a terminal obeys or hides are escaped, like
/// `\u{202e}`, which reverses what follows.
pub fn visible(text: &str) -> String {
    text.chars().flat_map(visible_character).collect()
}

/// The same for one character.
pub(super) fn visible_character(c: char) -> Vec<char> {
    if matches!(c, '\\' | '"' | '\'') {
        return vec![c];
    }
    // Fillers, joiners and variation selectors count as printable, but have no glyph.
    if matches!(
        u32::from(c),
        0x34f | 0x115f | 0x1160 | 0x17b4 | 0x17b5 | 0x180b..=0x180f | 0x2800 | 0x3164 | 0xfe00..=0xfe0f | 0xffa0 | 0xe_0100..=0xe_01ef
    ) {
        return c.escape_unicode().collect();
    }
    // `escape_debug` would also escape accents, and the vowels of scripts like Thai.
    if c.general_category_group() == GeneralCategoryGroup::Mark {
        return vec![c];
    }
    c.escape_debug().collect()
}

/// Whether an editor shows nothing for `c`, or what looks like a plain space.
pub fn is_invisible(c: char) -> bool {
    !matches!(c, ' '..='~') && visible_character(c).len() > 1
}

/// `a`, `b` or `c`.
pub fn one_of(words: &[&str], conjunction: &str) -> String {
    let quoted: Vec<String> = words.iter().map(|word| format!("`{word}`")).collect();
    match quoted.split_last() {
        Some((last, rest)) if !rest.is_empty() => {
            format!("{} {conjunction} {last}", rest.join(", "))
        }
        Some((last, _)) => last.clone(),
        None => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_similar_name_is_suggested_for_a_typing_error() {
        let known = ["address", "token", "scope"];
        assert_eq!(meant("adress", &known), Some("address"));
        assert_eq!(meant("Adresse", &known), Some("address"));
        assert_eq!(meant("tokne", &known), Some("token"));
        assert_eq!(meant("scopes", &known), Some("scope"));
        assert_eq!(meant("backlog", &known), None);
        assert_eq!(meant("", &known), None);
        assert_eq!(meant("scope", &[]), None);
    }

    #[test]
    fn quotes_are_short_and_without_passwords() {
        assert_eq!(quote(&"x".repeat(100)).chars().count(), MAX_QUOTED + 3);
        assert_eq!(quote("http://me:pw@host"), "the value");
    }

    #[test]
    fn control_characters_and_invisible_ones_are_escaped() {
        assert_eq!(visible("a\nb\u{1b}[1m"), "a\\nb\\u{1b}[1m");
        assert_eq!(visible("\u{202e}x\u{200b}\u{feff}"), "\\u{202e}x\\u{200b}\\u{feff}");
        for plain in ["é", "e\u{301}", "支払い 🦀", "ชำระเงิน", r#"'a' "b" \c"#]
        {
            assert_eq!(visible(plain), plain);
        }
    }
}
