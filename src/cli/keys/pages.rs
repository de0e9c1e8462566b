//! Reads the pages of a list.

use serde::de::DeserializeOwned;
use tokio_util::task::AbortOnDropHandle;

use super::Failed;
use crate::admin::{
    ApiClient, ApiError, Reply,
    types::{Key, Page},
};

/// Keys on one page of the API.
const PAGE: u64 = 1000;

/// Asks for one page after the other, until there are enough keys.
pub(super) struct Pages {
    client: ApiClient,
    filter: String,
    missing_keys: u64,
    after: Option<String>,
    early: Option<EarlyRequest>,
}

/// Lets the gateway read the next page while the command parses and prints one. Dropping it stops the request.
struct EarlyRequest {
    target: String,
    /// It is a task, so that a slow reader of the output can't make it time out.
    response: AbortOnDropHandle<Result<Reply, ApiError>>,
}

/// Reads all keys that fit the `filter` into memory.
pub(super) async fn list(client: &ApiClient, filter: &str) -> Result<Vec<Key>, Failed> {
    let (mut pages, mut keys) = (Pages::new(client.clone(), filter, u64::MAX, None), Vec::new());
    while let Some(page) = pages.next().await? {
        keys.extend(page.keys);
    }
    Ok(keys)
}

/// Finds the cursor without parsing the page, because a gateway writes it last.
fn guess_cursor(json: &[u8]) -> Option<&str> {
    let json = json.strip_suffix(br#""}"#)?;
    let quote = json.iter().rposition(|byte| *byte == b'"')?;
    let (before, cursor) = json.split_at(quote + 1);
    str::from_utf8(cursor).ok().filter(|_| before.ends_with(br#""next":""#))
}

// === impl Pages ===

impl Pages {
    pub(super) fn new(client: ApiClient, filter: &str, limit: u64, after: Option<&str>) -> Self {
        let (filter, after) = (filter.to_owned(), after.map(str::to_owned));
        Self { client, filter, missing_keys: limit, after, early: None }
    }

    /// Returns the next page, or `None` after the last. Cancel safe: a later call asks for the same page.
    pub(super) async fn next<K: DeserializeOwned>(&mut self) -> Result<Option<Page<K>>, ApiError> {
        if self.missing_keys == 0 {
            return Ok(None);
        }
        let json = self.read().await?;
        // With fewer missing keys, the size of the next page depends on the keys of this one.
        if self.missing_keys >= 2 * PAGE {
            self.early = guess_cursor(json.bytes()).map(|cursor| self.ask_early(cursor));
        }
        let page: Page<K> = json.read()?;
        self.missing_keys = match page.next {
            Some(_) => self.missing_keys.saturating_sub(page.keys.len() as u64),
            None => 0,
        };
        self.after.clone_from(&page.next);
        Ok(Some(page))
    }

    /// Uses the early request only if the parsed page has confirmed its guess.
    async fn read(&mut self) -> Result<Reply, ApiError> {
        let target = self.target(self.after.as_deref());
        if let Some(early) = self.early.take()
            && early.target == target
            && let Ok(response) = early.response.await
        {
            return response;
        }
        self.client.get(&target).await
    }

    fn ask_early(&self, cursor: &str) -> EarlyRequest {
        let target = self.target(Some(cursor));
        let (client, asked) = (self.client.clone(), target.clone());
        let task = tokio::spawn(async move { client.get(&asked).await });
        EarlyRequest { target, response: AbortOnDropHandle::new(task) }
    }

    fn target(&self, after: Option<&str>) -> String {
        let mut query = form_urlencoded::Serializer::new(self.filter.clone());
        query.append_pair("limit", &self.missing_keys.min(PAGE).to_string());
        if let Some(after) = after {
            query.append_pair("after", after);
        }
        format!("/keys?{}", query.finish())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cursor_is_guessed_only_from_the_end_of_a_page() {
        let guess = |json: &'static str| guess_cursor(json.as_bytes());
        assert_eq!(guess(r#"{"keys":[],"unreadable":[],"next":"a-1"}"#), Some("a-1"));
        assert_eq!(guess(r#"{"keys":[{"next":"a-1"}],"unreadable":[],"next":null}"#), None);
        assert_eq!(guess(r#"{"keys":[],"next":"a-1","other":"b"}"#), None);
        assert_eq!(guess(r#""}"#), None);
    }
}
