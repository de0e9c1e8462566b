//! Tidies answers as people type and paste them.

use std::collections::BTreeSet;

use oncegate_core::{domain::ScopePart, settings::visible};

/// The answer that skips a question.
pub(super) const NONE: &str = "none";

/// Each opening quote, and the one that closes it.
const QUOTES: [(char, char); 5] = [('"', '"'), ('\'', '\''), ('`', '`'), ('“', '”'), ('‘', '’')];

pub(super) fn is_quote(character: char) -> bool {
    QUOTES.iter().any(|(open, close)| character == *open || character == *close)
}

/// The text without the quotes and the invisible characters around it.
pub(super) fn unquoted(text: &str) -> &str {
    let is_blank =
        |it: char| it.is_whitespace() || matches!(it, '\u{200b}'..='\u{200f}' | '\u{feff}');
    let text = text.trim_matches(is_blank);
    let inner = QUOTES.iter().find_map(|(open, close)| {
        text.strip_circumfix(*open, *close).filter(|it| !it.contains(*close))
    });
    inner.map_or(text, |it| it.trim_matches(is_blank))
}

/// A path or a JSON pointer without the quotes around its steps.
pub(super) fn unquoted_steps(text: &str) -> String {
    let steps = text.split('/').map(|it| if it.starts_with(is_quote) { unquoted(it) } else { it });
    steps.collect::<Vec<_>>().join("/")
}

/// The words of a name like `order_id` or `orderId`, in lower case.
pub(super) fn words(name: &str) -> Vec<String> {
    let mut spaced = String::new();
    for (before, it) in " ".chars().chain(name.chars()).zip(name.chars()) {
        spaced.extend((before.is_lowercase() && it.is_uppercase()).then_some(' '));
        spaced.push(if it.is_alphanumeric() { it } else { ' ' });
    }
    spaced.split_whitespace().map(str::to_lowercase).collect()
}

/// Whether a list with spaces between its `words` has the `word`.
pub(super) fn is_one_of(words: &str, word: &str) -> bool {
    words.split_whitespace().any(|it| it == word)
}

/// Also spells `none` in one way, and takes the brackets off an `example` that was copied from its prompt.
pub(super) fn answer(text: &str, example: &str) -> String {
    let text = unquoted(text);
    let is_copied = text.strip_circumfix('[', ']') == Some(example);
    let text = if is_copied { example } else { text };
    if text.eq_ignore_ascii_case(NONE) { NONE } else { text }.to_owned()
}

pub(super) fn yes_or_no(word: &str) -> Result<bool, String> {
    match &*word.to_lowercase() {
        "yes" | "y" => Ok(true),
        "no" | "n" => Ok(false),
        _ => Err("write `yes` or `no`".to_owned()),
    }
}

pub(super) fn methods(answer: &str) -> Result<Vec<String>, String> {
    let mut methods: BTreeSet<_> = answer
        .split([',', '|', '/', ' '])
        .map(|it| unquoted(it).to_uppercase())
        .filter(|it| !matches!(&**it, "" | "OR" | "AND"))
        .collect();
    if methods.is_empty()
        || !methods.iter().all(|it| ["POST", "PUT", "PATCH", "DELETE", "GET"].contains(&&**it))
    {
        return Err("is not a method that pays; write POST, PUT, PATCH, DELETE or GET".to_owned());
    }
    // Most frameworks run the handler of GET for HEAD, too.
    if methods.contains("GET") {
        methods.insert("HEAD".to_owned());
    }
    Ok(Vec::from_iter(methods))
}

/// Splits a part of a key into its `optional:`, which can be empty, and the rest.
pub(super) fn optional(part: &str) -> (&'static str, &str) {
    part.strip_prefix(ScopePart::OPTIONAL).map_or(("", part), |it| (ScopePart::OPTIONAL, it))
}

/// The place of a value in a request, like `form:order`. Only quotes can name a member
/// that has a dot, because a person usually means a nested one.
pub(super) fn source(text: &str) -> Result<String, String> {
    let (optional, text) = optional(unquoted(text));
    if text.starts_with('/') && is_dotted(text) {
        return Err(nested(text));
    }
    let Some((kind, name)) = text.split_once(':').filter(|_| !text.starts_with(['/', '$'])) else {
        let text = unquoted_steps(text);
        let is_bare = !text.starts_with('/') && !text.contains("${") && text != NONE;
        return if is_bare { Err(places(&text)) } else { Ok(format!("{optional}{text}")) };
    };
    let (kind, name) = (kind.trim().to_lowercase(), unquoted(name));
    if is_one_of("body json", &kind) {
        return Err(places(name));
    }
    let name = if kind == "path" { name.trim_matches(['{', '}', ':']) } else { name };
    Ok(format!("{optional}{kind}:{name}"))
}

/// Says how to write a field that was typed without its place.
fn places(field: &str) -> String {
    let field = field.trim_matches(['$', '.', '/', '?', '{', '}']);
    let is_name = field.starts_with(char::is_alphabetic) && !field.contains([' ', '=', ':']);
    let name = &visible(if is_name { field } else { "NAME" });
    format!(
        "write the field with its place: `{}` for JSON, `form:{name}` for a form, `query:{name}` \
         for the query, or `path:{name}` for a placeholder of the path",
        with_slashes(name)
    )
}

/// Whether a JSON pointer has the notation of JavaScript.
fn is_dotted(pointer: &str) -> bool {
    pointer.split('/').any(|it| !it.starts_with(is_quote) && it.contains(['.', '[']))
}

/// Says how to write such a pointer.
fn nested(pointer: &str) -> String {
    let pointer = &visible(pointer);
    format!(
        "`{pointer}` is compared literally, and finds no nested field; for that, write `{}`; \
         if a name really has a dot, put quotes around it, or write it into the file",
        with_slashes(pointer)
    )
}

/// `/errors/0/code` for `errors[0].code`.
pub(super) fn with_slashes(field: &str) -> String {
    let steps = field.split(['/', '.', '[', ']']).map(unquoted).filter(|it| !it.is_empty());
    steps.flat_map(|step| ["/", step]).collect()
}
