//! Masks what may be a secret in a text that need not be YAML, in linear time.

use std::{collections::HashSet, ops::Range};

use super::names::{is_secret_key, is_secret_parameter};

/// What follows one of these is masked, under any key.
const DATABASE_SCHEMES: [&str; 4] = ["postgres://", "postgresql://", "redis://", "rediss://"];

/// How many aliases in a row are followed to a secret. Each step reads the whole file.
const MAX_ALIAS_STEPS: usize = 4;

/// Providers begin their secrets with these.
const PREFIXES: [&str; 6] = ["whsec_", "sk_live_", "sk_test_", "rk_live_", "rk_test_", "ghp_"];

/// This many letters and digits in a row can be random.
const MIN_RANDOM: usize = 16;

/// Replaces each character of a secret with a star, so that columns stay the same.
pub fn mask_lines(text: &str) -> Vec<String> {
    let mut anchors = HashSet::new();
    let mut lines = mask_with(text, &anchors);
    // A secret that is an alias is written elsewhere, below a key of any name.
    for _ in 0..MAX_ALIAS_STEPS {
        let known = anchors.len();
        for (line, masked) in text.split('\n').zip(&lines) {
            anchors.extend(masked_aliases(line, masked));
        }
        if anchors.len() == known {
            break;
        }
        lines = mask_with(text, &anchors);
    }
    lines
}

/// The same for a single value or key, like `secrets:VALUE`.
pub(crate) fn mask_value(written: &str) -> String {
    mask(written, false, &HashSet::new()).0
}

/// Masks the characters whose positions are hidden.
pub(crate) fn stars(line: &str, is_hidden: impl Fn(usize) -> bool) -> String {
    let masked = |(at, c): (usize, char)| if is_hidden(at) && !c.is_whitespace() { '*' } else { c };
    line.chars().enumerate().map(masked).collect()
}

/// Whether `line` belongs to the value of a key with the indentation `key`. The items of a list can
/// have the same indentation as their key.
fn is_below(line: &str, key: usize) -> bool {
    let text = line.trim_start();
    let indentation = line.len() - text.len();
    indentation > key || (indentation == key && text.starts_with("- "))
}

/// Masks the values of secret keys, and those with one of `anchors`.
fn mask_with(text: &str, anchors: &HashSet<String>) -> Vec<String> {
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

/// Also returns the indentation of the secret's key, because its value can continue on the next lines.
fn mask(line: &str, is_secret: bool, anchors: &HashSet<String>) -> (String, Option<usize>) {
    let chars: Vec<char> = line.chars().collect();
    let mut hidden = vec![is_secret; chars.len()];
    let mut below = None;
    for at in 0..chars.len() {
        if hidden[at] || chars[at].is_whitespace() {
            continue;
        }
        let is_secret_anchor =
            name_after('&', &chars[at..]).is_some_and(|it| anchors.contains(&it));
        if let Some(value) =
            secret_value(&chars, at).or(is_secret_anchor.then_some(at..chars.len()))
        {
            hidden[value].fill(true);
            below = below.or_else(|| Some(indentation(&chars, at)));
        }
        for find in [user_information, database_url, parameter, random_word] {
            hidden[find(&chars, at)].fill(true);
        }
    }
    (stars(line, |at| hidden[at]), below)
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

/// The name that begins at `at`, and its end.
fn name_at(chars: &[char], at: usize) -> Option<(String, usize)> {
    let is_inner = |c: &char| c.is_alphanumeric() || matches!(c, '_' | '-');
    let before = &chars[..at];
    if before.last().is_some_and(is_inner) || before.ends_with(&['$', '{']) {
        return None;
    }
    let length = chars[at..].iter().take_while(|c| is_inner(c)).count();
    (length > 0).then(|| (chars[at..at + length].iter().collect(), at + length))
}

/// Finds the value if the key of a secret starts at `at`. A `.env` file has `=` in place of `:`.
///
/// It reaches to the end of the line, because masking too much is safer than too little. A reference to
/// the environment is not a secret.
fn secret_value(chars: &[char], at: usize) -> Option<Range<usize>> {
    let (key, end) = name_at(chars, at)?;
    let sign = skip_quotes(chars, end);
    if !matches!(chars.get(sign), Some(':' | '=')) || is_in_query(chars, at) {
        return None;
    }
    if key == "cookie" && is_cookie_name(&chars[end..]) {
        return None;
    }
    let value = skip_quotes(chars, sign + 1);
    // The URL of a database has a password, and a broken one can have it anywhere.
    let is_database = key.to_lowercase().ends_with("url") && !begins_with(&chars[value..], "http");
    // A header with any name can be a credential. A list in brackets has only names.
    let has_headers = key == "headers" && chars.get(value).is_none_or(|c| "{&*#".contains(*c));
    if !is_database && !has_headers && !is_secret_key(&key) {
        return None;
    }
    if chars[value..].starts_with(&['$', '{']) {
        return Some(reference_default(chars, value));
    }
    // The sign for a text on the next lines is not a secret itself.
    let announces = chars.get(value).is_some_and(|c| matches!(c, '|' | '>' | '#'));
    Some(value..if announces { value } else { chars.len() })
}

/// Whether `rest` is the end of `cookie:NAME`, as in a `scope`. The value of a header has a `=`.
fn is_cookie_name(rest: &[char]) -> bool {
    let [':', rest @ ..] = rest else { return false };
    let is_inner = |c: &&char| c.is_ascii_alphanumeric() || "_-.".contains(**c);
    let length = rest.iter().take_while(is_inner).count();
    let next = rest[length..].iter().find(|c| !c.is_whitespace());
    length > 0 && next.is_none_or(|c| "\"',]}#".contains(*c))
}

fn is_in_query(chars: &[char], at: usize) -> bool {
    matches!(chars[..at].last(), Some('?' | '&'))
}

/// Finds the value of a credential in a query whose name starts at `at`.
fn parameter(chars: &[char], at: usize) -> Range<usize> {
    let name = is_in_query(chars, at).then(|| name_at(chars, at)).flatten();
    let Some((name, end)) = name.filter(|(_, end)| chars.get(*end) == Some(&'=')) else {
        return at..at;
    };
    match &chars[end + 1..] {
        _ if !is_secret_parameter(&name) => at..at,
        ['$', '{', ..] => reference_default(chars, end + 1),
        ['{', ..] => at..at,
        value => {
            let is_inner = |c: &&char| !c.is_whitespace() && !"&\"'".contains(**c);
            end + 1..end + 1 + value.iter().take_while(is_inner).count()
        }
    }
}

/// Finds a word that starts at `at` and looks generated, under any key.
fn random_word(chars: &[char], at: usize) -> Range<usize> {
    let is_inner = |c: &char| c.is_ascii_alphanumeric() || "+/_-".contains(*c);
    if chars[..at].last().is_some_and(is_inner) || chars[..at].ends_with(&['$', '{']) {
        return at..at;
    }
    let word = &chars[at..][..chars[at..].iter().take_while(|c| is_inner(c)).count()];
    let kind = |c: &char| (c.is_ascii_digit(), c.is_ascii_uppercase());
    let is_random = |run: &[char]| {
        let changes = run.array_windows().filter(|[one, next]| kind(one) != kind(next)).count();
        run.len() >= MIN_RANDOM && 3 * changes >= run.len()
    };
    let has_prefix = PREFIXES.iter().any(|it| word.len() > it.len() && begins_with(word, it));
    let is_secret = has_prefix || word.split(|c| !c.is_ascii_alphanumeric()).any(is_random);
    at..at + if is_secret { word.len() } else { 0 }
}

fn skip_quotes(chars: &[char], from: usize) -> usize {
    let is_skipped = |c: &char| matches!(c, '"' | '\'' | ' ' | '\t');
    from + chars[from..].iter().take_while(|c| is_skipped(c)).count()
}

/// Finds the default of a reference. The file contains it, so it is as secret as any other value.
fn reference_default(chars: &[char], at: usize) -> Range<usize> {
    let name = chars[at + 2..].iter().take_while(|c| !matches!(c, ':' | '{' | '}')).count();
    let dash = at + 2 + name;
    if !chars[dash..].starts_with(&[':', '-']) {
        return at..at;
    }
    dash + 2..chars[dash..].iter().position(|&c| c == '}').map_or(chars.len(), |end| dash + end)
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
