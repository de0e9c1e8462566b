//! Helpers for tests with an ensemble: servers, their network, and another client.

mod deployment;
mod ensemble;
mod jute;
mod kazoo;
mod link;
mod postgres;
mod slow_link;
mod wall_clock;
mod wires;

pub(crate) use oncegate_testing::Full;

pub(crate) use self::{
    deployment::Deployment,
    ensemble::{Ensemble, Which, word},
    jute::Kind,
    kazoo::{KazooClient, Node},
    link::{Fate, Link},
    postgres::Database,
    slow_link::SlowLink,
    wall_clock::{ServerClocks, WallClock},
    wires::Wires,
};

/// Prints a figure, for runs with `--nocapture`.
pub(crate) fn show(figure: &str) {
    println!("{figure}");
}

/// Waits until this gateway logs the end of a lease. Its session may survive that.
pub(crate) async fn lapse(gateway: &oncegate_testing::Gateway) -> tokio::time::Instant {
    gateway.logged("lease lapsed, so the session sends nothing new").await;
    tokio::time::Instant::now()
}

/// Waits until this gateway has lost this number of sessions.
pub(crate) async fn lost_sessions(gateway: &oncegate_testing::Gateway, number: usize) {
    let is_loss = |event: &serde_json::Value| event["message"] == "session lost";
    let lost = async || gateway.events().into_iter().filter(is_loss).count() >= number;
    oncegate_testing::eventually("the end of a session", lost).await;
}

/// Resets a client's connection. Closing it could look like the end of the request only.
pub(crate) fn hang_up(client: oncegate_testing::Client) {
    socket2::SockRef::from(&client.stream).set_linger(Some(std::time::Duration::ZERO)).unwrap();
    drop(client);
}
