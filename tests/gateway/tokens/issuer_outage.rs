//! Neither a hot restart nor a reload loses the keys of an issuer that is down.

use oncegate_testing::{Config, Gateway, Home, Request, Step, Upstream, answer};
use rustix::process::Signal;
use serde_json::json;

use crate::callers::Issuer;

const WAITING: &str = "waiting for the keys of an issuer";

struct Shop {
    api: Upstream,
    issuer: Issuer,
    gateway: Gateway,
    home: Home,
}

impl Shop {
    /// Its gateway has the keys, and has taken one payment.
    async fn in_outage() -> Self {
        let (api, issuer) = (Upstream::start(), Issuer::start());
        let (gateway, home) = Gateway::start(&issuer.config(&api).durable()).await;
        let shop = Self { api, issuer, gateway, home };
        shop.pays("before").await;
        shop.issuer.server.now(|_| answer("502 Bad Gateway", "", ""));
        shop
    }

    /// Each caller has a token that the gateway has not seen yet.
    fn payment(&self, caller: &str) -> Request {
        self.issuer.pay("first", json!({ "sub": caller }))
    }

    async fn pays(&self, caller: &str) {
        let before = self.api.count();
        assert_eq!(self.gateway.ask(&self.payment(caller)).await.status, 201);
        assert!(self.gateway.ask(&self.payment(caller)).await.is_replay());
        assert_eq!(self.api.count(), before + 1);
    }
}

#[tokio::test]
async fn a_hot_restart_fails_no_payment_and_takes_over_when_the_issuer_is_back() {
    let shop = Shop::in_outage().await;
    shop.issuer.publish_after(&[Step::Wait]);

    let meanwhile = async {
        shop.gateway.logged(WAITING).await;
        shop.pays("meanwhile").await;
        assert_eq!(shop.gateway.ask_admin("/readyz").await.status, 200);
        assert!(!shop.gateway.log_text().contains("has taken over"));
        shop.issuer.server.go();
    };
    let (_replacement, ()) = tokio::join!(shop.gateway.replace(), meanwhile);

    assert_eq!(shop.gateway.process_ended().await, 0);
    shop.pays("afterwards").await;
    assert!(shop.gateway.ask(&shop.payment("before")).await.is_replay());
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn a_hot_restart_that_gets_no_keys_says_why_and_the_old_process_stays() {
    let shop = Shop::in_outage().await;

    shop.gateway.signal(Signal::USR2);
    shop.gateway.logged(WAITING).await;
    shop.pays("meanwhile").await;
    let ended = "the new process ended before it could take over, this one keeps running";
    shop.gateway.logged(ended).await;

    let why = "the verifier `shops` has got no keys within 30s, so its payments would get 503: \
               the service responded with 502";
    shop.gateway.says(why).await;
    shop.pays("afterwards").await;
}

#[tokio::test]
async fn a_stop_during_the_wait_ends_both_processes() {
    let shop = Shop::in_outage().await;
    shop.gateway.signal(Signal::USR2);
    shop.gateway.logged(WAITING).await;

    shop.gateway.signal(Signal::TERM);

    shop.gateway.logged("gateway stopped before it was ready").await;
    assert_eq!(shop.gateway.exit_code().await, 0);
}

#[tokio::test]
async fn a_verifier_that_has_no_keys_anyway_or_only_watches_holds_no_restart_back() {
    let watched = |config: Config| config.rules("mode: watch");
    for (change, status) in [(std::convert::identity as fn(_) -> _, 503), (watched, 201)] {
        let (api, issuer) = (Upstream::start(), Issuer::start());
        issuer.server.now(|_| vec![Step::Close]);
        let (gateway, _home) = Gateway::start(&change(issuer.config(&api).durable())).await;
        let payment = issuer.pay("first", json!({ "sub": "shop" }));
        assert_eq!(gateway.ask(&payment).await.status, status);

        let _replacement = gateway.replace().await;

        assert!(!gateway.log_text().contains(WAITING));
    }
}

#[tokio::test]
async fn a_reload_keeps_the_keys_and_applies_the_other_settings_of_the_verifier() {
    let shop = Shop::in_outage().await;
    for (old, new) in [
        ("verifier: shops", "verifier: shops, store_key: always"),
        ("timeout: 1m, jwt", "timeout: 50s, jwt"),
        ("audience: api", "audience: [api, app]"),
    ] {
        shop.home.change(old, new);
        assert_eq!(shop.gateway.reload().await["message"], "configuration reloaded");
        shop.pays(new).await;
    }

    shop.home.change("[api, app]", "app");
    shop.gateway.reload().await;

    assert_eq!(shop.gateway.ask(&shop.payment("before")).await.status, 401);
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn a_reload_to_another_source_of_keys_is_refused_until_that_source_responds() {
    let shop = Shop::in_outage().await;
    let url = format!("http://{}/", shop.issuer.server.address);
    shop.home.change(&url, &format!("{url}moved"));

    let refused = shop.gateway.reload().await;

    let reason = refused["reason"].as_str().unwrap();
    assert!(reason.contains("`shops` has got no keys") && reason.contains("502"), "{reason}");
    shop.pays("after the refusal").await;
    shop.issuer.publish_after(&[]);
    assert_eq!(shop.gateway.reload().await["message"], "configuration reloaded");
    shop.pays("after the move").await;
}
