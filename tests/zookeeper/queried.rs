//! Gateways export every series that the alerts, the dashboard and the runbook use.

use std::{collections::BTreeSet, fs, path::Path};

use oncegate_testing::{
    Client, Config, Gateway, Home, Upstream, certificates::Authority, eventually, poll_interval,
    post, soon,
};

use crate::{
    support::{Database, Deployment, KazooClient},
    tls::tls,
};

/// Each file, and the fewest series that it must name, so that a search that finds nothing fails.
const ASKING: [(&str, usize); 4] = [
    ("charts/oncegate/rules/oncegate.yaml", 6),
    ("charts/oncegate/dashboards/oncegate.json", 6),
    ("docs/runbook.md", 6),
    ("docs/reference/errors.md", 1),
];

/// A request without a token never reaches the URL.
const VERIFIERS: &str = "verifiers: { shops: { introspection: { url: 'http://127.0.0.1:9/', \
    audience: payments, client_id: gate, client_secret: correct-horse } } }";

/// The series that a file names, without the servers' own counters.
fn queried(path: &str) -> BTreeSet<String> {
    let text = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(path)).unwrap();
    let lines = text.lines().filter(|line| !line.contains("mntr"));
    let words = lines.flat_map(|line| line.split(|c: char| !c.is_ascii_lowercase() && c != '_'));
    let is_series = |word: &&str| {
        ["oncegate_", "zk_", "process_"]
            .iter()
            .any(|start| word.strip_prefix(start).is_some_and(|rest| !rest.is_empty()))
    };
    words.filter(is_series).map(str::to_owned).collect()
}

/// All exported series. A histogram also counts under its plain name.
async fn told_by(gateway: &Gateway) -> BTreeSet<String> {
    let text = String::from_utf8(gateway.ask_admin("/metrics").await.body).unwrap();
    let samples = text.lines().filter(|line| !line.starts_with('#'));
    let series = samples.filter_map(|line| line.split(['{', ' ']).next());
    series.flat_map(|name| [name, name.trim_end_matches("_bucket")]).map(str::to_owned).collect()
}

/// The series that only the ledgers in PostgreSQL, Redis and etcd have.
async fn told_on_postgres(upstream: &Upstream) -> BTreeSet<String> {
    let (database, home) = (Database::new().await, Home::new());
    let ledger = format!("postgres, postgres: {{ {} }}", database.for_ledger().await);
    let text = Config::to(upstream.address).text("");
    let text = text.replace("embedded, embedded: { durability: memory }", &ledger);
    let gateway = home.start_under(&text, &[("FLAGS", "--init".to_owned())]).await;
    // The clocks are compared once all sessions have written twice.
    let has_all = async || told_by(&gateway).await.contains("oncegate_store_clock_spread_seconds");
    eventually("a comparison of the clocks", has_all).await;
    told_by(&gateway).await.into_iter().filter(|name| name.starts_with("oncegate_store_")).collect()
}

/// The series that only a route with `receipts` or `release_after` has.
async fn told_with_outcomes(upstream: &Upstream) -> BTreeSet<String> {
    let rules = "receipts: true, probe: { request: 'GET /find?key={key}', host: api, \
        caller: /account, created: /created, answers: [{ when: { /status: paid }, status: 201 }], \
        release_after: 1h }";
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address).rules(rules)).await;
    let has_all = async || told_by(&gateway).await.contains("oncegate_keys_awaiting_retry");
    eventually("a count of the unknown keys", has_all).await;
    let words = ["probes", "resends", "suspended", "awaiting_retry"];
    let is_own = |name: &String| words.iter().any(|word| name.contains(word));
    told_by(&gateway).await.into_iter().filter(is_own).collect()
}

#[tokio::test]
async fn gateways_export_every_series_that_is_queried() {
    let upstream = Upstream::holding();
    let deployment = Deployment::to(upstream.address).await.short_session();
    let (holder, waiter) = (deployment.gateway().await, deployment.gateway().await);
    let (mut first, mut second) =
        (Client::connect(holder.address).await, Client::connect(waiter.address).await);
    first.send(&post("k")).await;
    upstream.received(1).await;
    second.send(&post("k")).await;
    let mut peer = KazooClient::of(&deployment.ensemble);
    eventually("the waiter's node", async || deployment.locks(&mut peer).await.len() >= 2).await;
    upstream.go();
    assert_eq!(first.answer().await.status, 201);
    assert!(second.answer().await.is_replay());
    // One of the two gateways is elected to sweep, and reports totals after its first pass.
    let swept = async {
        loop {
            let told = &told_by(&holder).await | &told_by(&waiter).await;
            if told.contains("oncegate_keys_stored") {
                return told;
            }
            poll_interval().await;
        }
    };
    let mut told = soon("a pass of the sweeper", swept).await;
    // The expiry of TLS files is exported even if no server uses TLS.
    let of_files = "oncegate_certificate_expiry_timestamp_seconds";
    assert!(!told.contains(of_files), "{told:?}");
    // Those of the record store are exported by the gateway that moves the answers.
    drop((holder, waiter));
    let records = Database::new().await.records(&[1, 2], "");
    let moving = deployment.plan().ledger(records).start().await;
    let moved = async {
        loop {
            let told = told_by(&moving).await;
            if told.contains("oncegate_records_waiting") {
                return told;
            }
            poll_interval().await;
        }
    };
    let of_records = soon("a look for answers to move", moved).await.into_iter();
    told.extend(of_records.filter(|name| name.starts_with("oncegate_records_")));
    let ca = Authority::new();
    let line = tls(&ca.certificate(), None);
    let secured = deployment.timeout("1s").zookeeper(&line).plan().start_without_session().await;
    told.extend(told_by(&secured).await.into_iter().filter(|name| name == of_files));
    // Only a route with a verifier counts verifications.
    let verified = Deployment::to(upstream.address).await.rules("verifier: shops");
    let verified = verified.top(VERIFIERS).gateway().await;
    assert_eq!(verified.ask(&post("k")).await.status, 401);
    told.extend(told_by(&verified).await.take("oncegate_verifications_total"));
    told.extend(told_on_postgres(&upstream).await);
    told.extend(told_with_outcomes(&upstream).await);

    for (path, min_series) in ASKING {
        let queried = queried(path);
        assert!(queried.len() >= min_series, "{path}: {queried:?}");
        let missing: Vec<_> = queried.difference(&told).collect();
        assert!(missing.is_empty(), "{path}: {missing:?}");
    }
}
