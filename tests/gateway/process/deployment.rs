//! What a gateway and its commands do in a pod of the Helm chart.

use oncegate_testing::{Config, Gateway, Home, Step, Upstream, post, run_with};
use rustix::process::Signal;

const REFUNDS: &str =
    "name: refunds, match: { path_prefix: /v1/refunds }, idempotency: { scope: [X-Api-Key] }";

fn spawn_pod(home: &Home, config: &Config) -> Gateway {
    home.write(config);
    home.spawn(&[("ONCEGATE_IN_DEPLOYMENT", "true".into())])
}

async fn start_pod(home: &Home, config: &Config) -> Gateway {
    let mut gateway = spawn_pod(home, config);
    gateway.learn_addresses().await;
    gateway
}

async fn stop(gateway: Gateway) {
    gateway.signal(Signal::TERM);
    assert_eq!(gateway.exit_code().await, 0);
}

#[tokio::test]
async fn only_a_pod_waits_for_the_file_of_the_one_that_it_replaces() {
    let upstream = Upstream::start();
    let config = Config::to(upstream.address).durable();
    let (old, home) = Gateway::start(&config).await;
    let first = old.ask(&post("k")).await;
    assert_eq!(home.fail(&config).await.0, 1);
    let outside = home.spawn(&[("ONCEGATE_IN_DEPLOYMENT", "false".into())]);
    assert_eq!(outside.exit_code().await, 1);

    let new = start_pod(&home, &config).await;
    assert_eq!(new.ask_admin("/readyz").await.status, 503);
    stop(old).await;

    new.ready().await;
    assert_eq!(new.ask(&post("k")).await.lasting(), first.lasting());
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn a_rolled_back_pod_with_an_embedded_ledger_refuses_only_the_removed_route() {
    let (upstream, home) = (Upstream::start(), Home::new());
    let old = Config::to(upstream.address).durable();
    let refund = post("refund").to("/v1/refunds");
    // The ledger has no keys yet when the route is added.
    stop(start_pod(&home, &old).await).await;
    let gateway = start_pod(&home, &old.clone().route(REFUNDS)).await;
    assert_eq!(gateway.ask(&refund).await.status, 201);
    stop(gateway).await;

    for key in ["rolled-back", "restarted"] {
        let gateway = start_pod(&home, &old).await;
        gateway.ready().await;
        assert_eq!(gateway.ask(&post(key)).await.status, 201);
        assert_eq!(gateway.ask(&refund).await.code(), "ledger-unavailable");
        gateway.says("`mode: retire`").await;
        gateway.metric_is("oncegate_key_rule_conflicts", &[], 1.0).await;
        stop(gateway).await;
    }

    let retired = old.clone().route(&REFUNDS.replace("scope:", "mode: retire, scope:"));
    let gateway = start_pod(&home, &retired).await;
    assert!(gateway.ask(&refund).await.is_replay());
    assert_eq!(upstream.executions("refund"), 1);
    stop(gateway).await;
    let other_keys = Config { rules: "scope: [Host]".into(), ..retired };
    assert_eq!(spawn_pod(&home, &other_keys).exit_code().await, 1);
}

#[tokio::test]
async fn commands_follow_the_file_of_a_rotated_token() {
    let (upstream, home) = (Upstream::start(), Home::new());
    home.save("token", "the-first-admin-token\n");
    let config = Config::to(upstream.address).admin("token: '${file:token}'");
    let gateway = home.start(&config).await;
    let admin = format!("http://{}", gateway.admin);
    let list = async |token: &str, file: &str| {
        let file = home.path().join(file);
        let environment = [
            ("ONCEGATE_ADMIN_TOKEN", token),
            ("ONCEGATE_ADMIN_TOKEN_FILE", file.to_str().unwrap()),
        ];
        let output = run_with(&["keys", "list", "--admin", &admin], &environment, "").await;
        (output.status.code().unwrap(), String::from_utf8(output.stderr).unwrap())
    };
    assert_eq!(list("", "token").await.0, 0);
    assert_eq!(list("the-first-admin-token\n", "missing").await.0, 0);
    let (code, error) = list("the-token-of-another", "missing").await;
    assert!(code == 1 && error.contains("correct ONCEGATE_ADMIN_TOKEN"), "{error}");
    assert!(error.contains("ONCEGATE_ADMIN_TOKEN_FILE does not exist"), "{error}");
    let (code, error) = list("", "missing").await;
    assert!(code == 2 && error.contains("ONCEGATE_ADMIN_TOKEN_FILE does not exist"), "{error}");

    home.save("token", "the-second-admin-token\r\n");
    let (code, error) = list("", "token").await;
    assert!(code == 1 && error.contains("SIGHUP"), "{error}");
    assert_eq!(list("the-first-admin-token", "token").await, (0, String::new()));
    let (code, error) = list("the-token-of-another", "token").await;
    assert!(code == 1 && error.contains("SIGHUP") && !error.contains("admin-token"), "{error}");
    gateway.reload().await;
    assert_eq!(list("", "token").await.0, 0);
}

#[tokio::test]
async fn after_a_401_a_command_tries_the_file_once_and_says_so() {
    const NOTE: &str = "note: the gateway refused ONCEGATE_ADMIN_TOKEN; trying the file in \
                        ONCEGATE_ADMIN_TOKEN_FILE\n";
    let (upstream, home) = (Upstream::always(vec![Step::Close]), Home::new());
    home.save("token", "the-second-admin-token\n");
    let operator = "ann: { role: viewer, token: the-token-of-a-viewer }";
    let admin = format!("token: '${{file:token}}', operators: {{ {operator} }}");
    let config = Config::to(upstream.address).admin(&admin).rules("store_key: true");
    let gateway = home.start(&config).await;
    let (admin, file) = (format!("http://{}", gateway.admin), home.path().join("token"));
    let run = async |token: &str, words: &str, input: &str| {
        let environment = [
            ("ONCEGATE_ADMIN_TOKEN", token),
            ("ONCEGATE_ADMIN_TOKEN_FILE", file.to_str().unwrap()),
        ];
        let words: Vec<_> = words.split(' ').chain(["--admin", &admin]).collect();
        let output = run_with(&words, &environment, input).await;
        let text = |bytes| String::from_utf8(bytes).unwrap();
        (output.status.code().unwrap(), text(output.stdout), text(output.stderr))
    };
    for key in ["order-1", "order-2"] {
        gateway.ask(&post(key)).await;
    }
    let mut listed = String::new();
    for words in ["reload", "report", "keys find order-1", "keys list --csv"] {
        let (code, output, error) = run("the-first-admin-token", words, "").await;
        assert_eq!((code, error.matches(NOTE).count()), (0, 1), "{words}: {error}");
        listed = output;
    }
    let release = "keys release --ids - --reason unpaid --yes";

    // A token that the gateway knows keeps its role.
    let (code, _, error) = run("the-token-of-a-viewer", release, &listed).await;
    assert!(code == 1 && !error.contains(NOTE), "{error}");

    // The command reads its input only once, and sends several requests.
    let (code, output, error) = run("the-first-admin-token", release, &listed).await;
    assert_eq!((code, &*output, &*error), (0, "released 2 of 2 keys\n", NOTE));
}
