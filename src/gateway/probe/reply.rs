//! Finds the operations in an answer of the upstream.

use bytes::Bytes;
use http::{HeaderMap, StatusCode};
use oncegate_core::domain::{Json, ProbeResult};
use oncegate_tower::{
    message::{Unreadable, content},
    probe::Rule,
};

/// Bytes of an answer, before and after decoding: what every ledger can store. An operation is far
/// smaller.
pub(super) const MAX_BODY: usize = 512 * 1024;

/// The members by which APIs commonly announce another page.
const MORE: [&str; 8] = [
    "/has_more",
    "/hasMore",
    "/next",
    "/next_page",
    "/next_page_token",
    "/nextPageToken",
    "/links/next",
    "/_links/next/href",
];

/// The upstream's answer to one question.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Reply {
    pub(super) status: StatusCode,
    pub(super) headers: HeaderMap,
    /// `None` if it was larger than any operation.
    pub(super) body: Option<Bytes>,
}

// === impl Reply ===

impl Reply {
    pub(super) fn json(&self) -> Result<Json, Unreadable> {
        content::json(
            &self.headers,
            self.body.as_ref().ok_or(Unreadable::TooLarge)?,
            MAX_BODY as u64,
        )
    }
}

/// The operations in a reply. `more` points to a further sign of another page.
pub(super) fn operations(
    rule: &Rule,
    more: Option<&str>,
    reply: &Reply,
) -> Result<Vec<Json>, (ProbeResult, String)> {
    let unusable = |detail: String| (ProbeResult::Unusable, detail);
    let status = reply.status.as_u16();
    match status {
        200 => {}
        404 => return Ok(Vec::new()),
        _ => return Err((ProbeResult::Failed, format!("the API returned status {status}"))),
    }
    let body = reply.json().map_err(|error| unusable(error.to_string()))?;
    let operations = match &rule.list {
        None => vec![body],
        Some(list) => {
            if has_next_page(reply, &body, list, more) {
                let detail = "the list has another page; narrow the search, or raise its limit";
                return Err(unusable(detail.to_owned()));
            }
            let found = body.pointer(list).and_then(Json::as_array);
            found
                .map(<[_]>::to_vec)
                .ok_or_else(|| unusable(format!("the response has no list at `{list}`")))?
        }
    };
    if operations.iter().all(Json::is_object) {
        Ok(operations)
    } else {
        Err(unusable("the response has something else than objects".to_owned()))
    }
}

/// Whether a reply with this `body` has a known sign of another page.
pub(super) fn has_next_page(reply: &Reply, body: &Json, list: &str, more: Option<&str>) -> bool {
    let parent = list.rsplit_once('/').and_then(|(parent, _)| body.pointer(parent));
    content::has_link(&reply.headers, "next")
        || more.and_then(|more| body.pointer(more)).is_some_and(announces_page)
        || has_more(body)
        || parent.is_some_and(has_more)
}

/// Whether the value at `more` announces another page. In doubt it does.
pub(super) fn announces_page(value: &Json) -> bool {
    match value {
        Json::Null => false,
        Json::Bool(flag) => *flag,
        Json::String(text) => !matches!(text.as_str(), "" | "false"),
        Json::Number(number) => **number != *"0",
        Json::Array(items) => !items.is_empty(),
        Json::Object(members) => !members.is_empty(),
    }
}

/// Whether a page announces another one, which may have an operation with the same key.
fn has_more(page: &Json) -> bool {
    let is_set = |value: &Json| match value {
        Json::Number(number) => number.parse::<u64>().is_ok_and(|number| number > 0),
        Json::Array(_) => false,
        Json::Null | Json::Bool(_) | Json::String(_) | Json::Object(_) => announces_page(value),
    };
    MORE.iter().filter_map(|member| page.pointer(member)).any(is_set)
        || page["links"].as_array().into_iter().flatten().any(|link| link["rel"] == *"next")
}
