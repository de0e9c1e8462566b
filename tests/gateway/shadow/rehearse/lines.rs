//! What a rehearsal prints about requests.

use oncegate_testing::{Client, Config, Refusing, Step, Upstream, answer, eventually, get, post};

use super::{Rehearsal, home_with, watching};

const LOUD: &str = "!!! KEY REACHED THE API";

async fn rehearsal(rules: &str, test: &Upstream) -> Rehearsal {
    let production = Upstream::start();
    Rehearsal::start(&home_with(&Config::to(production.address).rules(rules)), test).await
}

fn created() -> Vec<Step> {
    answer("201 Created", "", "paid")
}

#[tokio::test]
async fn a_watched_route_protects_and_each_of_its_requests_has_a_line() {
    let (production, test) = (Upstream::start(), Upstream::start());
    let rehearsal = Rehearsal::start(&home_with(&watching(&production)), &test).await;
    assert_eq!(rehearsal.ask(&post("k")).await.status, 201);
    assert!(rehearsal.ask(&post("k")).await.is_replay());
    assert_eq!(rehearsal.ask(&post("k").body("amount=6")).await.status, 422);
    assert_eq!(rehearsal.ask(&post("k").without("Idempotency-Key")).await.status, 400);
    assert_eq!((test.count(), production.connections()), (1, 0));
    rehearsal.ask(&get("/v1/charges")).await;

    let printed = rehearsal.stop().await;
    for line in [
        "Send a test charge twice",
        "ran         POST charges, key k: 201, stored for retries",
        "replayed    POST charges, key k: 201",
        "refused     POST charges, key k: 422",
        "refused     POST charges: 400",
        "Requests: 1 ran, 1 replayed, 2 refused, 0 other.",
        "Keys that reached the API more than once: 0.",
    ] {
        assert!(printed.contains(line), "{line}\n{printed}");
    }
    assert!(!printed.contains(LOUD) && !printed.contains("GET"), "{printed}");
}

#[tokio::test]
async fn a_key_that_reaches_the_api_again_is_loud_with_the_status_that_released_it() {
    let test = Upstream::always(answer("429 Too Many Requests", "", ""));
    let rehearsal = rehearsal("mode: watch", &test).await;
    rehearsal.ask(&post("k")).await;
    // The same key of another caller is another key.
    rehearsal.ask(&post("k").caller("bob-secret")).await;
    test.now(|_| answer("401 Unauthorized", "", ""));
    rehearsal.ask(&post("k")).await;
    rehearsal.ask(&post("k")).await;
    assert_eq!(test.executions("k"), 4);

    let printed = rehearsal.stop().await;
    let loud: Vec<_> = printed.lines().filter(|line| line.starts_with(LOUD)).collect();
    let [second, third] = loud[..] else { panic!("{printed}") };
    assert!(second.contains("A SECOND TIME: charges, key k. The API's status 429 had released"));
    assert!(third.contains("3 TIMES: charges, key k. The API's status 401 had released"));
    assert!(printed.contains("Keys that reached the API more than once: 1."), "{printed}");
}

#[tokio::test]
async fn the_loud_line_has_the_status_although_the_first_client_has_hung_up() {
    let test = Upstream::always([vec![Step::Wait], answer("429 Slow Down", "", "")].concat());
    let rehearsal = rehearsal("mode: watch", &test).await;
    let mut client = Client::connect(rehearsal.address("gateway")).await;
    client.send(&post("k")).await;
    test.received(1).await;
    drop(client);
    test.now(|_| created());
    test.go();
    eventually("a retry that runs", async || rehearsal.ask(&post("k")).await.status == 201).await;
    assert_eq!(test.executions("k"), 2);
    rehearsal.says("A SECOND TIME: charges, key k. The API's status 429 had released").await;
}

#[tokio::test]
async fn a_resend_is_loud_and_says_that_it_is_one() {
    let test = Upstream::always(vec![Step::Close]);
    let rehearsal =
        rehearsal("mode: watch, unknown_outcome: { retry: { within: 1h } }", &test).await;
    rehearsal.ask(&post("k")).await;
    test.now(|_| created());
    assert_eq!(rehearsal.ask(&post("k")).await.status, 201);
    assert_eq!(test.executions("k"), 2);
    rehearsal.says("A SECOND TIME: charges, key k. This is a resend").await;
}

#[tokio::test]
async fn a_retry_after_the_release_by_an_operator_is_loud_and_says_so() {
    let test = Upstream::always(vec![Step::Close]);
    let rehearsal = rehearsal("mode: watch", &test).await;
    rehearsal.ask(&post("k")).await;
    test.now(|_| created());
    assert_eq!(rehearsal.ask(&post("k")).await.status, 409);
    let id = rehearsal.unknown_key().await;
    assert!(rehearsal.operate(&format!("keys release {id} --reason drill --yes")).await);
    assert_eq!(rehearsal.ask(&post("k")).await.status, 201);
    assert_eq!(test.executions("k"), 2);
    rehearsal.says("A SECOND TIME: charges, key k. An operator had released the key").await;
}

#[tokio::test]
async fn a_retry_of_a_request_that_was_never_sent_is_not_loud() {
    let (production, down) = (Upstream::start(), Refusing::new());
    let words = ["--upstream", &format!("http://{}", down.address)];
    let rehearsal = Rehearsal::start_with(&home_with(&watching(&production)), &words, &[]).await;
    assert_eq!(rehearsal.ask(&post("k")).await.status, 502);
    let test = down.listen();
    eventually("a retry that runs", async || rehearsal.ask(&post("k")).await.status == 201).await;
    assert_eq!((test.executions("k"), production.connections()), (1, 0));
    let printed = rehearsal.stop().await;
    assert!(
        printed.contains("failed      POST charges, key k: 502") && !printed.contains(LOUD),
        "{printed}"
    );
}

#[tokio::test]
async fn a_route_that_is_switched_off_stays_so_and_its_retries_are_loud() {
    for mode in ["mode: bypass", "mode: retire"] {
        let test = Upstream::always(vec![Step::Close]);
        let rehearsal = rehearsal(mode, &test).await;
        rehearsal.ask(&post("k")).await;
        test.now(|_| created());
        rehearsal.ask(&post("k")).await;
        rehearsal.ask(&post("k")).await;
        assert_eq!(test.executions("k"), 3);
        let printed = rehearsal.stop().await;
        assert!(printed.contains(&format!("`charges` keeps `{mode}`")), "{printed}");
        assert_eq!(printed.matches(LOUD).count(), 2, "{printed}");
    }
}

#[tokio::test]
async fn a_line_shows_no_credential_and_cannot_control_a_terminal() {
    let test = Upstream::always(answer("429 Slow Down", "", ""));
    let rehearsal = rehearsal("mode: watch, key: { from: 'query:order' }", &test).await;
    for key in ["a%E2%80%AEb", "a%1B%5B2Jb", "a%0Ab", "plain"] {
        let target = format!("/v1/charges/path-secret?token=query-secret&order={key}");
        let request = post("k").without("Idempotency-Key").to(&target);
        for _ in 0..2 {
            rehearsal.ask(&request.clone().header("Authorization", "Bearer header-secret")).await;
        }
    }
    let printed = rehearsal.stop().await;
    assert!(printed.contains("A SECOND TIME: charges, key plain."), "{printed}");
    assert!(!printed.contains("-secret"), "{printed}");
    assert!(!printed.contains(['\u{202e}', '\u{1b}']) && !printed.contains("a\nb"), "{printed}");
}

#[tokio::test]
async fn a_file_that_hashes_keys_in_its_log_keeps_them_out_of_the_lines() {
    let (production, test) = (Upstream::start(), Upstream::always(answer("429 No", "", "")));
    let home = home_with(&watching(&production).top("log: { keys: hashed }"));
    let rehearsal = Rehearsal::start(&home, &test).await;
    rehearsal.ask(&post("order-4711")).await;
    rehearsal.ask(&post("order-4711")).await;
    let printed = rehearsal.stop().await;
    assert!(printed.contains(LOUD) && !printed.contains("order-4711"), "{printed}");
}

#[tokio::test]
async fn a_retry_with_other_credentials_is_loud() {
    let test = Upstream::start();
    let rehearsal = rehearsal("mode: watch", &test).await;
    for request in [post("k"), post("l").caller("renewed"), post("k").caller("renewed")] {
        rehearsal.ask(&request).await;
    }
    assert_eq!(test.executions("k"), 2);

    let printed = rehearsal.stop().await;

    assert!(printed.contains("!!! ANOTHER CALLER RAN THE SAME KEY: charges, key k."), "{printed}");
    assert!(printed.contains("Calls with the key of another caller: 1."), "{printed}");
}
