//! Takes the other ways of the guide: a new API, a capture, a later path, the way back, and Helm.
//!
//! The API accepts only HTTPS, as Django can. nginx connects to the gateways from another address.

use std::fs;

use oncegate_testing::{Balancer, Gateway, Home, Request, Upstream, answer, ask, post};

use crate::{
    production::{serve, succeeds},
    road::page::PAGE,
    support::Ensemble,
};

const FIND: &str = include_str!("../../docs/guide/find-a-payment.md");
const BALANCER: &str = "127.0.0.2";
const CAPTURE: &str = "/v1/charges/{id}/capture";

/// The references that `init` writes into each route.
const ORDER: &str = "references: { order: /order, amount: /amount, caller: scope }";

struct Shop {
    api: Upstream,
    ensemble: Ensemble,
}

/// The first code block of a page that contains `words`.
fn block(page: &'static str, words: &str) -> &'static str {
    let found = page.split("```").skip(1).step_by(2).find(|block| block.contains(words));
    found.unwrap_or_else(|| panic!("no block has `{words}`")).split_once('\n').unwrap().1
}

/// The page's first command, for callers with API keys only. `options` replace `--shadow`.
fn init(options: &str) -> String {
    let command = block(PAGE, "oncegate init").replace("--shadow", options);
    let callers =
        "either:claim:sub,either:X-Api-Key --issuer https://login.example.com --audience payments";
    assert!(command.contains(callers), "the guide has other callers");
    command.replace(callers, "X-Api-Key")
}

fn capture_option() -> String {
    let option = format!("--path '{CAPTURE}'");
    assert!(FIND.contains(&option), "the guide has another option");
    option
}

fn capture_references() -> &'static str {
    block(FIND, "path:id").trim()
}

fn capture(key: &str) -> Request {
    post(key).to("/v1/charges/ch_1/capture")
}

/// A payment without a key.
fn job() -> Request {
    post("none").without("Idempotency-Key")
}

// === impl Shop ===

impl Shop {
    async fn open() -> Self {
        let api = Upstream::scripted(|received| match received.header("x-forwarded-proto") {
            Some("https") => answer("201 Created", "", "paid"),
            Some(_) | None => {
                answer("301 Moved Permanently", "Location: https://api.test/\r\n", "")
            }
        });
        Self { api, ensemble: Ensemble::single("tickTime=2000").await }
    }

    /// Runs commands of the guide, as if on the load balancer's machine.
    async fn run(&self, home: &Home, commands: &str) -> String {
        let server = self.ensemble.servers()[0].to_string();
        let commands = commands
            .replace("zk1:2181,zk2:2181,zk3:2181", &server)
            .replace("api:9000", &self.api.address.to_string())
            .replace("10.0.0.10", BALANCER);
        let script = format!(
            "oncegate() {{ \"$PROGRAM\" \"$@\"; }}\n\
             curl() {{ command curl --interface {BALANCER} \"$@\"; }}\n{commands}"
        );
        succeeds(home, &script).await
    }

    /// Runs an operator's command at the first gateway. The output ends with the exit code, unless that is 0.
    async fn operate(&self, home: &Home, [first, _]: &[Gateway; 2], command: &str) -> String {
        let commands =
            format!("export ADMIN={}\noncegate {command} || echo \"exit $?\"", first.admin);
        self.run(home, &commands).await
    }

    /// Writes the file, and creates the ledger.
    async fn set_up(&self, options: &str) -> Home {
        let home = Home::new();
        self.run(&home, &init(options)).await;
        self.run(&home, block(PAGE, "ledger init")).await;
        home
    }

    /// Sends the guide's test charge to both gateways. Returns the numbers of charges and of replays.
    async fn test_charge(&self, home: &Home, [first, second]: &[Gateway; 2]) -> (usize, usize) {
        let commands = block(PAGE, "for gateway in")
            .replace("gateway-1:8080", &first.address.to_string())
            .replace("gateway-2:8080", &second.address.to_string());
        let before = self.api.count();
        let printed = self.run(home, &commands).await;
        assert_eq!(printed.matches("HTTP/1.1 201").count(), 2, "{printed}");
        (self.api.count() - before, printed.matches("idempotent-replayed: true").count())
    }

    /// Adds a path whose client sends no key. Each of its requests must reach the API.
    async fn add_a_path(&self, home: &Home, gateways: &[Gateway; 2]) {
        let balancer = nginx(gateways);
        let payout = |key| post(key).to("/v1/payouts");
        let reload_without_a_loss = async || {
            for gateway in gateways {
                assert_eq!(gateway.reload().await["message"], "configuration reloaded");
                let before = self.api.count();
                for _ in gateways {
                    let keyless = job().to("/v1/payouts");
                    assert_eq!(ask(balancer.address, &keyless).await.status, 201);
                }
                assert_eq!(self.api.count() - before, gateways.len());
            }
        };

        let printed = self.run(home, block(PAGE, "--path /v1/payouts")).await;
        let route = printed.split("\n\n").find(|part| part.contains("- name: payouts")).unwrap();
        home.change("  # All other requests", &format!("{route}\n  # All other requests"));
        reload_without_a_loss().await;

        home.change("namespace: payouts", "required: false\n      namespace: payouts");
        self.run(home, block(PAGE, "mode: protect/")).await;
        reload_without_a_loss().await;
        assert_eq!(ask(balancer.address, &payout("payout")).await.status, 201);
        assert!(ask(balancer.address, &payout("payout")).await.is_replay());
        assert_eq!(self.api.executions("payout"), 1);
    }
}

async fn two_gateways(home: &Home) -> [Gateway; 2] {
    let mut gateways = [serve(home), serve(home)];
    for gateway in &mut gateways {
        gateway.learn_addresses().await;
        gateway.ready().await;
    }
    gateways
}

async fn reload(gateways: &[Gateway; 2]) {
    for gateway in gateways {
        assert_eq!(gateway.reload().await["message"], "configuration reloaded");
    }
}

fn nginx([first, second]: &[Gateway; 2]) -> Balancer {
    let changes = [
        ("10.0.0.11:8080", first.address.to_string()),
        ("10.0.0.12:8080", second.address.to_string()),
        ("$scheme;", format!("https; proxy_bind {BALANCER};")),
    ];
    Balancer::nginx(include_str!("../../config/nginx.conf"), "80", &changes)
}

/// Retires the routes, which have stored the key `paid`.
async fn go_back(shop: &Shop, home: &Home, gateways: &[Gateway; 2]) {
    let balancer = nginx(gateways);
    shop.run(home, "sed -i 's/mode: protect/mode: retire/' oncegate.yaml").await;
    reload(gateways).await;
    for key in ["paid", "new", "new"] {
        assert_eq!(ask(balancer.address, &post(key)).await.status, 201);
    }
    assert_eq!((shop.api.executions("paid"), shop.api.executions("new")), (1, 2));

    shop.run(home, "sed -i 's/mode: retire/mode: protect/' oncegate.yaml").await;
    reload(gateways).await;
    assert_eq!(ask(balancer.address, &post("new")).await.status, 201);
    assert_eq!(shop.api.executions("new"), 3);
}

#[tokio::test]
async fn an_optional_key_a_later_path_and_the_way_back_work_as_the_guide_says() {
    let shop = Shop::open().await;
    let home = shop.set_up("--shadow").await;
    let gateways = two_gateways(&home).await;
    let balancer = nginx(&gateways);
    assert_eq!(shop.test_charge(&home, &gateways).await, (2, 0));
    assert_eq!(ask(balancer.address, &job()).await.status, 201);

    home.change("namespace: charges", "required: false\n      namespace: charges");
    shop.run(&home, block(PAGE, "mode: protect/")).await;
    reload(&gateways).await;
    assert_eq!(shop.test_charge(&home, &gateways).await, (1, 1), "a watched key runs once more");
    for (request, runs) in [(post("paid"), 1), (job(), 2)] {
        let before = shop.api.count();
        for _ in &gateways {
            assert_eq!(ask(balancer.address, &request).await.status, 201);
        }
        assert_eq!(shop.api.count() - before, runs);
    }
    assert_eq!(ask(balancer.address, &job().to("/v1/refunds")).await.code(), "key-missing");

    shop.add_a_path(&home, &gateways).await;
    go_back(&shop, &home, &gateways).await;
}

#[tokio::test]
async fn without_shadow_the_guides_commands_protect_from_the_first_payment() {
    let shop = Shop::open().await;
    let home = shop.set_up(&capture_option()).await;
    home.change(ORDER, capture_references());
    let gateways = two_gateways(&home).await;
    let balancer = nginx(&gateways);

    assert_eq!(shop.test_charge(&home, &gateways).await, (1, 1));
    assert_eq!(ask(balancer.address, &job()).await.code(), "key-missing");
    assert_eq!(ask(balancer.address, &capture("first")).await.status, 201);
    assert_eq!(shop.api.count(), 2);
    let absent = shop.operate(&home, &gateways, "keys find 99").await;
    assert!(absent.contains("exit 3"), "a capture leaves the search complete: {absent}");

    shop.run(&home, block(PAGE, "ledger init")).await;
    assert_eq!(shop.test_charge(&home, &gateways).await, (0, 2), "the ledger keeps its keys");
}

#[tokio::test]
async fn a_capture_that_gets_its_route_after_the_switch_does_not_run_again() {
    let shop = Shop::open().await;
    let home = shop.set_up("").await;
    let gateways = two_gateways(&home).await;
    let balancer = nginx(&gateways);
    assert_eq!(ask(balancer.address, &capture("early")).await.status, 201);

    let file = fs::read_to_string(home.file()).unwrap();
    let [start, end] = ["  - name: charges", "  - name: refunds"].map(|it| file.find(it).unwrap());
    let copy = file[start..end]
        .replace("name: charges", "name: capture")
        .replace("path_prefix: /v1/charges", &format!("path: '{CAPTURE}'"))
        .replace(ORDER, capture_references());
    home.change("routes:\n", &format!("routes:\n{copy}"));
    reload(&gateways).await;

    assert!(ask(balancer.address, &capture("early")).await.is_replay());
    assert_eq!(ask(balancer.address, &capture("late")).await.status, 201);
    assert_eq!(shop.api.count(), 2);
    let found = shop.operate(&home, &gateways, "keys find ch_1").await;
    assert!(found.contains("Matches: 1.") && found.contains("incomplete"), "{found}");
}

#[tokio::test]
async fn the_guides_command_for_helm_watches_only_with_shadow() {
    for (options, watched) in [("", 0), ("--shadow", 2)] {
        let command = format!("{} {}", init(options).trim_end(), block(PAGE, "--for helm"));
        let home = Home::new();
        succeeds(&home, &command.replace("oncegate init", "\"$PROGRAM\" init")).await;
        let values = fs::read_to_string(home.path().join("values.yaml")).unwrap();
        let modes = values.lines().filter(|line| line.trim_start().starts_with("mode: watch"));
        assert_eq!(modes.count(), watched, "{values}");
    }
}
