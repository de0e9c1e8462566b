//! Equal lines of a caller's header name the same caller as one line.

use oncegate::IdempotencyLayer;
use oncegate_testing::{
    Config, Gateway, Home, Request, Step, Upstream, answer, ask, eventually, post,
    repeated_lines::{self, pay},
    run,
    service::Service,
    spellings::{self, order},
};
use rustix::process::Signal;
use serde_json::json;

use crate::{orders::logged_id, outcomes::moved};

const UNKNOWN: &str = "oncegate_keys_unknown";

fn twice(request: Request) -> Request {
    request.header("X-Api-Key", "alice-secret")
}

#[tokio::test]
async fn a_retry_that_repeats_its_credential_runs_once_in_any_order_and_at_once() {
    for rules in ["required: true", "fingerprint: { headers: [X-Api-Key, Authorization] }"] {
        let upstream = Upstream::start();
        let (gateway, _home) = Gateway::start(&Config::to(upstream.address).rules(rules)).await;
        repeated_lines::run_once([&gateway; 2], &upstream).await;
    }
}

/// Each of these headers has the value `a` in the way that `lines` shows.
fn spelled(key: &str, names: &[&str], lines: &[&str]) -> Request {
    let all = names.iter().flat_map(|name| lines.iter().map(move |line| (name, line)));
    all.fold(post(key).without("X-Api-Key"), |request, (name, line)| request.header(name, line))
}

const SPELLINGS: [&[&str]; 5] = [&["a"], &["a", "a"], &["a, a"], &["a,a,a"], &["a, a", "a"]];

#[tokio::test]
async fn joined_lines_run_once_in_any_order() {
    for names in [&["X-Api-Key"][..], &["X-Api-Key", "Authorization"]] {
        let upstream = Upstream::start();
        let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
        for (number, first) in SPELLINGS.into_iter().enumerate() {
            let key = format!("k{number}");
            for lines in [first].into_iter().chain(SPELLINGS) {
                let response = gateway.ask(&spelled(&key, names, lines)).await;
                assert_eq!(response.status, 201, "{names:?}: {first:?}, then {lines:?}");
            }
            assert_eq!(upstream.executions(&key), 1, "{names:?}: {first:?}");
        }
    }
}

#[tokio::test]
async fn a_request_without_a_key_runs_once_however_it_repeats_its_token() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&spellings::routes(Config::to(upstream.address))).await;
    for lines in SPELLINGS.into_iter().rev().chain([&["a, b"][..]]) {
        let request = spelled("k", &["Authorization"], lines).caller("shop").to("/raw");
        assert_eq!(gateway.ask(&request.without("Idempotency-Key")).await.status, 201);
    }
    assert_eq!(upstream.count(), 2);
}

#[tokio::test]
async fn each_hop_runs_once_whichever_spelling_each_request_has() {
    let upstream = Upstream::scripted(|received| match &*received.target {
        "/v1/charges/0" => moved("1"),
        "/v1/charges/1" => moved("2"),
        _ => answer("201 Created", "", "paid"),
    });
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    for number in 0..27 {
        let key = format!("k{number}");
        let firsts = [number % 3, number / 3 % 3, number / 9].map(|at| SPELLINGS[at]);
        for (hop, status) in [307, 307, 201].into_iter().enumerate() {
            for lines in [firsts[hop]].into_iter().chain(SPELLINGS) {
                let request =
                    spelled(&key, &["X-Api-Key"], lines).to(&format!("/v1/charges/{hop}"));
                assert_eq!(gateway.ask(&request).await.status, status, "{firsts:?}: {lines:?}");
            }
        }
        assert_eq!(upstream.executions(&key), 3, "{firsts:?}");
    }
}

#[tokio::test]
async fn a_lost_hop_is_one_unknown_key_for_all_spellings() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    for (first, second) in [(1, 2), (2, 1), (2, 2), (2, 3)] {
        let key = format!("k-{first}-{second}");
        let hop = |lines| pay(&key, lines).to("/v1/charges/");
        upstream.now(|_| moved("/v1/charges/"));
        gateway.ask(&pay(&key, first)).await;
        upstream.now(|_| vec![Step::Close]);
        assert_eq!(gateway.ask(&hop(second)).await.status, 502);
        upstream.now(|_| answer("201 Created", "", "paid"));
        for lines in 1..=3 {
            assert_eq!(gateway.ask(&hop(lines)).await.code(), "outcome-unknown");
        }

        let listed = gateway.ask_api("/api/v1/keys?state=unknown").await;
        let [unknown] = &listed["keys"].as_array().unwrap()[..] else { panic!("{listed}") };
        assert_eq!(gateway.look_up(&key).await["id"], unknown["id"], "{key}");
        let release = format!("release --yes {} --reason checked", unknown["id"].as_str().unwrap());
        assert_eq!(gateway.keys(&release).await.0, 0);
        for lines in [3, 1, 2] {
            assert_eq!(gateway.ask(&hop(lines)).await.status, 201);
        }
        assert_eq!(upstream.executions(&key), 3, "{key}");
    }
}

#[tokio::test]
async fn all_tries_of_a_lost_response_are_one_unknown_key() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    repeated_lines::are_one_unknown_key([&gateway; 2], &upstream).await;
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn the_metric_never_counts_the_alias_of_an_unknown_key() {
    let upstream = Upstream::always(vec![Step::Close]);
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    for key in ["a", "b", "c"] {
        assert_eq!(gateway.ask(&pay(key, 2)).await.status, 502);
    }
    let is_counted = async || {
        let count = gateway.metric(UNKNOWN, &[]).await;
        assert!(count < 3.5, "{count}");
        count > 2.5
    };
    eventually("three unknown keys", is_counted).await;
    for key in ["a", "b", "c"] {
        let id = gateway.look_up(key).await["id"].as_str().unwrap().to_owned();
        assert_eq!(gateway.keys(&format!("release --yes {id} --reason checked")).await.0, 0);
    }
    gateway.metric_is(UNKNOWN, &[], 0.0).await;
}

#[tokio::test]
async fn different_lines_are_different_callers() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    let callers: [&[&str]; 9] = [
        &["a"],
        &["b"],
        &["a", "b"],
        &["b", "a"],
        &["a", "a", "b"],
        &["a", "b", "a"],
        &["a", "A"],
        &["a", ""],
        &["a, a, b"],
    ];
    for lines in callers {
        let add = |request: Request, line| request.header("X-Api-Key", line);
        let response = gateway.ask(&lines.iter().fold(post("k").without("X-Api-Key"), add)).await;
        assert!(response.status == 201 && !response.is_replay(), "{lines:?}: {response:?}");
    }
    assert_eq!(upstream.count(), callers.len());
}

#[tokio::test]
async fn the_most_lines_that_a_request_can_have_cost_one_alias() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    // Three other lines make up the hundred.
    for lines in [97, 1, 2, 96] {
        assert_eq!(gateway.ask(&pay("k", lines)).await.status, 201);
    }
    assert_eq!(upstream.count(), 1);
    gateway.metric_is("oncegate_keys_stored", &[("state", "completed")], 2.0).await;
}

#[tokio::test]
async fn a_request_that_is_odd_in_two_ways_runs_once() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&spellings::routes(Config::to(upstream.address))).await;
    for (count, spellings) in spellings::all(0).into_iter().enumerate() {
        let (plain, odd) = (&spellings[0], &spellings[1]);
        for request in [twice(odd.clone()), twice(plain.clone()), odd.clone(), plain.clone()] {
            assert_eq!(gateway.ask(&request).await.status, 201, "{request:?}");
        }
        assert_eq!(upstream.count(), count + 1, "{plain:?}");
    }
    assert!(!gateway.ask(&twice(order("another"))).await.is_replay());
}

#[tokio::test]
async fn a_retry_runs_once_across_a_change_of_the_scope_whichever_header_it_repeats() {
    for repeated in [&["X-Api-Key"][..], &["X-Account"], &["X-Api-Key", "X-Account"]] {
        let request = |key, lines| {
            let once = post(key).caller("a").header("X-Account", "a");
            let names = (1..lines).flat_map(|_| repeated);
            names.fold(once, |request, name| request.header(name, "a"))
        };
        let upstream = Upstream::start();
        let (gateway, home) = Gateway::start(&Config::to(upstream.address)).await;
        for (key, lines) in [("old-1", 1), ("old-2", 2)] {
            assert_eq!(gateway.ask(&request(key, lines)).await.status, 201);
        }
        home.change("scope: [X-Api-Key]", "scope: [X-Account], previous_scope: [X-Api-Key]");
        gateway.reload().await;
        for (key, first) in [("old-1", 3), ("old-2", 3), ("new-1", 1), ("new-2", 2)] {
            for lines in [first, 1, 2, 3] {
                let response = gateway.ask(&request(key, lines)).await;
                assert_eq!(response.status, 201, "{repeated:?}, {key}, {lines}: {response:?}");
            }
            assert_eq!(upstream.executions(key), 1, "{repeated:?}, {key}");
        }
    }
}

#[tokio::test]
async fn a_retired_route_still_stops_a_retry_with_other_lines() {
    let upstream = Upstream::start();
    let (gateway, home) = Gateway::start(&Config::to(upstream.address)).await;
    for (key, lines) in [("one", 1), ("two", 2)] {
        gateway.ask(&pay(key, lines)).await;
    }
    home.change("scope:", "mode: retire, scope:");
    gateway.reload().await;
    for (key, lines) in [("one", 2), ("two", 1), ("two", 3)] {
        assert!(gateway.ask(&pay(key, lines)).await.is_replay(), "{key}, {lines}");
    }
    assert_eq!(upstream.count(), 2);
}

#[tokio::test]
async fn shadow_mode_counts_a_retry_with_other_lines_as_a_duplicate_of_the_same_caller() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address).rules("mode: watch")).await;
    for lines in 1..=3 {
        gateway.ask(&pay("k", lines)).await;
    }
    let report = async || gateway.ask_api("/api/v1/report").await;
    let are_counted = async || report().await["routes"]["charges"]["duplicates"] == 2;
    eventually("two duplicates", are_counted).await;
    assert!(report().await["possible_duplicates"]["charges"].is_null());
    assert_eq!(upstream.count(), 3);
}

#[tokio::test]
async fn the_access_log_and_the_report_name_the_stored_key_for_each_retry() {
    let upstream = Upstream::always(answer("500 Internal Server Error", "", ""));
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    for lines in 1..=3 {
        assert_eq!(gateway.ask(&pay("k", lines)).await.status, 500);
    }
    let logged = || {
        let requests = gateway.events().into_iter().filter(|event| event["method"] == "POST");
        requests.map(|event| event["key_id"].clone()).collect::<Vec<_>>()
    };
    eventually("three lines", async || logged().len() == 3).await;
    let id = gateway.look_up("k").await["id"].clone();
    assert_eq!(logged(), vec![id.clone(); 3]);
    assert_eq!(gateway.ask_api("/api/v1/report").await["blocked_keys"][0]["id"], id);
}

/// After a bypass, operators find the payments that ran twice by the ids that the log has twice.
#[tokio::test]
async fn a_bypassed_request_is_logged_with_one_id_for_any_number_of_lines() {
    let upstream = Upstream::start();
    let config = Config::to(upstream.address).rules("mode: bypass");
    let (gateway, _home) = Gateway::start(&config).await;

    let once = logged_id(&gateway, &pay("k", 1), "once").await;
    let repeated = logged_id(&gateway, &pay("k", 2), "repeated").await;
    let of_bob = logged_id(&gateway, &post("k").caller("bob"), "of-bob").await;

    assert!(once.is_string());
    assert_eq!(repeated, once);
    assert_ne!(of_bob, once);
}

#[tokio::test]
async fn a_protected_request_with_two_lines_is_logged_with_the_id_of_its_key() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;

    let logged = logged_id(&gateway, &pay("k", 2), "repeated").await;

    assert_eq!(logged, gateway.look_up("k").await["id"]);
}

#[tokio::test]
async fn an_erasure_leaves_no_copy_for_any_number_of_lines() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    gateway.ask(&pay("k", 2)).await;
    let id = gateway.look_up("k").await["id"].as_str().unwrap().to_owned();
    assert_eq!(gateway.keys(&format!("erase {id} --reason asked")).await.0, 0);
    for lines in 1..=3 {
        assert_eq!(gateway.ask(&pay("k", lines)).await.code(), "not-replayable");
    }
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn a_layer_of_the_builder_runs_all_tries_once_and_releases_them_as_one_key() {
    let builder = IdempotencyLayer::builder("payments").scope(["x-api-key"]).memory();
    let (layer, service) = (builder.build().await.unwrap(), Service::default());
    let address = service.with_axum(&layer).await;
    ask(address, &pay("k", 2).header("X-Lose", "1")).await;
    assert_eq!(ask(address, &pay("k", 1)).await.code(), "outcome-unknown");

    let unknown = layer.unknown_keys();
    let [key] = &unknown.list(None).await.unwrap().keys[..] else { panic!("not one key") };
    unknown.release(&key.id, key.fencing_token, "checked").await.unwrap();
    for lines in 1..=3 {
        assert_eq!(ask(address, &pay("k", lines)).await.is_replay(), lines > 1);
    }
    assert_eq!(service.count(), 2);
}

#[tokio::test]
async fn a_lookup_finds_the_key_with_the_lines_of_any_try() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    for (key, first) in [("one", 1), ("two", 2)] {
        gateway.ask(&pay(key, first)).await;
        let id = gateway.look_up(key).await["id"].as_str().unwrap().to_owned();
        for lines in [2, 3] {
            let scope = json!({ "X-Api-Key": vec!["alice-secret"; lines] });
            let name = json!({ "route": "charges", "key": key, "scope": scope });
            let request = Request::new("POST", "/api/v1/keys/lookup").without("Host");
            let request =
                request.header("Host", "localhost").header("Content-Type", "application/json");
            let found = ask(gateway.admin, &request.body(name.to_string())).await.json();
            assert_eq!(found["id"], id, "{key}, {lines}");
        }
    }
}

#[tokio::test]
async fn a_move_takes_the_aliases_along_and_counts_only_keys() {
    let upstream = Upstream::start();
    let config = Config::to(upstream.address).durable();
    let ((gateway, old), new) = (Gateway::start(&config).await, Home::new());
    gateway.ask(&pay("paid", 2)).await;
    upstream.now(|_| vec![Step::Close]);
    gateway.ask(&pay("lost", 2)).await;
    gateway.signal(Signal::TERM);
    assert_eq!(gateway.exit_code().await, 0);

    new.write(&config);
    let created =
        run(&["ledger", "init", "--importing", "--config", new.file().to_str().unwrap()]).await;
    let id = String::from_utf8(created.stdout).unwrap();
    let script =
        r#""$0" ledger export --seal-for "$1" --config "$2" | "$0" ledger import --config "$3""#;
    let mut command = tokio::process::Command::new("bash");
    command.args(["-c", script, env!("CARGO_BIN_EXE_oncegate"), id.trim()]);
    let moved = command.args([old.file(), new.file()]).output().await.unwrap();
    let text = String::from_utf8([moved.stdout, moved.stderr].concat()).unwrap();
    assert_eq!(text.matches("ported 2 keys (1 completed, 1 unknown)").count(), 2, "{text}");

    let gateway = new.start(&config).await;
    for lines in 1..=3 {
        assert!(gateway.ask(&pay("paid", lines)).await.is_replay());
        assert_eq!(gateway.ask(&pay("lost", lines)).await.code(), "outcome-unknown");
    }
    assert_eq!(upstream.count(), 2);
}
