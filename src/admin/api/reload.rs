//! Reloads the configuration file, like SIGHUP, and returns the verdict.

use axum::extract::{RawQuery, State};

use super::{
    super::{
        Reloaded, Unready,
        problem::{Code, Problem},
        types::ReloadResult,
    },
    Answered, Api, answer,
    visitor::Visitor,
};

pub(super) async fn reload(
    State(api): State<Api>,
    visitor: Visitor,
    RawQuery(query): RawQuery,
) -> Answered {
    let unready = match query.as_deref() {
        None | Some("" | "accept=false") => Unready::Refuse,
        Some("accept=true") => Unready::Accept,
        Some(_) => return Err(Problem::bad_request("the query may have accept, as true or false")),
    };
    let peer = visitor.peer.map(tracing::field::display);
    let accept = (unready == Unready::Accept).then_some(true);
    tracing::warn!(
        operator = visitor.operator.as_deref(),
        peer,
        accept,
        "an operator asks for a reload"
    );
    let Reloaded { warnings, is_unchanged } =
        api.directory.reload(unready).await.map_err(|reasons| {
            let refused = "reload refused, the old configuration stays in effect";
            Problem::new(Code::ReloadRefused, format!("{refused}:\n{}", reasons.join("\n")))
        })?;
    let gateway = api.directory.gateway().to_string();
    Ok(answer(&ReloadResult { gateway, warnings, unchanged: is_unchanged }))
}
