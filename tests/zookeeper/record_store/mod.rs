//! Answers leave the ensemble for PostgreSQL while payments go on.

mod erase;
mod failover;
mod killed;
mod paused;
mod restore;
mod tls;
mod upgrade;
mod writes;

use std::{ops::Range, time::Duration};

use oncegate_testing::{Gateway, Home, Upstream, answer, eventually, keyless::click, post, run};
use tokio::time::timeout;

use self::restore::Lost;
use crate::support::{Database, Deployment, Ensemble, KazooClient, Which};

/// A few times as long as an answer usually needs to leave ZooKeeper.
const LONG: Duration = Duration::from_mins(4);

/// The `ledger.timeout` of a gateway that must refuse a payment.
const REFUSED_AFTER: &str = "4s";

/// Gateways with a record store. The answers of the first one's clients are in its own cache.
///
/// An answer leaves ZooKeeper after `overlap`, which must be at least two sessions long.
fn deployment(ensemble: &Ensemble, upstream: &Upstream, records: &str) -> Deployment {
    Deployment::on(ensemble.lend(), upstream.address).short_session().ledger(records)
}

/// Waits until this gateway is elected to move answers. Gateways that start later don't replace it.
async fn elected(gateway: Gateway) -> Gateway {
    let reports = async || gateway.metric("oncegate_records_max_waiting", &[]).await > 0.0;
    eventually("the election of a gateway", reports).await;
    gateway
}

/// Sends new payments, whose keys are `name` and a number.
async fn pay(gateway: &Gateway, name: &str, numbers: Range<usize>) {
    for number in numbers {
        let answer = gateway.ask(&post(&format!("{name}-{number}"))).await;
        assert_eq!((answer.status, answer.is_replay()), (201, false), "{name}: {answer:?}");
    }
}

/// Repeats payments, and expects their stored answers.
async fn repeat(gateway: &Gateway, name: &str, numbers: Range<usize>) {
    for number in numbers {
        let answer = gateway.ask(&post(&format!("{name}-{number}"))).await;
        assert!(answer.is_replay(), "{name}: {answer:?}");
    }
}

/// Sends a payment that no gateway can know enough about.
async fn refused(gateway: &Gateway, key: &str) {
    let answer = gateway.ask(&post(key)).await;
    assert_eq!((answer.status, answer.code()), (503, "ledger-unavailable".into()), "{key}");
    assert_eq!(answer.json()["outcome"], "not_sent");
}

/// Waits until these gateways have moved `count` answers out of ZooKeeper.
async fn moved(gateways: &[&Gateway], count: u32) {
    let enough = async {
        loop {
            let mut moved = 0.0;
            for gateway in gateways {
                moved += gateway.metric("oncegate_records_moved_total", &[]).await;
            }
            if moved >= f64::from(count) {
                return;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    timeout(LONG, enough).await.expect("answers leave ZooKeeper");
}

/// Runs a command with the configuration of the gateways. Returns its output.
async fn command(deployment: &Deployment, arguments: &[&str]) -> String {
    let home = Home::new();
    std::fs::write(home.file(), deployment.plan().text()).unwrap();
    let file = home.file();
    let arguments = [arguments, &["--config", file.to_str().unwrap()][..]].concat();
    let output = run(&arguments).await;
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

/// Makes a test of each failure, with a server of its own.
macro_rules! failures {
    ($($name:ident: $failure:path $(, $argument:expr)?;)+) => {$(
        #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
        async fn $name() {
            let ensemble = Ensemble::single("").await;
            Box::pin($failure(&ensemble $(, $argument)?)).await;
        }
    )+};
}

failures! {
    a_failover_loses_and_repeats_nothing: failover::loses_and_repeats_nothing;
    killed_movers_lose_and_repeat_nothing: killed::movers_lose_and_repeat_nothing;
    paused_stores_fail_no_request_in_flight: paused::stores_fail_no_request_in_flight;
    lost_commits_stop_new_keys: restore::stops_new_keys_until_the_loss_is_accepted, Lost::LatestCommits;
    lost_partitions_stop_new_keys: restore::stops_new_keys_until_the_loss_is_accepted, Lost::Partitions;
    an_upgrade_hides_no_answer: upgrade::keeps_answers_where_all_gateways_find_them;
    a_full_store_runs_no_payment_twice: writes::refused_for_lack_of_space;
    a_store_that_denies_writes_runs_no_payment_twice: writes::refused_for_lack_of_rights;
}

#[tokio::test]
async fn answers_in_postgresql_are_replayed_also_without_zookeeper() {
    let large = vec![b'x'; 5 << 20];
    let upstream = Upstream::scripted({
        let large = large.clone();
        move |received| match received.key() {
            "large" | "larger" => answer("201 Created", "", &large),
            "leaving" => answer("201 Created", "", &large[..100 << 10]),
            _ => answer("201 Created", "", "receipt"),
        }
    });
    let database = Database::new().await;
    // The default timeout is for small answers. A debug build can need longer for 5 MiB.
    let records = database.records(&[1, 2], "").replace("overlap", "timeout: 5s, overlap");
    let deployment = Deployment::on(Ensemble::single("").await, upstream.address)
        .short_session()
        .ledger(&records)
        .rules("max_stored_body: 16MiB, keyless: { window: 1h }");
    let gateways = [&deployment.gateway().await, &deployment.plan().timeout("5s").start().await];
    // A request without a key runs again after a brief window, and is then stored for a long one.
    let (home, text) = (Home::new(), deployment.plan().text().replace("window: 1h", "window: 1s"));
    let brief = home.start_with(&text).await;
    brief.ready().await;
    assert_eq!(brief.ask(&click()).await.status, 201);
    eventually("the window's end", async || {
        let answer = gateways[0].ask(&click()).await;
        answer.status == 201 && !answer.is_replay()
    })
    .await;
    // With it, as many as may wait for the store.
    for number in 1..20 {
        let answer = gateways[0].ask(&post(&format!("payment-{number}"))).await;
        assert_eq!(answer.status, 201);
    }
    moved(&[gateways[0], gateways[1], &brief], 20).await;

    assert!(gateways[1].ask(&click()).await.is_replay());
    for number in 1..10 {
        let answer = gateways[1].ask(&post(&format!("payment-{number}"))).await;
        assert!(answer.is_replay(), "{answer:?}");
    }
    for (gateway, is_replay) in gateways.into_iter().zip([false, true]) {
        let answer = gateway.ask(&post("large")).await;
        assert_eq!((answer.status, answer.is_replay()), (201, is_replay));
        assert!(answer.body == large, "{} bytes", answer.body.len());
    }
    // While the store is being switched off, all answers stay in ZooKeeper that fit there.
    let records = records.replace("overlap", "move: false, overlap");
    let leaving = deployment.plan().ledger(records).start().await;
    assert_eq!(leaving.ask(&post("leaving")).await.status, 201);
    let record = KazooClient::of(&deployment.ensemble).get(&deployment.record("leaving")).await;
    assert!(record.unwrap().data.len() > 2 * (100 << 10), "the body is elsewhere");
    assert_eq!(leaving.ask(&post("larger")).await.status, 201);
    assert!(gateways[0].ask(&post("larger")).await.is_replay());
    let examined = command(&deployment, &["doctor"]).await;
    assert!(examined.contains("(primary)") && examined.contains("(standby)"), "{examined}");
    let refused = command(&deployment, &["records", "leave"]).await;
    assert!(refused.contains("have not expired"), "{refused}");

    deployment.ensemble.kill(Which::All).await;
    gateways[1].logged("session lost").await;
    for number in 10..20 {
        let answer = gateways[1].ask(&post(&format!("payment-{number}"))).await;
        assert!(answer.is_replay(), "{answer:?}");
    }
    let answer = gateways[1].ask(&post("new")).await;
    assert_eq!((answer.status, answer.code()), (503, "ledger-unavailable".into()));
    assert_eq!(upstream.count(), 24);
}

#[tokio::test]
async fn a_redirect_that_never_expires_is_followed_from_postgresql() {
    let upstream = Upstream::scripted(|received| match &*received.target {
        "/v1/charges" => answer("307 Temporary Redirect", "Location: charges/\r\n", ""),
        _ => answer("201 Created", "", "receipt"),
    });
    let database = Database::new().await;
    let deployment = Deployment::to(upstream.address)
        .await
        .short_session()
        .ledger(database.records(&[1, 2], ""))
        .rules("key: { from: /order, client_key: ignore }");
    let order = |number| post("k").body(format!(r#"{{"order":"{number}"}}"#));
    let gateway = deployment.gateway().await;
    // This many records leave ZooKeeper without delay.
    for number in 0..20 {
        assert_eq!(gateway.ask(&order(number)).await.status, 307);
    }
    moved(&[&gateway], 20).await;

    let gateway = deployment.gateway().await;
    for is_replay in [false, true] {
        let paid = gateway.ask(&order(0).to("/v1/charges/")).await;
        assert_eq!((paid.status, paid.is_replay()), (201, is_replay));
    }
    assert_eq!(upstream.count(), 21);
}
