//! Describes the good answers for a decline, a place in a request, a caller and a path.
//!
//! The readers of these answers take almost any text literally, so a typo would never match. An answer
//! outside its grammar is refused. No reason quotes a caller, because people paste credentials.

use super::{
    caller,
    typed::{self, NONE},
    unpaid,
};

/// Returns why an answer is outside the grammar, with an example.
pub(super) type Grammar = fn(&str) -> Result<(), String>;

/// Words that describe a value, and are hardly ever the value itself.
const DESCRIPTIONS: &str = "absent any anything blank defined empty exists missing nonempty \
                            notempty notnull object present set something string undefined";

/// The last words of names that stand for an id.
const ID_NAMES: &str = "guid id nr num number pk ref reference slug uid uuid";

/// A program's names for a whole message or its body.
const VARIABLES: &str = "body json params req request res resp response";

/// The endings of a first segment that is a script, and no host.
const SCRIPTS: &str = "ashx asmx asp aspx cfm cgi dll do fcgi jsp php pl py svc";

/// For a question whose reader knows all good answers.
#[expect(clippy::unnecessary_wraps, reason = "it is a `Grammar`")]
pub(super) fn any(_: &str) -> Result<(), String> {
    Ok(())
}

/// `FIELD=VALUE|VALUE`, also after `STATUS:`, with commas between several. The reader knows all good statuses.
pub(super) fn decline(answer: &str) -> Result<(), String> {
    for (field, values) in unpaid::conditions(answer) {
        let rooted = field.trim_prefix('$');
        // In `data.status`, the first name can be a client's variable for the whole body.
        let has_root = rooted.starts_with(['/', '.', '['])
            || !field.split('[').next().is_some_and(|first| first.contains(['.', '/']));
        let steps = rooted.split(['/', '.', '[', ']']).filter(|it| !it.is_empty());
        require(
            has_root && !field.contains("[]") && is_pointer(&steps.collect::<Vec<_>>()),
            "a field is a path from the top of the JSON, like `/error/code=declined`; put quotes \
             around a name that is really there, like `/\"result code\"=declined`",
        )?;
        require(
            values.into_iter().all(is_value),
            "a value is one exact word, like `/status=declined`, or `/status=declined|failed` for \
             several; put quotes around any other text, like `/message=\"Do not honor.\"`",
        )?;
    }
    Ok(())
}

/// `/NAME/NAME` or `KIND:NAME`, with commas between several.
pub(super) fn source(answer: &str) -> Result<(), String> {
    for part in answer.split(',').filter(|_| answer != NONE) {
        typed::source(part)?;
        let part = typed::optional(typed::unquoted(part)).1;
        let is_good = match (part.strip_prefix('/'), part.split_once(':')) {
            (Some(pointer), _) => is_pointer(&pointer.split('/').collect::<Vec<_>>()),
            (None, Some((kind, name))) => match &*kind.trim().to_lowercase() {
                // The recipe checks that the path has this placeholder.
                "path" => true,
                "claim" => is_claim(name.trim()),
                _ => is_field(name.trim()),
            },
            (None, None) => false,
        };
        require(
            is_good,
            "name one field, like `/order_id`, `/order/id` or `form:order[id]`; put quotes around a \
             JSON name that is really there, like `/\"order id\"`",
        )?;
    }
    Ok(())
}

/// `Authorization`, `A-Name-With-Dashes` or `KIND:NAME`, with commas between several.
pub(super) fn caller(answer: &str) -> Result<(), String> {
    if answer == NONE || answer.contains("${") {
        return Ok(());
    }
    let is_good = caller::parts(answer).all(|(_, part)| {
        let (first, name) = part.split_once(':').unwrap_or((part, ""));
        let (first, name) = (typed::unquoted(first).to_lowercase(), name.trim());
        match &*first {
            "cookie" => is_cookie(name.split('=').next().unwrap_or_default()),
            "claim" | "certificate" => is_claim(name),
            "header" => is_quoted(name) || is_word(name, "-_"),
            // A single word, like `user` or `session`, usually only describes the caller.
            _ => first == "authorization" || first.contains('-') && is_word(&first, "-"),
        }
    });
    require(
        is_good,
        "name what each request carries, like `X-Api-Key`, `cookie:sessionid` or `claim:sub`; write \
         a header without a dash like `header:apikey`, and put quotes around a name with signs, \
         like `cookie:\"a$\"`",
    )
}

/// Like [`caller()`], but a bare word is a cookie.
pub(super) fn cookie(answer: &str) -> Result<(), String> {
    if is_word(answer, "-_") || caller::is_session_cookie(answer) { Ok(()) } else { caller(answer) }
}

/// `/WORD/{NAME}/WORD`, where no word stands for an id.
pub(super) fn path(answer: &str) -> Result<(), String> {
    let segments: Vec<_> = answer.split('/').filter(|_| !answer.contains("${")).collect();
    require(
        !matches!(segments[..], [_, first, _, ..] if is_host(first)),
        "write the path without its host, like `/pay`; put quotes around a first segment with a dot, \
         like `/\"shop.example\"/pay`",
    )?;
    for &[before, segment] in segments.array_windows() {
        if segment.is_empty() || is_quoted(segment) {
            continue;
        }
        let has_placeholder = segment.starts_with(':') || segment.contains('{');
        let text = segment.replace(['{', '}'], "");
        require(
            is_word(text.trim_prefix([':', '.']), "-_.:~%"),
            "write one path and nothing else, like `/orders/{order}/pay`; put quotes around a \
             segment with other signs, like `/api/\"$batch\"`",
        )?;
        require(
            has_placeholder || !stands_for_id(before, segment),
            "a segment seems to stand for an id; write a placeholder, like `/orders/{order}/pay`, \
             or put quotes around a segment that never changes, like `/orders/\"ID\"/pay`",
        )?;
    }
    Ok(())
}

fn is_host(segment: &str) -> bool {
    segment.rsplit_once('.').is_some_and(|(name, ending)| {
        !name.is_empty()
            && ending.bytes().all(|it| it.is_ascii_lowercase())
            && !typed::is_one_of(SCRIPTS, ending)
    })
}

/// Like `ORDER-ID`, `orderId`, `xxx`, or `order` and `ABC` after `orders`.
fn stands_for_id(before: &str, segment: &str) -> bool {
    let words = typed::words(segment);
    let last = words.last().map_or("", String::as_str);
    let one = before.strip_suffix('s').filter(|it| it.len() > 2).map(str::to_lowercase);
    let is_shouted = segment.bytes().all(|it| it.is_ascii_uppercase() || b"-_".contains(&it));
    let last = one.as_ref().and_then(|it| last.strip_prefix(it)).unwrap_or(last);
    typed::is_one_of(ID_NAMES, last) && !words.iter().any(|it| it == "by")
        || segment.bytes().all(|it| b"xX".contains(&it)) && segment.len() > 1
        || one.is_some()
            && (last.is_empty() && words.len() == 1 || is_shouted || segment.len() == 1)
            && !segment.bytes().any(|it| it.is_ascii_digit())
}

fn require(is_good: bool, reason: &str) -> Result<(), String> {
    if is_good { Ok(()) } else { Err(reason.to_owned()) }
}

fn is_quoted(text: &str) -> bool {
    typed::unquoted(text) != text.trim()
}

/// Letters and digits, with `signs` only between them. It can begin with underscores.
fn is_word(text: &str, signs: &str) -> bool {
    let text = text.trim_start_matches('_');
    text.starts_with(|it: char| it.is_alphanumeric() || it == '%' && signs.contains(it))
        && text.ends_with(char::is_alphanumeric)
        && text.chars().all(|it| it.is_alphanumeric() || signs.contains(it))
        && !text.contains("..")
}

/// Names in JSON, without what a program writes before and after them, as in `req.body.items.length`.
fn is_pointer(steps: &[&str]) -> bool {
    !matches!(steps, [first, _, ..] if typed::is_one_of(VARIABLES, first))
        && !matches!(steps, [_, .., "length"])
        && steps.iter().all(|it| is_member(it))
}

/// A name in JSON, like `order_id` or `@type`.
fn is_member(name: &str) -> bool {
    is_quoted(name) || is_word(name.trim_prefix('@'), "-_~")
}

/// A name in a form or a query, like `order[id]`.
fn is_field(name: &str) -> bool {
    let mut steps = name.split('[');
    is_quoted(name)
        || steps.next().is_some_and(|first| is_word(first, "-_.$"))
            && steps.all(|it| it.strip_suffix(']').is_some_and(|it| is_word(it, "-_")))
}

fn is_cookie(name: &str) -> bool {
    is_quoted(name) || is_word(name.trim_prefix('.'), "-_.")
}

/// A name, a JSON pointer or a URL.
fn is_claim(name: &str) -> bool {
    let signs = if name.contains("://") { "-_:/." } else { "-_:/" };
    is_quoted(name) || is_word(name.trim_prefix('/'), signs)
}

/// One word, but no description, range or pattern, like `any`, `51-59` or `5xx`.
fn is_value(value: &str) -> bool {
    let lower = value.to_lowercase();
    let word = lower.trim_prefix('-');
    let is_range = word.contains(['-', 'x'])
        && word.starts_with(|it: char| it.is_ascii_digit())
        && word.bytes().all(|it| it.is_ascii_digit() || b"-x".contains(&it));
    // Unlike `charge.failed`, `Status.FAILED` is the name of a constant.
    let signs = if value == lower || value == value.to_uppercase() { "-_." } else { "-_" };
    is_quoted(value) || is_word(word, signs) && !is_range && !typed::is_one_of(DESCRIPTIONS, word)
}
