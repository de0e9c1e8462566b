//! Servers whose certificates don't have the host as a subject alternative name.

use oncegate_testing::{Home, certificates::Authority, run, store_certificates::Recipe};
use tokio::join;

use crate::support::{Kind, Plan, Store, pay, upstream};

on_each_store!(server_name_replaces_the_host_in_the_check_of_a_certificate);

async fn server_name_replaces_the_host_in_the_check_of_a_certificate(kind: Kind) {
    let (store, upstream, authority) = (Store::single(kind).await, upstream(), Authority::new());
    let servers = store.secure(&authority.sign("store", "DNS:store.internal")).await;
    let plan = Plan::new(&store, upstream.address).at(&servers);
    let ca = authority.certificate();
    let with = |fields| plan.section(&format!("tls: {{ ca: '{}', {fields} }}", ca.display()));

    with("").doctor_finds(&["for store.internal, not for 127.0.0.1", "tls.server_name"]).await;
    with("server_name: other").short_timeout().is_refused("--init", &["not for other"]).await;
    assert_eq!(upstream.count(), 0);

    pay(&*with("server_name: store.internal").start_with("--init").await, "k").await;
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn postgres_works_with_the_certificates_of_its_manual_and_of_cloud_sql() {
    let (store, upstream) = (Store::single(Kind::Postgres).await, upstream());
    let plan = Plan::initialized(&store, upstream.address).await;
    for (number, recipe) in Recipe::ALL.into_iter().enumerate() {
        let (issued, another) = (recipe.issue(), recipe.issue());
        store.secure(&issued.server()).await;
        // Unlike a reload, this has taken effect when it returns.
        store.run("restart 1").await;
        let with = |ca: std::path::PathBuf, fields: &str| {
            plan.section(&format!("tls: {{ ca: '{}', {fields} }}", ca.display()))
        };
        let name = format!("server_name: '{}'", recipe.name());

        with(issued.ca(), "").doctor_finds(&["tls.server_name", "`verify: ca`"]).await;
        with(issued.ca(), "server_name: other").doctor_finds(&["not for other"]).await;
        for fields in [&name, "verify: ca"] {
            with(another.ca(), fields).doctor_finds(&["ledger.postgres.tls.ca"]).await;
        }

        let (named, pinned) = (with(issued.ca(), &name), with(issued.ca(), "verify: ca"));
        let (one, two) = join!(named.start(), pinned.start());
        let key = format!("k-{number}");
        assert_eq!(pay(&one, &key).await, pay(&two, &key).await);
        assert_eq!(upstream.count(), number + 1);
        join!(one.stop(), two.stop());
    }
}

#[tokio::test]
async fn a_record_store_takes_verify_ca_from_its_url() {
    let (ensemble, store) = join!(Store::single(Kind::ZooKeeper), Store::single(Kind::Postgres));
    let (issued, another) = (Recipe::CloudSql.issue(), Recipe::CloudSql.issue());
    let server = store.secure(&issued.server()).await[0];
    store.client(&[str::from_utf8(&run(&["records", "schema"]).await.stdout).unwrap()]).await;
    let (database, upstream) = (store.client(&["SELECT current_database()"]).await, upstream());
    let with = |mode: &str, ca: std::path::PathBuf| {
        let query = format!("sslmode={mode}&sslrootcert={}", ca.display());
        let url = format!("postgres://oncegate@{server}/{database}?{query}");
        let records = format!("records: {{ postgres: {{ url: '{url}' }} }}");
        Plan::new(&ensemble, upstream.address).with(|config| config.ledger(&records))
    };

    let remedy = ["only a common name", "ledger.records.postgres.tls.server_name"];
    with("verify-full", issued.ca()).doctor_finds(&remedy).await;
    with("verify-ca", another.ca()).doctor_finds(&["no trusted authority signed"]).await;

    let right = with("verify-ca", issued.ca());
    pay(&*right.start_with("--init").await, "k").await;
    assert!(right.command(&["doctor"]).await.1.contains("(primary)"));
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn receipts_verify_takes_a_private_ca_from_its_url() {
    let (store, home) = (Store::single(Kind::Postgres).await, Home::new());
    let (authority, another) = (Authority::new(), Authority::new());
    let server = store.secure(&authority.sign("store", "IP:127.0.0.1")).await[0];
    home.save("pay.http", "POST /pay\n");
    let file = home.path().join("pay.http");
    for (ca, payments) in [(another.certificate(), 0), (authority.certificate(), 1)] {
        let upstream = upstream();
        let api = format!("http://{}", upstream.address);
        let query = format!("sslmode=verify-full&sslrootcert={}", ca.display());
        let database = format!("--database=postgres://postgres@{server}/postgres?{query}");
        let done =
            run(&["receipts", "verify", &api, "--request", file.to_str().unwrap(), &database])
                .await;
        // The command reads the database before its first request.
        assert_eq!(upstream.count(), payments, "{done:?}");
    }
}
