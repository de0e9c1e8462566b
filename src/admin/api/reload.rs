//! Reloads the configuration file, like SIGHUP, and returns the verdict.

use axum::extract::State;

use super::{
    super::{
        Reloaded,
        problem::{Code, Problem},
        types::ReloadResult,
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
    let gateway = api.directory.gateway().to_string();
    Ok(answer(&ReloadResult { gateway, warnings, unchanged: is_unchanged }))
}
