//! A server that refuses requests because it is busy hides no unknown key.

use oncegate_testing::{Step, Upstream, ask, eventually, poll_interval, post, soon};
use tokio::task::JoinSet;

use crate::support::{Deployment, Ensemble};

/// The server works on one request at a time, and refuses each that has waited for over a millisecond.
const THROTTLING: &str = "throttled_op_wait_time=1\nrequest_throttle_max_requests=1";

const PAYMENTS: u8 = 100;

#[tokio::test]
async fn each_lost_response_is_listed_and_counted_although_the_server_throttles() {
    let upstream = Upstream::start();
    let deployment = Deployment::on(Ensemble::single(THROTTLING).await, upstream.address);
    let deployment = deployment.rules("circuit_breaker: false");
    let gateway = deployment.gateway().await;
    // The first search and the first sweep would also find the keys. The next sweep is minutes away.
    eventually("a payment", async || gateway.ask(&post("paid")).await.status == 201).await;
    gateway.metric_is("oncegate_keys_stored", &[("state", "completed")], 1.0).await;
    let throttled_before = deployment.ensemble.sum("zk_throttled_ops").await;
    upstream.now(|_| vec![Step::Close]);

    let mut payments = JoinSet::new();
    for number in 0..PAYMENTS {
        let (address, request) = (gateway.address, post(&format!("lost-{number}")));
        payments.spawn(async move {
            while ask(address, &request).await.json()["outcome"] != "unknown" {
                poll_interval().await;
            }
        });
    }
    soon("all payments", payments.join_all()).await;

    assert!(deployment.ensemble.sum("zk_throttled_ops").await > throttled_before);
    gateway.metric_is("oncegate_keys_unknown", &[], PAYMENTS.into()).await;
    let (code, list) = gateway.keys("list --state unknown --limit 1000 --json").await;
    assert_eq!(code, 0, "{list}");
    assert_eq!(list.matches("\"fencing_token\"").count(), usize::from(PAYMENTS), "{list}");
    assert_eq!(upstream.count(), usize::from(PAYMENTS) + 1);
}
