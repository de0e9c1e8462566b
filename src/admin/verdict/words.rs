//! Puts numbers, times and the text of clients into sentences.

/// Like `1 key` or `1,020 keys`.
pub(crate) fn several(number: u64, thing: &str) -> String {
    counted(number, thing, &format!("{thing}s"))
}

/// Like `1 key is` or `2 keys are`.
pub(crate) fn counted(number: u64, one: &str, many: &str) -> String {
    format!("{} {}", grouped(number), if number == 1 { one } else { many })
}

/// Like `1,020`.
pub(crate) fn grouped(number: u64) -> String {
    match number / 1000 {
        0 => number.to_string(),
        thousands => format!("{},{:03}", grouped(thousands), number % 1000),
    }
}

/// A time by RFC 3339, like `2026-12-31 14:02 UTC`.
pub(crate) fn minute(time: &str) -> String {
    printable(&time.get(..16).map_or_else(|| time.to_owned(), |it| it.replace('T', " ") + " UTC"))
}

/// Like `route a` or `routes a, b`. `None` without a name.
pub(super) fn routes_named<'a>(names: impl IntoIterator<Item = &'a String>) -> Option<String> {
    let names: Vec<_> = names.into_iter().map(|name| printable(name)).collect();
    let word = if names.len() == 1 { "route" } else { "routes" };
    (!names.is_empty()).then(|| format!("{word} {}", names.join(", ")))
}

/// Joins the sentences that apply.
pub(super) fn sentences(all: impl IntoIterator<Item = Option<String>>) -> String {
    all.into_iter().flatten().collect::<Vec<_>>().join(" ")
}

/// Puts a text between backticks, which it can't end.
pub(super) fn code(text: &str) -> String {
    format!("`{}`", printable(text).replace('`', "%60"))
}

/// Replaces the characters that control a terminal, break a line or change the direction of text.
pub(crate) fn printable(text: &str) -> String {
    let is_control = |c: char| {
        c.is_control()
            || matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
    };
    // Long lists spend much of their time here, and most texts are ASCII.
    if text.bytes().all(|byte| matches!(byte, b' '..=b'~')) {
        return text.to_owned();
    }
    text.replace(is_control, "\u{fffd}")
}

/// Ignores the white space that orders ignore.
pub(crate) fn trim(text: &str) -> &str {
    text.trim_matches(|it: char| it.is_whitespace() || it == '\u{feff}')
}
