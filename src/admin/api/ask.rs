//! Asks the upstream about an unknown key now, instead of when its turn comes.

use axum::extract::{Request, State};
use oncegate_core::{domain::KeyId, telemetry::Act};
use oncegate_ledger::{DecideError, KeyState};
use oncegate_tower::arbiter::Inquired;

use super::{
    super::{
        problem::{Code, Problem},
        types::Ask,
    },
    Answered, Api, body,
    keys::{PathKey, shown},
    visitor::{Visitor, carry_out},
};

const DEFAULT_REASON: &str = "to find out how the attempt ended";

/// Answers with the key, which shows the finding.
pub(super) async fn ask(
    State(api): State<Api>,
    PathKey(key): PathKey,
    visitor: Visitor,
    request: Request,
) -> Answered {
    let Ask { reason, actor } = body::read(request.into_body()).await?;
    let reason = reason.unwrap_or_else(|| DEFAULT_REASON.to_owned());
    carry_out(visitor.audit(Act::Ask, key, reason, actor)?, ask_upstream(api, key)).await
}

async fn ask_upstream(api: Api, key: KeyId) -> Answered {
    match api.operator.show(key).await?.map(|entry| entry.state) {
        Some(KeyState::Unknown) => {}
        Some(KeyState::InProgress) => return Err(DecideError::InProgress.into()),
        Some(KeyState::Completed) => return Err(DecideError::Completed.into()),
        None => return Err(DecideError::Absent.into()),
    }
    if api.directory.ask_upstream(key).await == Inquired::Never {
        let detail = "the gateway can't ask about this key: its route has no `probe`, the question \
                      needs the credentials of the caller, or the request lacks the reference to search by";
        return Err(Problem::new(Code::CannotAsk, detail));
    }
    shown(&api, key).await
}
