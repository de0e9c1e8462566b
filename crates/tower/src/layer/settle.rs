//! Lets a service list its unknown keys, and decide about them.

use std::{collections::BTreeMap, sync::Arc, time::SystemTime};

use bytes::Bytes;
use http::Response;
use oncegate_core::{
    domain::{FencingToken, KeyId, References, Secret, StoredKey, Timestamp},
    in_process,
    telemetry::{Act, Audit, Chain},
};
use oncegate_ledger::{BoxFuture, DecideError, Entry, KeyState, ListError, Operator, Query};

use crate::{
    idempotency::Protection,
    message::{decided, headers::storable},
};

/// The keys of a layer whose requests may have run, but whose responses are lost.
///
/// By default, their retries get 409 until you decide. To let them expire, set `idempotency.retention.unknown`.
/// Each decision is logged with the target `audit`. Any process that shares the ledger can make it.
///
/// The list has the keys of all layers and gateways that share the ledger. This example needs
/// `idempotency.store_key` and `idempotency.references.order`:
///
/// ```no_run
/// # async fn find_payment(_: &str) -> Option<String> { None }
/// # async fn settle(once: oncegate_tower::IdempotencyLayer) -> Result<(), Box<dyn std::error::Error>> {
/// let (unknown, mut after) = (once.unknown_keys(), None);
/// loop {
///     let page = unknown.list(after.as_deref()).await?;
///     // A refund has the same order as its payment.
///     for key in page.keys.iter().filter(|key| key.path.as_deref() == Some("/payments")) {
///         let Some(order) = key.references.get("order") else { continue };
///         let Some(payment) = find_payment(order).await else { continue };
///         let response = http::Response::builder().status(201).body(payment)?;
///         unknown.resolve(&key.id, key.fencing_token, response, "found in the database").await?;
///     }
///     after = page.next;
///     if after.is_none() {
///         break;
///     }
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct UnknownKeys {
    pub(super) operator: Arc<dyn Operator>,
    pub(super) secret: Option<Arc<Secret>>,
    pub(super) rules: Arc<Protection>,
}

/// Up to 100 unknown keys, the oldest first.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct UnknownPage {
    pub keys: Vec<UnknownKey>,
    /// The ids of keys that this version can't read. Their retries get 503.
    pub unreadable: Vec<String>,
    /// Where the next page begins. `None` on the last page. A shorter page need not be the last.
    pub next: Option<String>,
}

/// The last attempt of a key whose outcome is unknown.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct UnknownKey {
    /// The `key_id` of the log.
    pub id: String,
    /// Your service got it as `Idempotency-Fencing-Token`. It names the attempt in a decision.
    pub fencing_token: u64,
    /// The first attempt is 1.
    pub attempt: u32,
    /// If so, look for the work of earlier attempts too, before you release the key.
    pub earlier_attempt_may_have_run: bool,
    /// The name of the layer that has stored the key.
    pub route: String,
    /// The `X-Request-Id` of the request, or else the layer's own id for it.
    pub request_id: String,
    /// When the outcome became unknown. If the process died, it can be when the attempt began.
    pub since: SystemTime,
    /// After this time, a retry runs again. `None` if the key waits for a decision.
    pub expires_at: Option<SystemTime>,
    /// Why the outcome is unknown, like `holder-gone`.
    pub cause: Option<String>,
    /// Needs `idempotency.store_key`, like `path` and `key`.
    pub method: Option<String>,
    pub path: Option<String>,
    /// The client's key.
    pub key: Option<String>,
    /// The values of `idempotency.references`, by their names.
    pub references: BTreeMap<String, String>,
}

/// Why keys could not be listed, or a decision failed.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{text}")]
pub struct SettleError {
    code: &'static str,
    text: String,
}

const PAGE: usize = 100;

// === impl UnknownKeys ===

impl UnknownKeys {
    /// Lists the first page, or the one `after` the [`next`](UnknownPage::next) of another.
    ///
    /// # Errors
    ///
    /// The ledger is unavailable, or `after` is not from it.
    pub async fn list(&self, after: Option<&str>) -> Result<UnknownPage, SettleError> {
        let (state, after) = (Some(KeyState::Unknown), after.map(str::to_owned));
        let query = Query { state, after, oldest_first: true, limit: PAGE, ..Query::default() };
        let page = self.operator.list(query).await.map_err(|error| match error {
            ListError::Cursor => SettleError::invalid(error.to_string()),
            ListError::Ledger(error) => SettleError::of(&error.into()),
        })?;
        Ok(UnknownPage {
            keys: page.entries.iter().map(|entry| self.describe(entry)).collect(),
            unreadable: page.unreadable.iter().map(ToString::to_string).collect(),
            next: page.next,
        })
    }

    /// States that the request has run. Retries get `response`, without headers like `Set-Cookie` that
    /// are never replayed. Its body can have 512 KiB, and `reason` 1,000 bytes.
    ///
    /// If this is cancelled, the decision is still made and logged.
    ///
    /// # Errors
    ///
    /// An argument is invalid, the key no longer holds this unknown attempt, or the ledger is unavailable.
    pub async fn resolve(
        &self,
        id: &str,
        fencing_token: u64,
        response: Response<impl Into<Bytes>>,
        reason: &str,
    ) -> Result<(), SettleError> {
        let audit = audit(Act::Resolve, id, fencing_token, reason)?;
        let (head, body) = response.map(Into::into).into_parts();
        decided::check_size(&body)
            .map_err(|text| SettleError { code: "request-too-large", text })?;
        let headers = storable(head.headers, &self.rules.replay_header, &self.rules.drop_headers);
        let (key, status) = (audit.key, head.status.as_u16());
        let stored = decided::response(status, headers, body).map_err(SettleError::invalid)?;
        self.decide(Audit { status: Some(status), ..audit }, move |operator| {
            let resolved = operator.resolve(key, FencingToken::new(fencing_token), stored);
            Box::pin(async { resolved.await.map(drop) })
        })
        .await
    }

    /// States that the request has not run, and never will. **The next retry runs.**
    ///
    /// A process that has lost its lock can still be working, and so can whatever it has called. So
    /// wait longer than any request can take, and only then look for the payment.
    ///
    /// # Errors
    ///
    /// The same as for [`resolve`](Self::resolve).
    pub async fn release(
        &self,
        id: &str,
        fencing_token: u64,
        reason: &str,
    ) -> Result<(), SettleError> {
        let audit = audit(Act::Release, id, fencing_token, reason)?;
        let key = audit.key;
        self.decide(audit, move |it| it.release(key, FencingToken::new(fencing_token))).await
    }

    /// Runs in a task of its own, so that no decision lacks its line in the log.
    async fn decide(
        &self,
        audit: Audit,
        work: impl FnOnce(&dyn Operator) -> BoxFuture<'_, Result<(), DecideError>> + Send + 'static,
    ) -> Result<(), SettleError> {
        let operator = Arc::clone(&self.operator);
        let task = tokio::spawn(in_process(async move {
            let decided = work(&*operator).await;
            audit.log(decided.as_ref().err().map_or("done", DecideError::code));
            decided
        }));
        let lost = |error: tokio::task::JoinError| {
            Err(DecideError::NotStored { reason: error.to_string() })
        };
        task.await.unwrap_or_else(lost).map_err(|error| SettleError::of(&error))
    }

    fn describe(&self, entry: &Entry) -> UnknownKey {
        let open = |stored: &StoredKey| {
            let previous =
                || stored.open(&entry.key, self.rules.previous.as_ref()?.secret.as_deref());
            stored.open(&entry.key, self.secret.as_deref()).or_else(previous)
        };
        let (method, path) = entry.target().unzip();
        let references =
            References(entry.annex().references.as_ref().and_then(open).unwrap_or_default());
        UnknownKey {
            id: entry.key.to_string(),
            fencing_token: entry.token.get(),
            attempt: entry.attempt,
            earlier_attempt_may_have_run: entry.may_have_run,
            route: entry.origin.route.to_string(),
            request_id: entry.origin.request_id.to_string(),
            since: entry.since.to_system_time(),
            expires_at: entry.expires_at.map(Timestamp::to_system_time),
            cause: entry.cause.map(|cause| cause.code().into_owned()),
            method: method.map(Into::into),
            path: path.map(Into::into),
            key: entry
                .request
                .as_ref()
                .and_then(|request| open(&request.key))
                .map(|it| String::from_utf8_lossy(&it).into_owned()),
            references: references
                .iter()
                .map(|(name, value)| (name.into(), value.into()))
                .collect(),
        }
    }
}

fn audit(action: Act, id: &str, fencing_token: u64, reason: &str) -> Result<Audit, SettleError> {
    let key: KeyId = id.parse().map_err(|error| SettleError::invalid(format!("id: {error}")))?;
    decided::check_reason(reason, None).map_err(SettleError::invalid)?;
    let (attempt, reason) = (Some(FencingToken::new(fencing_token)), reason.to_owned());
    Ok(Audit {
        action,
        key,
        attempt,
        operator: None,
        actor: None,
        peer: None,
        reason,
        status: None,
    })
}

// === impl SettleError ===

impl SettleError {
    /// The same code as the gateway's admin API would give.
    ///
    /// - `bad-request`, `request-too-large`: an argument is invalid.
    /// - `key-absent`, `key-in-progress`, `key-completed`, `key-changed`: somebody else was first.
    /// - `ledger-unavailable`, `record-unreadable`, `call-open`: nothing was decided.
    /// - `decision-not-stored`: it may still be stored. List the keys again.
    pub fn code(&self) -> &'static str {
        self.code
    }

    fn invalid(text: String) -> Self {
        Self { code: "bad-request", text }
    }

    fn of(error: &DecideError) -> Self {
        Self { code: error.code(), text: Chain(error).to_string() }
    }
}
