//! Sends the question about a key to the upstream.

use std::time::Duration;

use http::{HeaderMap, HeaderValue, Request, header};
use http_body_util::{BodyExt, LengthLimitError, Limited};
use oncegate_core::{
    BoxError,
    domain::{CallerRule, Clock},
};
use oncegate_tower::probe::Rule;
use tokio::time::timeout;

use super::{
    pace::{Account, Pace},
    reply::{MAX_BODY, Reply},
};
use crate::gateway::proxy::{RequestBody, Upstream};

/// For the whole answer. The next question can wait.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

const JSON: HeaderValue = HeaderValue::from_static("application/json");
const AGENT: HeaderValue =
    HeaderValue::from_static(concat!("oncegate-probe/", env!("CARGO_PKG_VERSION")));
const NO_CACHE: HeaderValue = HeaderValue::from_static("no-cache");
const IDENTITY: HeaderValue = HeaderValue::from_static("identity");

/// Asks one upstream, by one rule.
#[derive(Clone, Copy)]
pub(super) struct Asker<'a> {
    pub(super) upstream: &'a Upstream,
    pub(super) rule: &'a Rule,
    pub(super) pace: &'a Pace,
    pub(super) account: Account,
    /// The headers of a request of the key's caller.
    pub(super) caller: &'a HeaderMap,
    pub(super) scope: &'a CallerRule,
}

// === impl Asker ===

impl Asker<'_> {
    /// Asks about a value in each of its spellings. After an error, `replies` has those before it.
    pub(super) async fn ask(
        &self,
        spellings: &[&[u8]],
        replies: &mut Vec<Reply>,
    ) -> Result<(), BoxError> {
        for value in spellings {
            replies.push(self.ask_once(value).await?);
        }
        Ok(())
    }

    pub(super) async fn ask_once(&self, key: &[u8]) -> Result<Reply, BoxError> {
        let _turn = self.pace.turn(self.account).await?;
        timeout(ANSWER_TIMEOUT, self.exchange(key)).await?
    }

    async fn exchange(&self, key: &[u8]) -> Result<Reply, BoxError> {
        let mut request = Request::get(self.rule.target.with(key)).body(RequestBody::empty())?;
        let headers = request.headers_mut();
        headers.insert(header::HOST, self.rule.host.clone());
        headers.insert(header::ACCEPT, JSON);
        headers.insert(header::ACCEPT_ENCODING, IDENTITY);
        headers.insert(header::CACHE_CONTROL, NO_CACHE);
        headers.insert(header::USER_AGENT, AGENT);
        for (name, template) in &self.rule.headers {
            let (places, caller) = (template.scope_headers(), self.caller.into());
            if !places.is_empty() && places.iter().all(|it| self.scope.is_left_out(it, caller)) {
                continue;
            }
            let value = template.with(self.caller).ok_or("a header of the scope is missing")?;
            headers.insert(name, value);
        }
        let (head, body) = self.upstream.forward(request).await?.into_parts();
        self.pace.obey(self.account, head.status, &head.headers, Clock::system().wall());
        let body = match Limited::new(body, MAX_BODY).collect().await {
            Ok(body) => Some(body.to_bytes()),
            Err(error) if error.is::<LengthLimitError>() => None,
            Err(error) => return Err(error),
        };
        Ok(Reply { status: head.status, headers: head.headers, body })
    }
}
