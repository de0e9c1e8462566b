//! Erases the response of a completed key.

use axum::extract::{Request, State};
use oncegate_core::telemetry::Act;

use super::{
    super::types::Erase,
    Answered, Api, answer, body,
    keys::PathKey,
    view,
    visitor::{Visitor, carry_out},
};

pub(super) async fn erase(
    State(api): State<Api>,
    PathKey(key): PathKey,
    visitor: Visitor,
    request: Request,
) -> Answered {
    let Erase { reason, actor } = body::read(request.into_body()).await?;
    let erased = async move {
        let entry = match api.operator.show(key).await {
            // It has no response, and an erasure would make it look like a key that blocks its retries.
            Ok(Some(entry)) if entry.watched_response().is_some() => entry,
            Ok(_) | Err(_) => api.operator.erase(key).await?,
        };
        Ok(answer(&view::explained(&entry, &*api.directory)))
    };
    carry_out(visitor.audit(Act::Erase, key, reason, actor)?, erased).await
}
