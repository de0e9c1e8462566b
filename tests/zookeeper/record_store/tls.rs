//! PostgreSQL over TLS, with a private authority.

use oncegate_testing::{Upstream, certificates::Authority, post};

use crate::{
    doctor::examine,
    support::{Database, Deployment},
    tls::tls,
};

#[tokio::test]
async fn postgresql_is_trusted_only_with_a_certificate_of_the_authority() {
    let (ca, database, upstream) = (Authority::new(), Database::new().await, Upstream::start());
    let server = ca.sign("postgres", "IP:127.0.0.1");
    let _certificate = database.tls(&server.certificate, &server.private_key).await;
    let deployment = Deployment::to(upstream.address).await.short_session();
    let trusting = |ca: &Authority| database.records(&[1, 2], &tls(&ca.certificate(), None));

    let subject = format!("record store {}", database.address(1));
    let another = Authority::named("another");
    let report = examine(&deployment.plan().ledger(trusting(&another)).text()).await;
    let advice = ["no trusted authority signed", "ledger.records.postgres.tls.ca"];
    report.says(&subject, "warn", &advice);
    assert_eq!(report.code, Some(1));

    let right = deployment.plan().ledger(trusting(&ca));
    examine(&right.text()).await.says(&subject, "ok", &["(primary)"]);
    assert_eq!(right.start().await.ask(&post("k")).await.status, 201);
    assert_eq!(upstream.count(), 1);
}
