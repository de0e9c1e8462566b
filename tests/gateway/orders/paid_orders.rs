//! No command forgets a paid order unless the operator insists.

use std::time::Duration;

use oncegate_core::domain::Clock;
use oncegate_testing::{Config, Gateway, Home, Upstream, post};
use rustix::process::Signal;

use super::{ORDER, carts, pay};
use crate::operator::command;

const SECRET: &str = "key_secret: correct-horse-battery";
const BOTH: &str = "key_secret: correct-horse-battery\nprevious_key_secret: none";
const NEVER: &str = "retention: { completed: 90d, unknown: never }";

fn orders(upstream: &Upstream, rules: &str) -> Config {
    carts(upstream, &format!("{ORDER}, {rules}")).durable()
}

/// Starts a gateway, asks it to pay order 7, and stops it.
async fn pay_once(home: &Home, config: &Config) {
    let gateway = home.start(config).await;
    assert_eq!(gateway.ask(&pay("7", "a")).await.status, 201);
    gateway.signal(Signal::TERM);
    assert_eq!(gateway.exit_code().await, 0);
}

/// Returns the exit code and all that the command has printed.
async fn run(home: &Home, words: &str) -> (i32, String) {
    let file = home.file().display().to_string();
    let words: Vec<_> = words.split(' ').chain(["--config", &file]).collect();
    let output = command(&words, &[], "").await;
    (output.code, output.text + &output.error)
}

/// Whether `text` has the date `days` from now. An hour earlier also counts, for a run at midnight.
fn names_day(text: &str, days: u64) -> bool {
    [24 * days, 24 * days - 1].into_iter().any(|hours| {
        let day = Clock::system().wall().after(Duration::from_hours(hours));
        text.contains(&day.to_string()[..16])
    })
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn the_previous_ids_of_paid_orders_are_forgotten_only_by_force() {
    let bounded = "retention: { completed: 90d, unknown: 100d }";
    for (retention, days) in [(NEVER, 91), (bounded, 191)] {
        let (upstream, home) = (Upstream::start(), Home::new());
        let config = |top| orders(&upstream, retention).top(top);
        pay_once(&home, &config("")).await;
        pay_once(&home, &config(BOTH)).await;
        let (_, advice) = run(&home, "doctor").await;

        // An operator may have removed the previous value from the file already.
        for (top, words) in
            [(BOTH, " --forget-previous"), (SECRET, " --forget-previous"), (SECRET, "")]
        {
            home.write(&config(top));
            let (code, said) = run(&home, &format!("keys rebind --yes{words}")).await;
            pay_once(&home, &config(BOTH)).await;
            assert_eq!((upstream.count(), code), (1, 1), "{said}");
            assert!(names_day(&said, days) && said.contains("--force"), "{said}");
        }
        assert!(names_day(&advice, days), "{advice}");

        let (code, said) = run(&home, "keys rebind --forget-previous --yes --force").await;
        assert!(code == 0 && said.contains("can be paid again"), "{said}");
        pay_once(&home, &config(SECRET)).await;
        assert_eq!(upstream.count(), 2);
    }
}

#[tokio::test]
async fn a_shorter_retention_does_not_shorten_the_wait_for_earlier_orders() {
    let bounded = "retention: { completed: 90d, unknown: 100d }";
    for (earlier, days) in [(NEVER, 91), (bounded, 191)] {
        let (upstream, home) = (Upstream::start(), Home::new());
        let short =
            |top| orders(&upstream, "retention: { completed: 1h, unknown: never }").top(top);
        pay_once(&home, &orders(&upstream, earlier)).await;
        pay_once(&home, &short("")).await;
        pay_once(&home, &short(BOTH)).await;

        let (code, said) = run(&home, "keys rebind --forget-previous --yes").await;

        assert!(code == 1 && names_day(&said, days), "{said}");
        assert_eq!(upstream.count(), 1);
    }
}

#[tokio::test]
async fn a_rebind_forgets_paid_orders_only_by_force() {
    for (from, to) in [("routes:", &*format!("{SECRET}\nroutes:")), ("path:cart", "query:cart")] {
        let (upstream, home) = (Upstream::start(), Home::new());
        let config = orders(&upstream, NEVER);
        pay_once(&home, &config).await;
        home.change(from, to);

        let (code, said) = run(&home, "keys rebind --yes").await;

        assert!(code == 1 && names_day(&said, 90), "{said}");
        pay_once(&home, &config).await;
        assert_eq!(upstream.count(), 1);
        home.change(from, to);
        let (code, said) = run(&home, "keys rebind --force").await;
        assert!(code == 0 && said.contains("can be paid again"), "{said}");
    }
}

#[tokio::test]
async fn a_rebind_of_another_route_needs_no_force_and_keeps_the_orders() {
    let (upstream, home) = (Upstream::start(), Home::new());
    pay_once(&home, &orders(&upstream, NEVER)).await;
    let changed = orders(&upstream, NEVER).rules("header: Request-Key");
    assert_eq!(home.fail(&changed).await.0, 1);

    assert_eq!(home.rebind().await.0, 0);

    pay_once(&home, &changed).await;
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn a_rebind_of_another_route_remembers_a_removed_route_of_orders() {
    let (upstream, home) = (Upstream::start(), Home::new());
    pay_once(&home, &orders(&upstream, NEVER)).await;
    let header = "header: Request-Key";
    home.write(&Config::to(upstream.address).durable().rules(header));
    // Otherwise this route would forward the orders without protection, which also needs force.
    home.change("path_prefix: / }", "path_prefix: /plain }");
    assert_eq!(home.rebind().await.0, 0);

    let back = orders(&upstream, NEVER).rules(header);
    home.write(&back);
    home.change("path:cart", "query:cart");
    let (code, said) = run(&home, "keys rebind --yes").await;

    assert!(code == 1 && said.contains("route `carts` can have paid orders"), "{said}");
    pay_once(&home, &back).await;
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn a_release_by_status_leaves_out_paid_orders() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&orders(&upstream, NEVER)).await;
    gateway.ask(&pay("7", "a")).await;
    gateway.ask(&post("k")).await;

    for status in ["2xx", "201"] {
        let words = format!("release --completed --status {status} --reason test --yes");
        let (code, said) = gateway.keys(&words).await;

        gateway.ask(&pay("7", "b")).await;
        assert_eq!(upstream.count(), 2, "{said}");
        assert!(code == 1 && said.contains("left out 1, which are orders that may be"), "{said}");
        let has_id = said.split(|c: char| !c.is_ascii_hexdigit()).any(|digits| digits.len() >= 8);
        assert!(!has_id, "{said}");
    }
}
