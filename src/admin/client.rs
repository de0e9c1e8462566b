//! A client of the operator's API, for the commands.

use std::{fmt, sync::Arc, time::Duration};

use bytes::Bytes;
use http::{HeaderValue, Request, StatusCode, header, request::Builder};
use oncegate_core::domain::Secret;
use rustls::ClientConfig;
use serde_json::Value;

use super::exchange::{AskError, Limits, exchange, exchange_lines};

/// Sends requests to one gateway's API.
#[derive(Clone, Debug)]
pub struct ApiClient {
    url: String,
    token: Option<Token>,
    /// The library hides the private key from `Debug`.
    tls: Option<Arc<ClientConfig>>,
}

#[derive(Clone)]
struct Token(HeaderValue);

/// Why a request to the API failed.
#[derive(Debug, thiserror::Error)]
pub enum ApiError {
    #[error(transparent)]
    NotAsked(#[from] AskError),
    /// With the code and the detail of the gateway's answer.
    #[error("{detail} ({code})")]
    Refused { status: StatusCode, code: String, detail: String },
    #[error("returned {status}, but not like the admin API; is this a gateway's admin address?")]
    Foreign { status: StatusCode },
}

/// The token has bytes that no header allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the admin token contains characters not allowed in a header")]
pub struct TokenError;

/// A decision may have to wait for the ledger; a page of 1,000 keys is about 1 MB.
const LIMITS: Limits = Limits { timeout: Duration::from_mins(1), max_answer: 16 << 20 };

// === impl ApiClient ===

impl ApiClient {
    /// For the admin address `url` (`http[s]://host:port`).
    pub fn new(url: String, token: Option<&Secret>) -> Result<Self, TokenError> {
        let token = token.map(|token| {
            let mut value = HeaderValue::from_bytes(&[b"Bearer ", token.expose()].concat())
                .map_err(|_| TokenError)?;
            value.set_sensitive(true);
            Ok(Token(value))
        });
        Ok(Self { url, token: token.transpose()?, tls: None })
    }

    /// Uses these CAs and this certificate for `https`, instead of the CAs of the system.
    pub(crate) fn with_tls(self, tls: Option<Arc<ClientConfig>>) -> Self {
        Self { tls, ..self }
    }

    /// `target` is a path and query below `/api/v1`.
    pub async fn get(&self, target: &str) -> Result<Value, ApiError> {
        self.ask(Request::get("/"), target, Bytes::new()).await
    }

    /// Not cancel safe: the gateway may have received a request that changes something.
    pub async fn post(&self, target: &str, body: &Value) -> Result<Value, ApiError> {
        let request = Request::post("/").header(header::CONTENT_TYPE, "application/json");
        self.ask(request, target, body.to_string().into()).await
    }

    /// Gives each line of JSON in the response to `read`, as it arrives. Dropping the future closes the
    /// connection.
    pub(crate) async fn post_for_lines(
        &self,
        target: &str,
        body: &Value,
        mut read: impl FnMut(Value),
    ) -> Result<(), ApiError> {
        let request = Request::post("/").header(header::CONTENT_TYPE, "application/json");
        let request = (self.authorized(request), body.to_string().into());
        let (target, mut is_foreign) = (format!("/api/v1{target}"), false);
        let line = |line: &[u8]| match serde_json::from_slice(line) {
            Ok(line) => read(line),
            Err(_) => is_foreign = true,
        };
        let (status, rest) =
            exchange_lines((&self.url, self.tls.clone()), &target, request, LIMITS, line).await?;
        match status.is_success() {
            true if is_foreign || !rest.is_empty() => Err(ApiError::Foreign { status }),
            true => Ok(()),
            false => judge(status, &rest).map(drop),
        }
    }

    async fn ask(&self, request: Builder, target: &str, body: Bytes) -> Result<Value, ApiError> {
        let (request, target) = (self.authorized(request), format!("/api/v1{target}"));
        let (status, body) =
            exchange((&self.url, self.tls.clone()), &target, request, body, LIMITS).await?;
        judge(status, &body)
    }

    fn authorized(&self, request: Builder) -> Builder {
        match &self.token {
            Some(Token(token)) => request.header(header::AUTHORIZATION, token),
            None => request,
        }
    }
}

/// Returns the JSON of a success, or the problem.
fn judge(status: StatusCode, body: &[u8]) -> Result<Value, ApiError> {
    let Ok(answer) = serde_json::from_slice::<Value>(body) else {
        return Err(ApiError::Foreign { status });
    };
    if status.is_success() {
        return Ok(answer);
    }
    match (answer["code"].as_str(), answer["detail"].as_str()) {
        (Some(code), Some(detail)) => {
            Err(ApiError::Refused { status, code: code.into(), detail: detail.into() })
        }
        (None, _) | (_, None) => Err(ApiError::Foreign { status }),
    }
}

// === impl Token ===

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Token(<hidden>)")
    }
}
