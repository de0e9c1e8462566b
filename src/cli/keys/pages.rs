//! Reads the pages of a list.

use bytes::Bytes;
use http::StatusCode;
use serde::{
    Deserialize,
    de::{DeserializeOwned, IgnoredAny},
};
use serde_json::{Value, json};

use super::Failed;
use crate::admin::{ApiClient, ApiError};

/// Keys on one page of the API.
const PAGE: u64 = 1000;

/// Asks for one page after the other, until there are enough keys.
pub(super) struct Pages {
    client: ApiClient,
    filter: String,
    missing_keys: u64,
    after: Option<String>,
}

/// A page whose keys are read as `Key`.
#[derive(Deserialize)]
pub(super) struct Page<Key> {
    pub(super) keys: Vec<Key>,
    #[serde(default)]
    pub(super) unreadable: Vec<Value>,
    /// Only an explicit `null` ends a list. By default, serde would accept a missing member, too.
    #[serde(deserialize_with = "Option::deserialize")]
    pub(super) next: Option<String>,
}

/// Reads pages until there are enough keys, and joins them in memory.
pub(super) async fn list(
    client: &ApiClient,
    filter: &str,
    limit: u64,
    after: Option<&str>,
) -> Result<Value, Failed> {
    let mut pages = Pages::new(client.clone(), filter, limit, after);
    let (mut keys, mut unreadable, mut next) = (Vec::new(), Vec::new(), None);
    while let Some(json) = pages.next().await? {
        let page = Page::<Value>::parse(&json)?;
        keys.extend(page.keys);
        unreadable.extend(page.unreadable);
        next = page.next;
    }
    Ok(json!({ "keys": keys, "unreadable": unreadable, "next": next }))
}

// === impl Pages ===

impl Pages {
    pub(super) fn new(client: ApiClient, filter: &str, limit: u64, after: Option<&str>) -> Self {
        let (filter, after) = (filter.to_owned(), after.map(str::to_owned));
        Self { client, filter, missing_keys: limit, after }
    }

    /// Returns the JSON of the next page, or `None` after the last. Cancel safe.
    pub(super) async fn next(&mut self) -> Result<Option<Bytes>, ApiError> {
        if self.missing_keys == 0 {
            return Ok(None);
        }
        let json = self.client.get_bytes(&self.target()).await?;
        let page = Page::<IgnoredAny>::parse(&json)?;
        self.missing_keys = match page.next {
            Some(_) => self.missing_keys.saturating_sub(page.keys.len() as u64),
            None => 0,
        };
        self.after = page.next;
        Ok(Some(json))
    }

    fn target(&self) -> String {
        let mut query = form_urlencoded::Serializer::new(self.filter.clone());
        query.append_pair("limit", &self.missing_keys.min(PAGE).to_string());
        if let Some(after) = &self.after {
            query.append_pair("after", after);
        }
        format!("/keys?{}", query.finish())
    }
}

// === impl Page ===

impl<Key: DeserializeOwned> Page<Key> {
    pub(super) fn parse(json: &[u8]) -> Result<Self, ApiError> {
        // Checking the whole text at once is faster than checking each string.
        let page = str::from_utf8(json).ok().and_then(|json| serde_json::from_str(json).ok());
        page.ok_or(ApiError::Foreign { status: StatusCode::OK })
    }
}
