//! Three gateways and a real OAuth server.

use std::collections::BTreeSet;

use oncegate_testing::{Home, Issuer, Upstream, answer};
use tokio::task::JoinSet;

use crate::support::Deployment;

const PAYMENTS: usize = 1_000;
const AT_ONCE: usize = 16;

#[tokio::test]
async fn payments_that_are_retried_with_new_tokens_run_once_while_the_issuer_rotates_its_keys() {
    let mut issuer = Issuer::start().await;
    // A response shows whose request ran.
    let upstream =
        Upstream::scripted(|it| answer("201 Created", "", it.header("authorization").unwrap()));
    let deployment = Deployment::to(upstream.address).await.rules("verifier: shops");
    let text = format!(
        "{}verifiers:\n  shops:\n    jwt: {{ issuer: '{url}', audience: payments, jwks: '{url}/jwks' }}",
        deployment.plan().text().replace("X-Api-Key", "'claim:sub'"),
        url = issuer.url,
    );
    let (homes, mut gateways) = ([(); 3].map(|()| Home::new()), Vec::new());
    for home in &homes {
        gateways.push(home.start_with(&text).await);
    }

    let mut seen = BTreeSet::new();
    for (client, count, runs) in [("shop", PAYMENTS, PAYMENTS), ("other", 100, PAYMENTS + 100)] {
        let (mut token, mut payments) = (issuer.token(client, "jwt").await, JoinSet::new());
        for number in 0..count {
            // The gateways know the second key from their start, but not the third.
            if [300, 700].contains(&number) {
                issuer.rotate().await;
            }
            let renewed = issuer.token(client, "jwt").await;
            assert!(seen.insert(renewed.0.clone()));
            let old = std::mem::replace(&mut token, renewed.clone());
            let [one, another] = [number, number + 1].map(|it| gateways[it % 3].address);
            payments.spawn(async move {
                let key = format!("order-{number}");
                let (first, retry) = (old.pay(one, &key).await, renewed.pay(another, &key).await);
                assert!(first.status == 201 && first.body.ends_with(old.0.as_bytes()), "{first:?}");
                assert!(retry.is_replay() && retry.body == first.body, "{retry:?}");
            });
            if payments.len() == AT_ONCE {
                payments.join_next().await.unwrap().unwrap();
            }
        }
        payments.join_all().await;
        assert_eq!(upstream.count(), runs);
    }
}
