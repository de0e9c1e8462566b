//! Decides whether a reply without an operation is good enough to free a key.

use std::fmt;

use http::{StatusCode, header};
use oncegate_core::domain::Json;
use oncegate_tower::probe::Rule;

use super::reply::{Reply, announces_page, has_next_page};

/// Why an empty result may hide an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Doubt {
    Cached,
    Blank,
    /// With the member or the header. Its value can be a secret.
    Cursor(String),
}

/// Characters of a name that an operator needs to recognise it.
const MAX_NAME: usize = 60;

// === impl Doubt ===

impl Doubt {
    /// Examines a reply that has no operation.
    pub(super) fn of(rule: &Rule, reply: &Reply) -> Option<Self> {
        if reply.headers.contains_key(header::AGE) {
            return Some(Self::Cached);
        }
        if reply.status == StatusCode::NOT_FOUND {
            return None;
        }
        let (Ok(body), Some(list)) = (reply.json(), &rule.list) else { return Some(Self::Blank) };
        if body.pointer(list).and_then(Json::as_array).is_none() {
            return Some(Self::Blank);
        }
        let name = cursor_member(&body, "", list).or_else(|| cursor_header(reply))?;
        Some(Self::Cursor(name.escape_default().take(MAX_NAME).collect()))
    }
}

impl fmt::Display for Doubt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cached => f.write_str("the empty result has an `Age`, so it comes from a cache"),
            Self::Blank => f.write_str("the empty result is neither an empty list nor a 404"),
            Self::Cursor(name) => {
                write!(f, "the empty result has `{name}`, which could be a cursor")
            }
        }
    }
}

/// Whether a reply is like `{"data":null}`, `{}` or 204. Some APIs mean "no match" by that, and others
/// hide an error.
pub(super) fn is_blank(rule: &Rule, more: Option<&str>, reply: &Reply) -> bool {
    if reply.status != StatusCode::OK {
        return reply.status == StatusCode::NO_CONTENT;
    }
    let Ok(body) = reply.json() else { return false };
    let Some(list) = &rule.list else { return is_empty(&body) };
    let lacks_list = match body.pointer(list) {
        Some(Json::Array(_)) => false,
        Some(other) => is_empty(other) && is_empty(&body["error"]) && is_empty(&body["errors"]),
        None => cursor_member(&body, "", list).is_none(),
    };
    lacks_list && !has_next_page(reply, &body, list, more)
}

fn is_empty(value: &Json) -> bool {
    if let Json::Object(members) = value {
        members.values().all(is_empty)
    } else {
        !announces_page(value)
    }
}

/// The pointer to a member that could be a cursor, in the `value` at `pointer`. A cursor can have any name
/// and any type, so every member counts that is not known to be something else.
fn cursor_member(value: &Json, pointer: &str, list: &str) -> Option<String> {
    let mut name = pointer.rsplit('/').next().unwrap_or_default().to_ascii_lowercase();
    name.retain(|it| !matches!(it, '_' | '-'));
    let is_envelope = list.strip_prefix(pointer).is_some_and(|rest| rest.starts_with('/'))
        || matches!(
            &*name,
            "meta" | "metadata" | "links" | "page" | "pageinfo" | "pagination" | "paging"
        );
    if is_envelope && let Json::Object(members) = value {
        return members.iter().find_map(|(name, member)| {
            let name = name.replace('~', "~0").replace('/', "~1");
            cursor_member(member, &format!("{pointer}/{name}"), list)
        });
    }
    let is_harmless = if let Json::Bool(is_set) = value
        && affirms_result(&name)
    {
        *is_set
    } else {
        is_empty(value) || describes_page(&name, value)
    };
    (!is_harmless).then(|| pointer.to_owned())
}

/// Whether a flag is true for a complete result, so that `false` means a failure or another page.
fn affirms_result(name: &str) -> bool {
    let name = name.trim_prefix("is");
    ["ok", "succe", "empty", "last", "done", "complete", "final"]
        .iter()
        .any(|it| name.starts_with(it))
}

/// Whether a member only describes this page. `name` is in lower case, without separators.
fn describes_page(name: &str, value: &Json) -> bool {
    let text = value.as_text().unwrap_or_default().to_ascii_lowercase();
    match name {
        "self" | "first" | "requestid" | "traceid" | "took" => true,
        "limit" | "size" | "pagesize" | "perpage" => text.parse::<u32>().is_ok(),
        "page" | "pagenumber" | "currentpage" | "lastpage" | "pages" | "totalpages" => text == "1",
        "status" | "code" | "message" => matches!(&*text, "ok" | "success" | "200"),
        "object" | "kind" | "type" => matches!(&*text, "list" | "collection" | "search_result"),
        "url" | "path" => text.contains('/') && !text.contains('?'),
        _ => false,
    }
}

fn cursor_header(reply: &Reply) -> Option<String> {
    const SIGNS: [&str; 8] = [
        "next",
        "cursor",
        "continuation",
        "more",
        "marker",
        "truncated",
        "pagetoken",
        "totalcount",
    ];
    let is_sign = |name: &str| SIGNS.iter().any(|sign| name.replace('-', "").contains(sign));
    let mut set =
        reply.headers.iter().filter(|(_, it)| !matches!(it.as_bytes(), b"" | b"false" | b"0"));
    set.find(|(name, _)| is_sign(name.as_str())).map(|(name, _)| name.to_string())
}
