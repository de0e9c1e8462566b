//! A layer that owns its ledger, and its service.

use std::{
    sync::Arc,
    task::{Context, Poll},
};

use axum_core::body::Body as RequestBody;
use bytes::Bytes;
use http::{Request, Response};
use http_body::Body;
use oncegate_core::{BoxError, in_process};
use oncegate_ledger::{
    CurrentRules, Ledger,
    backend::{IfInUse, OpenError, Opened},
    conflict::UnusedRules,
    disagreement,
};
use tokio::time::{Instant, timeout_at};
use tower::{Layer, Service};

use super::{options::Error, section::LayerSettings, settle::UnknownKeys};
use crate::{
    arbiter::Arbiter,
    common::{Deadlines, Surroundings},
    idempotency::{self, Protection, ResponseFuture},
    key_rules::census,
    message::{ResponseBody, page},
    routing::Disputes,
};

/// Runs each request with an `Idempotency-Key` at most once, and gives retries the first response.
///
/// Clones share the ledger. Build one layer, and clone it for each route. The [crate docs](crate) have
/// examples.
#[derive(Clone, Debug)]
pub struct IdempotencyLayer {
    pub(super) layer: idempotency::ProtectLayer,
    pub(super) disputes: Arc<Disputes>,
    has_error_pages: bool,
    pub(super) arbiter: Arbiter,
    pub(super) ledger: Arc<dyn Ledger>,
    rules: CurrentRules,
    limits: Deadlines,
    unknown: UnknownKeys,
}

/// A service inside an [`IdempotencyLayer`]. It accepts any body, and passes on a [`RequestBody`].
#[derive(Clone, Debug)]
pub struct Idempotency<S> {
    inner: idempotency::Protect<S>,
    disputes: Arc<Disputes>,
    has_error_pages: bool,
}

// === impl IdempotencyLayer ===

impl IdempotencyLayer {
    /// If this is cancelled, the ledger closes in the background.
    pub(super) async fn open(
        settings: &LayerSettings,
        around: &Surroundings<'_>,
    ) -> Result<Self, Error> {
        let plan = settings.plan();
        let rule_names = plan.key_rule_set().rule_names().into_iter().flatten().next();
        let protection = Protection { rule_names, ..settings.protection().clone() };
        let id = plan.new_gateway_id();
        let opened = plan.open_in(&id, IfInUse::Fail, around).await;
        let (Opened { ledger, operator, rules, .. }, disputes) =
            opened.map_err(|error| match error {
                // A program with a layer has no file to pass to the command.
                OpenError::Keys { file, conflicts } => {
                    Error(disagreement(file.as_deref(), &conflicts, "Builder::rebind"))
                }
                OpenError::Other(ref other) => match other.downcast_ref::<UnusedRules>() {
                    Some(rules) => Error(rules.text("Builder::rebind")),
                    None => Error::of(&error),
                },
            })?;
        if let Some(rules) = rules.get() {
            let sides = (Arc::downgrade(&ledger), Arc::downgrade(&operator));
            tokio::spawn(in_process(census::review(sides, rules)));
        }
        let arbiter = plan.arbiter((&ledger, &operator), &rules, around.clock.clone());
        let shared = plan.shared(arbiter.clone(), id);
        let unknown = UnknownKeys {
            operator,
            secret: shared.secret.clone(),
            rules: Arc::new(protection.clone()),
        };
        let layer = idempotency::ProtectLayer::new(shared, protection);
        Ok(Self {
            layer,
            disputes: Arc::new(disputes),
            has_error_pages: settings.has_error_pages,
            arbiter,
            ledger,
            rules,
            limits: plan.deadlines(),
            unknown,
        })
    }

    /// The id of the ledger. `None` in memory, and before the first session of a shared ledger.
    pub fn ledger_id(&self) -> Option<String> {
        self.rules.id.opened().map(|id| id.to_string())
    }

    /// Lists, resolves and releases the keys whose outcome is unknown.
    pub fn unknown_keys(&self) -> &UnknownKeys {
        &self.unknown
    }

    /// Refuses new keys, waits until running requests have stored their responses, and closes the ledger.
    ///
    /// Call it after your server has stopped, because a request continues when its client disconnects.
    /// If this is cancelled, you can call it again.
    ///
    /// # Errors
    ///
    /// Requests were aborted after `drain_timeout`, or the ledger did not close in time. Their outcomes
    /// are unknown.
    pub async fn shutdown(&self) -> Result<(), Error> {
        let deadline = Instant::now() + self.limits.drain;
        let finished = timeout_at(deadline, self.arbiter.finish()).await;
        let aborted = finished.map_or_else(|_elapsed| self.arbiter.abort(), |()| 0);
        self.arbiter.idle().await;
        let trouble = match (self.ledger.close_by(self.limits.close, deadline).await, aborted) {
            (true, 0) => return Ok(()),
            (true, _) => format!("requests aborted after drain_timeout: {aborted}"),
            (false, _) => "the ledger did not close in time".to_owned(),
        };
        Err(Error(format!("{trouble}; outcomes that were not stored are unknown")))
    }
}

impl<S> Layer<S> for IdempotencyLayer {
    type Service = Idempotency<S>;

    fn layer(&self, inner: S) -> Self::Service {
        Idempotency {
            inner: self.layer.layer(inner),
            disputes: Arc::clone(&self.disputes),
            has_error_pages: self.has_error_pages,
        }
    }
}

// === impl Idempotency ===

impl<S, ReqBody, ResBody> Service<Request<ReqBody>> for Idempotency<S>
where
    S: Service<Request<RequestBody>, Response = Response<ResBody>> + Clone + Send + 'static,
    S::Error: Into<BoxError> + Send,
    S::Future: Send,
    ReqBody: Body<Data = Bytes> + Send + 'static,
    ReqBody::Error: Into<BoxError>,
    ResBody: Body<Data = Bytes> + Send + Unpin + 'static,
    ResBody::Error: Into<BoxError>,
{
    type Response = Response<ResponseBody<ResBody>>;
    type Error = S::Error;
    type Future = ResponseFuture<S::Future, ResBody>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.inner.poll_ready(cx)
    }

    fn call(&mut self, mut request: Request<ReqBody>) -> Self::Future {
        let wants_page = self.has_error_pages && page::is_preferred(request.headers());
        if let Some(protected) = self.disputes.routes().first() {
            protected.delay(&mut request);
        }
        let refusal = self.inner.disputed(&request, &self.disputes);
        let future = refusal.unwrap_or_else(|| self.inner.call(request.map(RequestBody::new)));
        if wants_page { future.with_error_page() } else { future }
    }
}
