//! A service with the layer, and the global provider of rustls.
//!
//! `.ci/run providers` runs this with both providers compiled in, as they are beside sqlx.

use std::env;

use oncegate::IdempotencyLayer;
use oncegate_testing::{ask, certificates::Authority, post, service::Service};
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use serde_json::{Value, json};
use tokio::process::Command;

use crate::support::Database;

const TEST: &str = "providers::the_layer_speaks_tls_whether_or_not_a_provider_is_installed";

/// A process has one provider for good, so the test starts itself again with this variable.
const SERVICE: &str = "ONCEGATE_TEST_SERVICE";

#[tokio::test]
async fn the_layer_speaks_tls_whether_or_not_a_provider_is_installed() {
    if let Ok(plan) = env::var(SERVICE) {
        return serve(&serde_json::from_str(&plan).unwrap()).await;
    }
    let (ca, database) = (Authority::new(), Database::new().await);
    let (own, shown) = (ca.sign("service", "DNS:service"), ca.sign("postgres", "IP:127.0.0.1"));
    let ensemble = crate::tls::server(&ca).await;
    let _certificate = database.tls(&shown.certificate, &shown.private_key).await;
    database.for_ledger().await;
    for key in ["none", "installed"] {
        let plan = json!({
            "key": key,
            "postgres": format!("postgres://oncegate@{}/{}", database.address(1), database.name),
            "plain": ensemble.plain(),
            "secure": ensemble.servers()[0],
            "ca": ca.certificate(),
            "certificate": own.certificate,
            "private_key": own.private_key,
        });
        let mut service = Command::new(env::current_exe().unwrap());
        service.args(["--exact", TEST]).env(SERVICE, plan.to_string()).kill_on_drop(true);
        let said = String::from_utf8(service.output().await.unwrap().stdout).unwrap();
        assert!(said.contains("ok. 1 passed"), "{key}: {said}");
    }
}

async fn serve(plan: &Value) {
    let text = |name: &str| plan[name].as_str().unwrap();
    let is_installed = text("key") == "installed";
    if is_installed {
        let mut own = aws_lc_rs::default_provider();
        own.kx_groups = vec![aws_lc_rs::kx_group::SECP256R1];
        own.install_default().unwrap();
    }
    let pays_once = async |layer: IdempotencyLayer| {
        let (service, request) = (Service::default(), post(text("key")));
        let address = service.with_axum(&layer).await;
        assert_eq!(ask(address, &request).await.status, 200);
        assert!(ask(address, &request).await.is_replay());
        assert_eq!(service.count(), 1);
        layer.shutdown().await.unwrap();
    };
    let layer =
        || IdempotencyLayer::builder("payments").scope(["x-api-key"]).set("ledger.timeout", "1m");
    let zookeeper = |server: &str| {
        let builder = layer().zookeeper([text(server)], &format!("/{server}"));
        builder.set("ledger.zookeeper.tick_time", "500ms").set("ledger.zookeeper.create", true)
    };

    pays_once(zookeeper("plain").build().await.unwrap()).await;
    let postgres = layer().postgres(text("postgres")).set("ledger.postgres.tls.ca", text("ca"));
    postgres.init().await.unwrap();
    pays_once(postgres.build().await.unwrap()).await;
    assert_eq!(
        CryptoProvider::get_default().is_some(),
        is_installed,
        "the choice is the service's"
    );

    let mut secure = zookeeper("secure");
    for file in ["ca", "certificate", "private_key"] {
        secure = secure.set(&format!("ledger.zookeeper.tls.{file}"), text(file));
    }
    pays_once(secure.build().await.unwrap()).await;
    assert_eq!(oncegate_core::tls::provider().kx_groups.len() == 1, is_installed);
}
