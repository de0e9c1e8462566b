//! Keys move between ledgers of all kinds. None runs twice, and each response stays the same.

mod failures;
mod heap;
mod site;

use std::{cell::RefCell, collections::BTreeMap, net::SocketAddr, time::Duration};

use oncegate_testing::{
    Answer, Config, Gateway, Step, Upstream, answer, ask, eventually, get, poll_interval, post,
    run, soon,
};
use rustix::process::Signal;
use serde_json::Value;
use tokio::{sync::watch, task::JoinSet};
use uuid::Uuid;

use self::site::{Kind, LONG_TIMEOUT, Site};

/// The first response of each key. `None` for one whose outcome is unknown.
#[derive(Default)]
struct Book(RefCell<BTreeMap<String, Option<Answer>>>);

/// Each response is another. The beginning of a key chooses its size, or a failure.
fn upstream() -> Upstream {
    Upstream::scripted(|received| {
        let receipt = |bytes: usize| {
            let body = Uuid::new_v4().as_bytes().repeat(bytes / 16);
            answer("201 Created", &format!("X-Receipt: {}\r\n", Uuid::new_v4()), body)
        };
        match received.key().split('-').next().unwrap() {
            "broken" => vec![Step::Close],
            "hung" => vec![Step::UntilAborted],
            "large" => receipt(200 << 10),
            "huge" => receipt(3 << 20),
            _ => receipt(1024),
        }
    })
}

fn config(upstream: &Upstream) -> Config {
    let watched = "name: refunds, match: { path_prefix: /v1/refunds }, \
                   idempotency: { scope: [X-Api-Key], mode: watch }";
    Config::to(upstream.address)
        .ledger(LONG_TIMEOUT)
        .route(watched)
        .rules("max_stored_body: 256KiB")
}

/// Retries like a client, until the answer is final.
async fn settle(address: SocketAddr, key: &str) -> Answer {
    let settled = async {
        loop {
            let answer = ask(address, &post(key)).await;
            if answer.status != 503 && (answer.status != 409 || answer.code() != "in-progress") {
                return answer;
            }
            poll_interval().await;
        }
    };
    soon(key, settled).await
}

async fn api(gateway: &Gateway, path: &str) -> Value {
    let request = get(&format!("/api/v1/{path}")).without("Host").header("Host", "localhost");
    ask(gateway.admin, &request).await.json()
}

async fn stop(gateway: Gateway) {
    gateway.signal(Signal::TERM);
    assert_eq!(gateway.exit_code().await, 0);
}

fn last_token(upstream: &Upstream) -> u64 {
    upstream.last().header("idempotency-fencing-token").unwrap().trim_matches('"').parse().unwrap()
}

// === impl Book ===

impl Book {
    /// Sends new payments at once, whose keys are `name` and a number.
    async fn pay(&self, gateway: &Gateway, name: &str, count: usize) {
        let keys: Vec<_> = (0..count).map(|number| format!("{name}-{number}")).collect();
        for keys in keys.chunks(32) {
            let mut payments = JoinSet::new();
            for (key, address) in keys.iter().map(|key| (key.clone(), gateway.address)) {
                payments.spawn(async move { (settle(address, &key).await, key) });
            }
            for (answer, key) in payments.join_all().await {
                assert_eq!(answer.status == 201, !key.starts_with("broken"), "{key}: {answer:?}");
                self.0.borrow_mut().insert(key, Some(answer).filter(|it| it.status == 201));
            }
        }
    }

    fn keys(&self) -> Vec<String> {
        self.0.borrow().keys().cloned().collect()
    }

    #[track_caller]
    fn compare(&self, key: &str, retry: &Answer) {
        match &self.0.borrow()[key] {
            Some(first) => {
                assert!(retry.is_replay(), "{key}: {}", retry.status);
                assert!(retry.lasting() == first.lasting(), "{key} has another response");
            }
            None => assert_eq!((retry.status, retry.code()), (409, "outcome-unknown".into())),
        }
    }

    /// Retries all keys, and checks that each has run once.
    async fn check(&self, gateway: &Gateway, upstream: &Upstream) {
        for key in self.keys() {
            self.compare(&key, &settle(gateway.address, &key).await);
            assert_eq!(upstream.executions(&key), 1, "{key}");
        }
    }
}

/// Moves through all `kinds`. Each ledger adds keys of all states, and a client retries meanwhile.
async fn keys_move_through(kinds: &[Kind]) {
    let (upstream, book) = (upstream(), Book::default());
    let config = config(&upstream);
    let (mut source, mut gateway) = Site::serving(kinds[0], &config).await;
    for (hop, kind) in kinds[1..].iter().enumerate() {
        for (name, count) in [("paid", 8), ("large", 2), ("broken", 2)] {
            book.pay(&gateway, &format!("{name}-{hop}"), count).await;
        }
        gateway.ask(&post("refund").to("/v1/refunds")).await;
        let counted = async |gateway: &Gateway| {
            let counts = &api(gateway, "report").await["routes"]["refunds"];
            counts["requests"] == hop + 1 && counts["duplicates"] == hop
        };
        eventually("the counts of a watched route", async || counted(&gateway).await).await;
        // A gateway stores its counts when it stops, and a kill leaves an intent behind.
        stop(gateway).await;
        gateway = source.start().await;
        gateway.ready().await;
        let (hung, before) = (format!("hung-{hop}"), upstream.count());
        let _client = gateway.send(&post(&hung)).await;
        upstream.received(before + 1).await;
        let token = last_token(&upstream);
        gateway.kill();
        book.0.borrow_mut().insert(hung, None);

        let (target, id) = Site::importing(*kind, &config).await;
        gateway = target.start_waiting("waits for an import").await;
        let is_moved = watch::Sender::new(false);
        let retrying = async {
            for key in book.keys().iter().cycle().take_while(|_| !*is_moved.borrow()) {
                let retry = gateway.ask(&post(key)).await;
                if retry.status != 503 {
                    book.compare(key, &retry);
                }
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        let moving = async {
            let said = source.pipe(&target, &id).await;
            let unknown = 3 * (hop + 1);
            assert!(said.contains(&format!("completed, {unknown} unknown")), "{kind:?}: {said}");
            gateway.ready().await;
            is_moved.send_replace(true);
        };
        tokio::join!(retrying, moving);
        book.check(&gateway, &upstream).await;
        assert!(counted(&gateway).await, "{kind:?}");
        let unknown = api(&gateway, "keys?state=unknown").await;
        assert_eq!(unknown["keys"].as_array().unwrap().len(), 3 * (hop + 1), "{unknown}");
        book.pay(&gateway, &format!("first-{hop}"), 1).await;
        assert!(last_token(&upstream) > token, "{kind:?}");
        source = target;
    }
}

#[tokio::test]
async fn keys_move_from_a_file_to_zookeeper_to_its_record_store_and_back() {
    let kinds = [Kind::Embedded, Kind::ZooKeeper, Kind::Records, Kind::Embedded];
    Box::pin(keys_move_through(&kinds)).await;
}

#[tokio::test]
async fn keys_move_through_all_stores() {
    use Kind::{Embedded, Etcd, Postgres, Redis, ZooKeeper};
    Box::pin(keys_move_through(&[Embedded, ZooKeeper, Postgres, Redis, Etcd, Embedded])).await;
}

#[tokio::test]
async fn encrypted_responses_move_without_their_secret() {
    const SECRET: &str = "answer_secrets: b2xkIHNlY3JldCBvZiB0aGlydHktdHdvIGJ5dGVzISE=";
    let (upstream, book) = (upstream(), Book::default());
    let config = config(&upstream).top(SECRET);
    let (mut source, gateway) = Site::serving(Kind::Embedded, &config).await;
    book.pay(&gateway, "paid", 2).await;
    book.pay(&gateway, "large", 1).await;
    stop(gateway).await;
    source.home.change(SECRET, "#");

    for kind in [Kind::Records, Kind::Postgres] {
        let (target, id) = Site::importing(kind, &config).await;
        target.home.change(SECRET, "#");
        let export = source.export(&id).await;
        for first in book.0.borrow().values().flatten() {
            for part in [&first.body[..16], first.header("x-receipt").unwrap().as_bytes()] {
                assert!(!export.windows(part.len()).any(|window| window == part));
            }
        }
        target.import(&export).await.succeeded();
        source = target;
    }

    source.home.change("\n#", &format!("\n{SECRET}"));
    book.check(&source.start().await, &upstream).await;
}

#[tokio::test]
async fn large_bodies_of_a_record_store_move_or_are_dropped_on_request() {
    let (upstream, book) = (upstream(), Book::default());
    let usual = config(&upstream);
    let roomy = Config { rules: usual.rules.replace("256KiB", "16MiB"), ..usual.clone() };
    let (first, gateway) = Site::serving(Kind::Records, &roomy).await;
    book.pay(&gateway, "paid", 15).await;
    let has_left = async || gateway.metric("oncegate_records_moved_total", &[]).await >= 15.0;
    eventually("responses in the record store", has_left).await;
    book.pay(&gateway, "huge", 2).await;
    stop(gateway).await;

    // Without its record store, an export would miss keys.
    let (second, id) = Site::importing(Kind::Records, &roomy).await;
    let text = std::fs::read_to_string(first.home.file()).unwrap();
    let records = text.find("records: {").unwrap()..text.find(LONG_TIMEOUT).unwrap();
    std::fs::write(first.home.file(), text.replace(&text[records], "").replace("16MiB", "1KiB"))
        .unwrap();
    first.run(&["ledger", "export", "--seal-for", &id]).await.failed("for a record store");
    std::fs::write(first.home.file(), text).unwrap();

    // So would one from a ledger that does not know its record store.
    let text = std::fs::read_to_string(first.home.file()).unwrap();
    first.home.change("root: /move-", "root: /wiped-");
    first.run(&["ledger", "init"]).await.succeeded();
    first.run(&["ledger", "export", "--seal-for", &id]).await.failed("would miss keys");
    std::fs::write(first.home.file(), text).unwrap();

    assert!(first.pipe(&second, &id).await.contains("imported 17 keys"));
    book.check(&second.start().await, &upstream).await;

    let (third, id) = Site::importing(Kind::ZooKeeper, &usual).await;
    let export = second.export(&id).await;
    third.import(&export).await.failed("--drop-large-bodies");
    let import = third.spawn(&["ledger", "import", "--drop-large-bodies"]);
    let said = site::finish(import, &export).await.succeeded();
    assert!(said.contains("2 of them without their responses"), "{said}");
    let gateway = third.start().await;
    for key in ["huge-0", "huge-1"] {
        assert_eq!(settle(gateway.address, key).await.code(), "not-replayable");
        book.0.borrow_mut().remove(key);
    }
    book.check(&gateway, &upstream).await;
    assert_eq!(upstream.count(), 17);
}

#[tokio::test]
async fn a_call_that_may_still_run_keeps_its_key_from_being_released() {
    let upstream = upstream();
    let config = config(&upstream);
    let settling = config.clone().rules("on_session_loss: settle");
    let (source, gateway) = Site::serving(Kind::ZooKeeper, &settling).await;
    let _client = gateway.send(&post("hung")).await;
    upstream.received(1).await;
    let (target, id) = Site::importing(Kind::Embedded, &config).await;
    source.pipe(&target, &id).await;

    let gateway = target.start().await;
    let listed = api(&gateway, "keys?state=unknown").await;
    let (key, admin) = (listed["keys"][0]["id"].as_str().unwrap(), gateway.admin);
    let admin = format!("http://{admin}");
    let output = run(&["keys", "release", key, "--yes", "--reason", "x", "--admin", &admin]).await;
    let said = String::from_utf8(output.stderr).unwrap();
    assert!(output.status.code() == Some(1) && said.contains("lets the call finish"), "{said}");
    assert_eq!(settle(gateway.address, "hung").await.code(), "outcome-unknown");
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn a_source_without_stored_rules_exports_those_of_its_configuration() {
    let config = config(&upstream());
    let source = Site::new(Kind::Embedded, &config).await;
    let own = source.run(&["ledger", "init"]).await.succeeded();
    let (target, id) = Site::importing(Kind::Embedded, &config).await;
    target.home.change("[X-Api-Key], max_stored", "[X-Tenant], max_stored");
    target.import(&source.export(&id).await).await.failed("made by other rules");

    source.unseal(&target).await.succeeded();
    let _gateway = source.start().await;
    assert_eq!(source.run(&["ledger", "init"]).await.succeeded(), own);
}
