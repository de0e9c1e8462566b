//! The error of a call keeps its meaning, also if another layer has wrapped it.

use super::*;
use crate::call::UpstreamError;

#[derive(Debug, thiserror::Error)]
#[error("a layer has failed")]
struct Wrapped(#[source] UpstreamError);

#[tokio::test(start_paused = true)]
async fn a_wrapped_error_names_its_cause_and_frees_the_key_only_if_nothing_was_sent() {
    let unreachable: fn() -> UpstreamError = || UpstreamError::NotSent("refused".into());
    for (error, code, retry_status) in [
        (unreachable, "upstream-unreachable", 201),
        (|| UpstreamError::Lapsed, "session-lost", 201),
        (|| UpstreamError::TimedOut, "upstream-timeout", 409),
    ] {
        let world = World::new();

        let first = world.send_to(keyed("k", ""), move |_| Err(Wrapped(error()).into())).await;
        let retry = world.send(keyed("k", "")).await;

        assert_eq!(problem(first).await.1["code"], code);
        assert_eq!(retry.status().as_u16(), retry_status, "{code}");
    }
}
