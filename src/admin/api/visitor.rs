//! Tells a handler who sent its request, and audits what the handler does.

use std::{net::SocketAddr, sync::Arc};

use axum::extract::FromRequestParts;
use http::request::Parts;
use oncegate_core::{
    domain::KeyId,
    telemetry::{Act, Audit},
};

use super::{
    super::{
        access::Role,
        problem::{Code, Problem},
    },
    Answered,
};

/// The sender of a request that the guard has let in.
#[derive(Clone, Debug)]
pub(super) struct Visitor {
    /// `None` if the API needs no credentials.
    pub(super) operator: Option<Arc<str>>,
    pub(super) role: Role,
    pub(super) peer: Option<SocketAddr>,
    /// Whether a response of this operator is stored with the name. It is if the file has
    /// `admin.operators`.
    pub(super) signs: bool,
}

// === impl Visitor ===

impl Visitor {
    /// Begins the audit event of a decision. Refuses texts that do not fit on a line of the log.
    pub(super) fn audit(
        &self,
        action: Act,
        key: KeyId,
        reason: String,
        actor: Option<String>,
    ) -> Result<Audit, Problem> {
        oncegate_tower::message::decided::check_reason(&reason, actor.as_deref())
            .map_err(Problem::bad_request)?;
        let (operator, peer) = (self.operator.clone(), self.peer);
        Ok(Audit { action, key, attempt: None, operator, actor, peer, reason, status: None })
    }
}

impl<S: Sync> FromRequestParts<S> for Visitor {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        let visitor = parts.extensions.get().cloned();
        visitor.ok_or_else(|| Problem::new(Code::Internal, "this path has no guard"))
    }
}

/// Runs `work` and logs its result, both in a task of their own: a client that disconnects must
/// not leave a decision without its audit event.
pub(super) async fn carry_out(
    audit: Audit,
    work: impl Future<Output = Answered> + Send + 'static,
) -> Answered {
    let task = tokio::spawn(async move {
        let answered = work.await;
        audit.log(answered.as_ref().err().map_or("done", |problem| problem.code.as_str()));
        answered
    });
    task.await.unwrap_or_else(|_panicked| {
        let detail = "the decision may or may not be stored: look at the key";
        Err(Problem::new(Code::Internal, detail))
    })
}
