//! Reloads the configuration file, like SIGHUP, and returns the verdict.

use axum::extract::State;
use serde_json::json;

use super::{
    super::{
        Reloaded,
        problem::{Code, Problem},
    },
    Answered, Api, answer,
    visitor::Visitor,
};

pub(super) async fn reload(State(api): State<Api>, visitor: Visitor) -> Answered {
    let peer = visitor.peer.map(tracing::field::display);
    tracing::warn!(operator = visitor.operator.as_deref(), peer, "an operator asks for a reload");
    let Reloaded { warnings, is_unchanged } = api.directory.reload().await.map_err(|reasons| {
        let refused = "reload refused, the old configuration stays in effect";
        Problem::new(Code::ReloadRefused, format!("{refused}:\n{}", reasons.join("\n")))
    })?;
    let gateway = api.directory.gateway();
    let result = json!({ "gateway": &*gateway, "warnings": warnings, "unchanged": is_unchanged });
    Ok(answer(result.to_string()))
}
