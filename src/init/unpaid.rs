//! Reads the responses that prove that nothing was paid, like `402` or `/status=declined`.
//!
//! A condition that never matches blocks each declined order. So an unclear answer is refused.
//! An answer must also keep to the [grammar](super::grammar::decline).

use std::collections::BTreeSet;

use http::StatusCode;
use oncegate_core::settings::visible;

use super::{
    recipe::literal,
    success,
    typed::{self, NONE},
};

#[derive(Default)]
pub(super) struct Unpaid {
    pub(super) statuses: BTreeSet<u16>,
    pub(super) fields: BTreeSet<Field>,
}

/// A value in the JSON of a response.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Field {
    /// Like `400`, or [`SUCCESSES`].
    pub(super) status: String,
    pub(super) pointer: String,
    pub(super) value: String,
}

/// The statuses of a field that names none.
const SUCCESSES: &str = "2xx";

/// Parts of the states of a payment that has not ended.
const OPEN: [&str; 7] = [
    "pending",
    "processing",
    "requires_action",
    "authentication_required",
    "timeout",
    "timed",
    "unknown",
];

/// A client's names for the whole response. They can also be members of its JSON.
const WHOLE: [&str; 5] = ["body", "json", "res", "resp", "response"];

const RIGHT: &str = "write a status like `402`, a field like `/status=declined`, or `none`";

// === impl Unpaid ===

impl Unpaid {
    pub(super) fn with(mut self, answer: &str) -> Result<Self, String> {
        if answer.starts_with('{') {
            return Err(format!("the answer is a whole response; {RIGHT}"));
        }
        for item in split(answer, &[","]).into_iter().filter(|_| answer != NONE) {
            match condition(item) {
                Some((field, values)) => {
                    let (status, field) = split_status(field);
                    self.add_field(&read_status(status)?, field, values)
                        .map_err(|it| visible(&it))?;
                }
                None => self.add_statuses(item)?,
            }
        }
        Ok(self)
    }

    /// The conditions of `response_rules`.
    pub(super) fn rules(&self) -> impl Iterator<Item = String> {
        self.fields.iter().map(Field::rule)
    }

    /// Takes `400 or 402`, `400/402` and `HTTP 402 Payment Required`.
    fn add_statuses(&mut self, item: &str) -> Result<(), String> {
        let unclear = || format!("the answer names no response; {RIGHT}");
        let is_gap =
            |it: char| it.is_whitespace() || "|/;.()[]".contains(it) || typed::is_quote(it);
        let lower = item.to_lowercase();
        let (mut reason, mut has_status) = (String::new(), false);
        for word in lower.split(is_gap).filter(|it| !it.is_empty() && !item.starts_with('/')) {
            if let Ok(status) = word.parse::<StatusCode>() {
                self.add_status(status.as_u16())?;
                reason = status.canonical_reason().unwrap_or_default().to_lowercase();
                has_status = true;
            } else if !reason.split(' ').chain(["http", "status", "or", "and"]).any(|it| it == word)
            {
                return Err(unclear());
            }
        }
        if has_status { Ok(()) } else { Err(unclear()) }
    }

    fn add_status(&mut self, status: u16) -> Result<(), String> {
        check_status(status)?;
        if status < 400 {
            return Err(format!(
                "a {status} can also be a success; name a field of its JSON, like `/status=declined`, \
                 or write `none`"
            ));
        }
        self.statuses.insert(status);
        Ok(())
    }

    fn add_field(&mut self, status: &str, field: &str, values: Vec<&str>) -> Result<(), String> {
        let pointers = pointers(field)?;
        let is_status =
            |it: &str| it.trim().parse::<u16>().is_ok_and(|it| (400..600).contains(&it));
        // In `/status=declined or 402`, and in `status=402`, that may be the status of the response.
        let has_word = values.iter().any(|it| it.trim().parse::<u64>().is_err());
        if values.iter().any(|it| is_status(it)) && (has_word || !field.starts_with('/')) {
            return Err(
                "a status has no field; write it alone, like `/status=declined, 402`, or before a field, \
                 like `400:/message=declined`".into()
            );
        }
        for value in values {
            for value in spellings(value)? {
                let at = |pointer: &String| Field {
                    status: status.to_owned(),
                    pointer: pointer.clone(),
                    value: value.clone(),
                };
                check_state(&at(&pointers[0]))?;
                self.fields.extend(pointers.iter().map(at));
            }
        }
        Ok(())
    }
}

// === impl Field ===

impl Field {
    fn rule(&self) -> String {
        let Self { status, pointer, value } = self;
        format!("status: {status}, body: {{ {}: {} }}", literal(pointer), literal(value))
    }
}

/// Splits `400:/message` into its status and its field.
fn split_status(field: &str) -> (&str, &str) {
    let is_status = |text: &str| {
        text.starts_with(|it: char| it.is_ascii_digit())
            && text.chars().all(|it| it.is_ascii_digit() || "xX".contains(it))
    };
    let parts =
        field.split_once(':').map(|(status, field)| (status.trim(), typed::unquoted(field)));
    parts.filter(|(status, _)| is_status(status)).unwrap_or((SUCCESSES, field))
}

/// Reads the status before a field.
fn read_status(text: &str) -> Result<String, String> {
    if text.eq_ignore_ascii_case(SUCCESSES) {
        return Ok(SUCCESSES.to_owned());
    }
    let status = text.parse().map_err(|_| {
        format!("`{text}` is not one status; name the exact one of a decline, like `400:/message=declined`")
    })?;
    check_status(status)?;
    Ok(status.to_string())
}

/// Refuses a status that never proves that nothing was paid, whatever its body says.
fn check_status(status: u16) -> Result<(), String> {
    match status {
        // A timeout, a conflict with a running payment, a failed provider, or a client that has hung up.
        408 | 409 | 423 | 424 | 499..=599 => Err(format!(
            "a {status} can follow a payment, so it must not free the order; name another status, \
             or write `none`"
        )),
        200..499 => Ok(()),
        _ => Err(format!("{status} is not a status; {RIGHT}")),
    }
}

/// Each field of an answer with its values and without its status, as they were typed.
pub(super) fn conditions(answer: &str) -> impl Iterator<Item = (&str, Vec<&str>)> {
    let conditions = split(answer, &[","]).into_iter().filter_map(condition);
    conditions.map(|(field, values)| (split_status(field).1, values))
}

fn condition(item: &str) -> Option<(&str, Vec<&str>)> {
    let (field, values) = typed::unquoted(item).split_once('=')?;
    let values = values.trim_start_matches('=');
    let is_one_word = |value: &&str| !value.contains(' ') || typed::unquoted(value) != *value;
    // In `Do not honor or retry`, the word belongs to the value.
    let values = Some(split(values, &["||", "|", " or ", " OR "]))
        .filter(|values| values.iter().all(is_one_word))
        .unwrap_or_else(|| split(values, &["||", "|"]));
    Some((typed::unquoted(field), values))
}

/// The pointers that a `field` can mean. A member's name can have a dot, so `/a.b` has two.
fn pointers(field: &str) -> Result<Vec<String>, String> {
    if field.ends_with(['!', '<', '>', '~', '^']) || field.ends_with(" not") {
        return Err(format!("a rule can only name the exact value of a decline; {RIGHT}"));
    }
    let nested = typed::with_slashes(field.trim_prefix('$'));
    let is_pointer = field.starts_with('/');
    let is_plain = |it: char| {
        it.is_alphanumeric() || "/_-~".contains(it) || is_pointer && ":@$+ ".contains(it)
    };
    let first = nested.split('/').nth(1).unwrap_or_default().to_lowercase();
    let may_be_outside = !field.starts_with(['/', '$', '.'])
        && (WHOLE.contains(&&*first) || first.starts_with("x-") || first.starts_with("header"));
    let has_words = !is_pointer && field.contains(char::is_whitespace);
    if first == "nothing-paid" {
        return Err(format!("the recipe already has a rule for that header; {RIGHT}"));
    } else if nested.is_empty() || !nested.chars().all(is_plain) || may_be_outside || has_words {
        return Err(
            "the field is not clear; write its path in the JSON, like `/error/code=declined`"
                .into(),
        );
    }
    let literal = (is_pointer && field.contains('.') && !field.contains('['))
        .then(|| typed::unquoted_steps(field));
    Ok([nested].into_iter().chain(literal).collect())
}

/// The values that a typed one can mean. Python prints JSON's `false` as `False`.
fn spellings(text: &str) -> Result<Vec<String>, String> {
    let (text, value) = (text.trim(), typed::unquoted(text));
    if text != value && !value.is_empty() {
        return Ok(vec![value.to_owned()]);
    }
    let has_sign = value.contains(['=', '*', '{', '}']);
    let is_odd = |edge: Option<char>, signs: &str| {
        edge.is_none_or(|edge| typed::is_quote(edge) || signs.contains(edge))
    };
    // A value like `Declined (51)` ends with a bracket.
    let has_odd_edge = is_odd(value.chars().next(), "([<>~") || is_odd(value.chars().last(), ";");
    if has_sign || has_odd_edge {
        return Err("a field needs one exact value; put commas between several, like \
                    `/status=declined, /status=failed`, and quotes around a value with signs"
            .to_owned());
    }
    let json = match &*value.to_lowercase() {
        "none" | "nil" if value != NONE => {
            return Err("write `null` for JSON's null, or put quotes around the text".to_owned());
        }
        lower @ ("true" | "false" | "null") => Some(lower.to_owned()),
        _ => None,
    };
    Ok([value.to_owned()].into_iter().chain(json).collect())
}

fn check_state(field @ Field { pointer, value, .. }: &Field) -> Result<(), String> {
    let lower = value.to_lowercase();
    if OPEN.iter().any(|word| lower.contains(word)) {
        return Err(format!(
            "a payment that is `{value}` can still succeed, so it must not free the order; name a \
             final state"
        ));
    }
    if success::is_described(pointer, value) {
        return Err(format!(
            "that describes a success, so it would free each paid order; name what only a decline \
             has, like `/status=declined` or `/paid=false`; if your API really declines that way, \
             leave it out here, and add `- {{ {}, then: release }}` to the route's `response_rules`",
            field.rule()
        ));
    }
    Ok(())
}

/// Splits at each separator that is not between quotes. An apostrophe in a word is no quote.
fn split<'a>(text: &'a str, separators: &[&str]) -> Vec<&'a str> {
    let (mut parts, mut start, mut is_quoted) = (Vec::new(), 0, false);
    for (at, character) in text.char_indices() {
        let is_in_word = text[..at].ends_with(char::is_alphanumeric)
            && text[at + character.len_utf8()..].starts_with(char::is_alphanumeric);
        is_quoted ^= typed::is_quote(character) && !is_in_word;
        let found = separators.iter().find(|it| text[at..].starts_with(**it));
        if let Some(separator) = found.filter(|_| !is_quoted && at >= start) {
            parts.push(text[start..at].trim());
            start = at + separator.len();
        }
    }
    parts.push(text[start..].trim());
    parts
}
