//! Takes a live API through shadow mode, the rehearsal and the switch, and a new API straight to protection,
//! with the guide's own commands.
//!
//! The API accepts only HTTPS, as Django can. nginx connects to the gateways from another address.

use std::fs;

use oncegate_testing::{Balancer, Gateway, Home, Request, Upstream, answer, ask, eventually, post};

use crate::{
    production::{serve, succeeds},
    support::{Ensemble, KazooClient},
};

const SET_UP: &str = include_str!("../../docs/guide/set-up-zookeeper.md");
const CHECKLIST: &str = include_str!("../../docs/guide/production-checklist.md");
const FIND: &str = include_str!("../../docs/guide/find-a-payment.md");
const BALANCER: &str = "127.0.0.2";
const CLIENT: &str = "127.0.0.1";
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

/// The lines of a text, without the padding of `uniq`.
fn rows(text: &str) -> Vec<String> {
    text.trim().lines().map(|line| line.trim().to_owned()).collect()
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

fn search() -> Request {
    job().to("/v1/charges/search?customer=7")
}

// === impl Shop ===

impl Shop {
    async fn open() -> Self {
        let api = Upstream::scripted(|received| match received.header("x-forwarded-proto") {
            Some("https") if received.header("x-outage").is_some() => answer("502 Down", "", ""),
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
            .replace("zk1:2181", &server)
            .replace("api:9000", &self.api.address.to_string())
            .replace("10.0.0.10", BALANCER);
        let script = format!(
            "PATH=$PATH:/usr/share/zookeeper/bin\noncegate() {{ \"$PROGRAM\" \"$@\"; }}\n\
             curl() {{ command curl --interface {BALANCER} \"$@\"; }}\n{commands}"
        );
        succeeds(home, &script).await
    }

    /// Runs an operator's command at the first gateway. The output ends with the exit code, unless that is 0.
    async fn operate(&self, home: &Home, [first, _]: &[Gateway; 2], command: &str) -> String {
        let commands = format!(
            "export ONCEGATE_ADMIN_TOKEN_FILE=private/admin-token\n\
             oncegate {command} --admin http://{} || echo \"exit $?\"",
            first.admin
        );
        self.run(home, &commands).await
    }

    /// Takes steps 1 to 3, with this text after the servers, and with these options before the guide's.
    async fn set_up(&self, chroot: &str, options: &str) -> Home {
        let home = self.write_file(chroot, options).await;
        self.create_ledger(&home).await;
        home
    }

    async fn write_file(&self, chroot: &str, options: &str) -> Home {
        let home = Home::new();
        let init = block(SET_UP, "oncegate init")
            .replace("zk3:2181", &format!("zk3:2181{chroot}"))
            .replace("oncegate init", &format!("oncegate init {options}"));
        self.run(&home, &init).await;
        home
    }

    async fn create_ledger(&self, home: &Home) {
        for commands in [block(SET_UP, "ledger init"), block(SET_UP, "oncegate doctor\n")] {
            self.run(home, commands).await;
        }
    }

    /// Takes the same steps with the upstreams and the routes of the `real` file, which come last in it.
    async fn set_up_rehearsal(&self, real: &Home) -> Home {
        let home = self.write_file("/oncegate-rehearsal", "").await;
        let [own, real] = [&home, real].map(|home| {
            let file = fs::read_to_string(home.file()).unwrap();
            file[file.find("\nupstreams:").unwrap()..].to_owned()
        });
        home.change(&own, &real.replace("mode: watch", "mode: protect"));
        self.create_ledger(&home).await;
        home
    }

    /// Sends the guide's test charge to both gateways. Returns the numbers of charges and of replays.
    async fn test_charge(&self, home: &Home, [first, second]: &[Gateway; 2]) -> (usize, usize) {
        let commands = block(SET_UP, "for gateway in")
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

        let printed = self.run(home, block(CHECKLIST, "--path /v1/payouts")).await;
        let route = printed.split("\n\n").find(|part| part.contains("- name: payouts")).unwrap();
        home.change("  # All other requests", &format!("{route}\n  # All other requests"));
        reload_without_a_loss().await;

        home.change("namespace: payouts", "required: false\n      namespace: payouts");
        self.run(home, block(CHECKLIST, "mode: protect/")).await;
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

/// Sends the requests that protection would refuse, and counts their lines with the guide's command.
async fn find_refusals(shop: &Shop, home: &Home, gateways: &[Gateway; 2]) {
    let balancer = nginx(gateways);
    let count = async || {
        home.save("gateway.log", gateways.each_ref().map(Gateway::log_text).join("\n"));
        rows(&shop.run(home, block(CHECKLIST, "would have refused")).await)
    };

    let before = shop.api.count();
    for (request, times) in [(job(), 2), (search(), 5)] {
        for _ in 0..times {
            assert_eq!(ask(balancer.address, &request).await.status, 201);
        }
    }
    assert_eq!(shop.api.count() - before, 7);
    let refund = post("outage").to("/v1/refunds").header("X-Outage", "1");
    for _ in 0..4 {
        assert_eq!(ask(balancer.address, &refund).await.status, 502);
    }
    let shown = block(CHECKLIST, "\"without_key\"]");
    let shown = rows(&shown.replace("10.0.3.7", CLIENT).replace("10.0.2.4", CLIENT));
    eventually("the guide's three rows", async || count().await == shown).await;

    // The other two lines of the log have their reason in other fields.
    for request in [post("reused"), post("reused").body("amount=6"), post("k").to("/v1/Charges")] {
        assert_eq!(ask(balancer.address, &request).await.status, 201);
    }
    for (path, reason) in [("/v1/charges", "body"), ("/v1/Charges", "path")] {
        let row = format!(r#"1 ["POST","{path}","{CLIENT}","{reason}"]"#);
        eventually(&row, async || count().await.contains(&row)).await;
    }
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
async fn each_result_on_the_road_through_shadow_mode_is_what_the_guide_says() {
    let shop = Shop::open().await;
    let real = shop.set_up("", &format!("--shadow {}", capture_option())).await;
    real.change(ORDER, capture_references());
    let gateways = two_gateways(&real).await;
    let balancer = nginx(&gateways);
    assert_eq!(shop.test_charge(&real, &gateways).await, (2, 0));
    eventually("the duplicate in the report", async || {
        let report = shop.operate(&real, &gateways, "report").await;
        report.contains("1 duplicate would have been stopped")
    })
    .await;
    find_refusals(&shop, &real, &gateways).await;

    let rehearsal = shop.set_up_rehearsal(&real).await;
    let rehearsing = two_gateways(&rehearsal).await;
    assert_eq!(shop.test_charge(&rehearsal, &rehearsing).await, (1, 1));
    rehearsing.into_iter().for_each(Gateway::kill);
    shop.run(&rehearsal, block(CHECKLIST, "deleteall")).await;
    assert!(KazooClient::of(&shop.ensemble).get("/oncegate-rehearsal").await.is_err());
    assert_eq!(serve(&rehearsal).exit_code().await, 1, "a forgotten file starts no gateway");

    let unprotected = block(CHECKLIST, "name: search").replace("\n  ", "\n");
    real.change("routes:\n", unprotected.trim_start());
    real.change("namespace: charges", "required: false\n      namespace: charges");
    reload(&gateways).await;
    shop.run(&real, block(CHECKLIST, "mode: protect/")).await;
    reload(&gateways).await;
    assert_eq!(shop.test_charge(&real, &gateways).await, (1, 1), "a watched key runs once more");
    for (request, runs) in [(post("paid"), 1), (capture("first"), 1), (search(), 2), (job(), 2)] {
        let before = shop.api.count();
        for _ in &gateways {
            assert_eq!(ask(balancer.address, &request).await.status, 201);
        }
        assert_eq!(shop.api.count() - before, runs);
    }
    assert_eq!(ask(balancer.address, &job().to("/v1/refunds")).await.code(), "key-missing");
    let found = shop.operate(&real, &gateways, "keys find 17").await;
    assert!(found.contains("Matches: 1.") && found.contains("in shadow mode"), "{found}");

    shop.add_a_path(&real, &gateways).await;
    go_back(&shop, &real, &gateways).await;
}

#[tokio::test]
async fn without_shadow_the_guides_commands_protect_from_the_first_payment() {
    let shop = Shop::open().await;
    let home = shop.set_up("", &capture_option()).await;
    home.change(ORDER, capture_references());
    let gateways = two_gateways(&home).await;
    let balancer = nginx(&gateways);

    assert_eq!(shop.test_charge(&home, &gateways).await, (1, 1));
    assert_eq!(ask(balancer.address, &job()).await.code(), "key-missing");
    assert_eq!(ask(balancer.address, &capture("first")).await.status, 201);
    assert_eq!(shop.api.count(), 2);
    let absent = shop.operate(&home, &gateways, "keys find 99").await;
    assert!(absent.contains("exit 3"), "a capture leaves the search complete: {absent}");

    shop.run(&home, block(SET_UP, "ledger init")).await;
    assert_eq!(shop.test_charge(&home, &gateways).await, (0, 2), "the ledger keeps its keys");
}

#[tokio::test]
async fn a_capture_that_gets_its_route_after_the_switch_does_not_run_again() {
    let shop = Shop::open().await;
    let home = shop.set_up("", "").await;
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
    for (options, watched) in [("", 0), (" --shadow", 2)] {
        let (home, program) = (Home::new(), format!("\"$PROGRAM\" init{options}"));
        succeeds(&home, &block(SET_UP, "--for helm").replace("oncegate init", &program)).await;
        let values = fs::read_to_string(home.path().join("values.yaml")).unwrap();
        let modes = values.lines().filter(|line| line.trim_start().starts_with("mode: watch"));
        assert_eq!(modes.count(), watched, "{values}");
    }
}
