//! Takes a live API through shadow mode, the rehearsal and the switch, with the guide's page as it is printed.
//!
//! Only hosts and ports differ. nginx is in front of two gateways, and good requests flow all the time.

mod machine;
pub(crate) mod page;
mod traffic;

use oncegate_testing::{
    Balancer, Issuer, Upstream, eventually,
    page::{assert_shows, blocks},
};

use self::{
    machine::{BALANCER, Machine, Running},
    page::PAGE,
    traffic::{Phase, Traffic},
};
use crate::support::Ensemble;

const RELOADED: &str = ": configuration reloaded\n";

/// The two gateways' machines, which know what stands for each address of the page.
fn machines(others: &[(&'static str, String)]) -> [Machine; 2] {
    let [mut first, mut second] = [1, 2].map(Machine::new);
    let mut addresses = vec![
        ("gateway-1:8080", first.listen.to_string()),
        ("gateway-2:8080", second.listen.to_string()),
        ("gateway-1:9090", first.admin.to_string()),
        ("gateway-2:9090", second.admin.to_string()),
        ("gateway-2:", second.home.path().display().to_string()),
        ("10.0.0.10", BALANCER.to_owned()),
    ];
    addresses.extend_from_slice(others);
    first.addresses.clone_from(&addresses);
    second.addresses = addresses;
    [first, second]
}

async fn serve(machine: &Machine, command: &str) -> Running {
    let gateway = machine.start(command, machine.listen).await;
    eventually("a ready gateway", async || machine.try_to_run("oncegate health").await.0).await;
    gateway
}

fn nginx([first, second]: &[Machine; 2]) -> Balancer {
    let changes = [
        ("10.0.0.11:8080", first.listen.to_string()),
        ("10.0.0.12:8080", second.listen.to_string()),
        ("$scheme;", format!("https; proxy_bind {BALANCER};")),
    ];
    Balancer::nginx(include_str!("../../../config/nginx.conf"), "80", &changes)
}

/// The route that the report prints, as it stands there.
fn cure_in(report: &str) -> String {
    let (_, below) = report.split_once("only if this path moves no money").expect(report);
    let lines = below.lines().skip_while(|line| !line.trim_start().starts_with("- name:"));
    lines.take_while(|line| !line.trim().is_empty()).flat_map(|line| [line, "\n"]).collect()
}

fn assert_paid_once(printed: &str, api: &Upstream, key: &str) {
    assert_eq!(printed.matches("HTTP/1.1 201").count(), 2, "{printed}");
    assert_eq!(printed.matches("idempotent-replayed: true").count(), 1, "{printed}");
    assert_eq!(api.executions(key), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_page_takes_a_live_api_to_protection_and_no_good_request_fails() {
    let (api, test_api, mut issuer) = (Upstream::start(), Upstream::start(), Issuer::start().await);
    let (ensemble, rehearsal) = (Ensemble::single("tickTime=2000").await, Machine::new(3));
    let machines = machines(&[
        ("zk1:2181,zk2:2181,zk3:2181", ensemble.servers()[0].to_string()),
        ("test-api:9000", test_api.address.to_string()),
        ("api:9000", api.address.to_string()),
        ("https://login.example.com", issuer.url.clone()),
        ("127.0.0.1:8180", rehearsal.listen.to_string()),
    ]);
    let [first, second] = &machines;
    let [
        init,
        create,
        copy,
        start,
        report,
        after_cure,
        rehearse,
        drill,
        edit,
        reload,
        charge,
        find,
    ] = page::steps().try_into().expect("this test runs each block of the page");
    let [not_ready, ready, ..] = blocks(PAGE, "text")[..] else {
        panic!("the page lacks a verdict")
    };

    for commands in [init, create, copy] {
        first.run(commands).await;
    }
    let _gateways = [serve(first, start).await, serve(second, start).await];
    let balancer = nginx(&machines);
    let mut traffic = Traffic::start(balancer.address, issuer.token("shop", "jwt").await.0);
    traffic.goes_on().await;

    let verdict = first.run(report).await;
    assert_shows(&verdict, &not_ready.lines().collect::<Vec<_>>());

    // A reader who switches too early is stopped, and writes `mode: watch` again.
    for machine in &machines {
        machine.run(edit).await;
    }
    let refusal = first.run(reload).await;
    assert!(!refusal.contains(RELOADED) && refusal.contains("/v1/charges/search"), "{refusal}");
    for machine in &machines {
        machine.run("sed -i 's/mode: protect/mode: watch/' oncegate.yaml").await;
    }
    traffic.goes_on().await;

    let cure = cure_in(&verdict);
    assert!(
        blocks(PAGE, "yaml")[0].contains(cure.trim_end()),
        "the page shows another cure:\n{cure}"
    );
    for machine in &machines {
        machine.home.change("\nroutes:\n", &format!("\nroutes:\n{cure}"));
        let verdict = machine.run(after_cure).await;
        assert!(!verdict.contains("is not ready"), "{verdict}");
    }
    // The route needs enough requests first.
    while !first.run(report).await.contains(ready.split('…').next().unwrap()) {
        assert!(api.count() < 20_000, "{}", first.run(report).await);
        traffic.goes_on().await;
    }

    let ports = format!("--listen {} --admin {}", rehearsal.listen, rehearsal.admin);
    let rehearsing = first.start(&format!("{} {ports}", rehearse.trim()), rehearsal.listen).await;
    assert_paid_once(&first.run(drill).await, &test_api, "order-16");
    assert_eq!((test_api.count(), api.executions("order-16")), (1, 0));
    drop(rehearsing);

    for machine in &machines {
        machine.run(edit).await;
    }
    traffic.enter(Phase::Switching);
    let switched = first.run(reload).await;
    assert_eq!(switched.matches(RELOADED).count(), 2, "{switched}");
    traffic.enter(Phase::Protected);
    assert_paid_once(&first.run(charge).await, &api, "order-17");
    let found = first.run(find).await;
    assert!(found.contains("Matches: 1."), "{found}");

    traffic.goes_on().await;
    let keys = traffic.end().await;
    assert!(!keys.is_empty());
    for key in keys {
        assert_eq!(api.executions(&key), 1, "{key}");
    }
}
