//! Reads who the caller is. A wrong name would give each payment 400.
//!
//! People paste whole header lines, so no message repeats the answer.

use oncegate_core::domain::Presence;

use super::typed::{self, NONE, is_one_of};

/// Words that describe the caller or decline the question, and that no client sends as a header.
const NO_HEADERS: &str = "- anonymous basic bearer false header ip na nil no nobody nothing null \
                          oauth oauth2 true yes";

const SESSION_COOKIES: &str = "asp.net_sessionid connect.sid csrftoken jsessionid laravel_session \
                               phpsessid sessionid";

const RIGHT: &str = "write a header's name like `X-Api-Key`, or a cookie like `cookie:sessionid`";

/// The parts of the scope with commas between them, or `none`.
pub(super) fn read(answer: &str) -> Result<String, String> {
    // The gateway reads the variable when it starts.
    if answer == NONE || answer.starts_with("${") {
        return Ok(answer.to_owned());
    }
    let parts = parts(answer).map(|(prefix, part)| Ok(format!("{prefix}{}", read_part(part)?)));
    Ok(parts.collect::<Result<Vec<_>, String>>()?.join(", "))
}

/// Each part of an answer, after its prefix like `optional:`, which can be empty.
pub(super) fn parts(answer: &str) -> impl Iterator<Item = (&'static str, &str)> {
    let answer =
        ["-H ", "--header "].iter().find_map(|it| answer.strip_prefix(it)).unwrap_or(answer);
    let parts = typed::unquoted(answer).split(',').map(|it| Presence::split(typed::unquoted(it)));
    parts.map(|(presence, part)| (presence.prefix(), part.trim()))
}

pub(super) fn is_session_cookie(name: &str) -> bool {
    is_one_of(SESSION_COOKIES, &name.to_lowercase())
}

/// Reads the answer to a question for a cookie, where a bare name usually is one.
pub(super) fn read_cookie(answer: &str) -> Result<String, String> {
    let lower = answer.to_lowercase();
    let is_header = lower == "authorization" || lower.starts_with("x-");
    if is_header || lower.contains(':') || answer == NONE || is_one_of(NO_HEADERS, &lower) {
        return read(answer);
    }
    read(&format!("cookie:{answer}"))
}

pub(super) fn has_alternatives(caller: &str) -> bool {
    parts(caller).any(|(prefix, _)| prefix == Presence::Either.prefix())
}

pub(super) fn has_cookie(caller: &str) -> bool {
    caller.split(',').any(|part| part.trim().starts_with("cookie:"))
}

fn read_part(part: &str) -> Result<String, String> {
    let Some((kind, rest)) = part.split_once(':') else { return header(part) };
    let (lower, name) = (kind.trim().to_lowercase(), typed::unquoted(rest));
    match &*lower {
        "cookie" if name.contains(';') => {
            Err("has several cookies; name only that of the session".to_owned())
        }
        "cookie" => Ok(format!("cookie:{}", name.split('=').next().unwrap_or_default())),
        "claim" | "certificate" => Ok(format!("{lower}:{name}")),
        "header" if is_session_cookie(name) => Ok(name.to_owned()),
        "header" => header(name),
        // A pasted line of a request.
        _ if rest.is_empty() || rest.starts_with(' ') => header(typed::unquoted(kind)),
        _ => Err(format!("is not a header, a cookie or a claim; {RIGHT}")),
    }
}

fn header(name: &str) -> Result<String, String> {
    let lower = name.to_lowercase();
    let is_name = name.bytes().all(|it| it.is_ascii_alphanumeric() || b"-_.".contains(&it))
        && name.bytes().any(|it| it.is_ascii_alphabetic());
    if lower == NONE {
        Err("has `none` among other parts; write it alone, or leave it out".to_owned())
    } else if is_one_of(SESSION_COOKIES, &lower) && (lower != "sessionid" || name == lower) {
        // Some APIs have a header `SessionId`.
        Err(format!("is the name of a cookie; write `cookie:{name}`, or else `header:{name}`"))
    } else if name.starts_with("HTTP_") {
        Err(format!("is a server's variable for a header; {RIGHT}"))
    } else if is_name && !is_one_of(NO_HEADERS, &lower) || name.starts_with("${") {
        Ok(name.to_owned())
    } else {
        Err(format!("is not the name of a header; {RIGHT}"))
    }
}
