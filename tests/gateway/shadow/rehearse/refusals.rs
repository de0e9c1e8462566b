//! When a rehearsal doesn't begin.

use oncegate_testing::{Config, Gateway, Home, Refusing, Upstream, post, run};

use super::{ANY_PORTS, Rehearsal, home_with, url, watching};

/// Returns what it prints before it exits with 2.
async fn refusal(home: &Home, words: &[&str]) -> String {
    let mut rehearsal = Rehearsal::spawn(home, &[words, &ANY_PORTS].concat(), &[]);
    assert_eq!(rehearsal.start_or_end().await, Some(2), "{words:?}");
    rehearsal.text()
}

/// A file with a second upstream, `reports`.
fn with_two_upstreams(payments: &Upstream, reports: &Upstream) -> Home {
    let route = "name: reports, match: { path_prefix: /reports }";
    let home = home_with(&watching(payments).route(route));
    home.change("/reports }, upstream: payments", "/reports }, upstream: reports");
    home.change(
        "upstreams:",
        &format!("upstreams:\n  reports: {{ endpoints: '{}' }}", url(reports)),
    );
    home
}

#[tokio::test]
async fn an_address_of_production_is_refused_in_each_spelling() {
    let (first, second) = (Upstream::start(), Upstream::start());
    let home = home_with(&Config::to_all([first.address, second.address]));
    let port = second.address.port();
    for spelling in [
        url(&first),
        format!("http://127.0.0.1:{port}"),
        format!("HTTP://127.0.0.1:{port}/"),
        format!("https://127.0.0.1:{port}/sandbox"),
        format!("http://LocalHost.:{port}"),
        format!("http://[::ffff:127.0.0.1]:{port}"),
        format!("http://0.0.0.0:{port}"),
        format!("payments=http://127.0.0.1:0{port}"),
    ] {
        let printed = refusal(&home, &["--upstream", &spelling]).await;
        assert!(printed.contains("same server as `upstreams.payments.endpoints`"), "{printed}");
        assert!(printed.contains("would charge and break production"), "{printed}");
    }
    home.change(&url(&second), &format!("http://localhost:{port}"));
    assert!(refusal(&home, &["--upstream", &url(&second)]).await.contains("same server"));
    assert_eq!((first.connections(), second.connections()), (0, 0));
}

#[tokio::test]
async fn each_upstream_needs_a_url_that_no_upstream_of_the_file_has() {
    let [payments, reports, test, other] = std::array::from_fn(|_| Upstream::start());
    let home = with_two_upstreams(&payments, &reports);
    let named = |name: &str, api| format!("--upstream={name}={}", url(api));
    let cases = [
        (vec![], "`reports` has no test system"),
        (vec![format!("--upstream={}", url(&test))], "write `--upstream NAME=URL` for each"),
        (vec![named("payments", &test)], "add `--upstream reports=URL`"),
        (vec![named("payment", &test)], "names `payment`, but the file has only"),
        (vec![named("payments", &test), named("payments", &other)], "two URLs"),
        (vec![named("payments", &reports), named("reports", &test)], "`upstreams.reports."),
    ];
    for (words, reason) in cases {
        let printed = refusal(&home, &words.iter().map(String::as_str).collect::<Vec<_>>()).await;
        assert!(printed.contains(reason), "{printed}");
    }

    let words = [&*named("payments", &test), &*named("reports", &other)];
    let rehearsal = Rehearsal::start_with(&home, &words, &[]).await;
    rehearsal.ask(&post("k")).await;
    rehearsal.ask(&post("k").to("/reports")).await;
    assert_eq!((&*test.last().target, &*other.last().target), ("/v1/charges", "/reports"));
    assert_eq!((payments.connections(), reports.connections()), (0, 0));
}

#[tokio::test]
async fn a_bad_url_is_refused_without_its_password() {
    let (production, test) = (Upstream::start(), Upstream::start());
    let home = home_with(&watching(&production));
    for (url, reason) in [
        (format!("http://user:pass=word@{}", test.address), "a user name or a password"),
        (format!("http://{}/?key=word", test.address), "has a query"),
        (test.address.to_string(), "has no scheme"),
    ] {
        let printed = refusal(&home, &["--upstream", &url]).await;
        assert!(printed.contains(reason) && !printed.contains("=word"), "{printed}");
    }
}

#[tokio::test]
async fn the_real_gateway_is_no_test_system_and_keeps_its_port() {
    let (production, test) = (Upstream::start(), Upstream::start());
    let (gateway, home) = Gateway::start(&watching(&production)).await;
    let real = gateway.address.to_string();
    home.change("127.0.0.1:0", &real);
    let printed = refusal(&home, &["--upstream", &format!("http://{real}")]).await;
    assert!(printed.contains("that gateway forwards to production"), "{printed}");

    for taken in [real.clone(), production.address.to_string()] {
        let words = ["--upstream", &url(&test), "--listen", &taken, "--admin", "127.0.0.1:0"];
        let mut rehearsal = Rehearsal::spawn(&home, &words, &[]);
        assert_eq!(rehearsal.start_or_end().await, Some(2));
        assert!(rehearsal.text().contains("--listen is an address that the file has"));
    }
}

#[tokio::test]
async fn a_verifier_must_not_send_credentials_to_an_upstream_of_production() {
    let (production, test) = (Upstream::start(), Upstream::start());
    let verifiers = format!(
        "verifiers: {{ auth: {{ forward_auth: {{ url: '{}/auth' }} }} }}",
        url(&production)
    );
    let home = home_with(&watching(&production).rules("verifier: auth").top(&verifiers));

    let printed = refusal(&home, &["--upstream", &url(&test)]).await;

    assert!(
        printed.contains("the verifier `auth` would send the drills' credentials"),
        "{printed}"
    );
    assert_eq!(production.connections(), 0);
}

#[tokio::test]
async fn a_rehearsal_neither_forwards_to_itself_nor_takes_a_real_port_by_default() {
    let (production, own) = (Upstream::start(), Refusing::new());
    let home = home_with(&watching(&production));
    let (address, url) = (own.address.to_string(), format!("http://{}", own.address));
    home.change("127.0.0.1:0", "127.0.0.1:8180");
    for (listen, reason) in [
        (&["--listen", &address][..], "leads to the rehearsal itself"),
        (&[], "name another address with --listen"),
    ] {
        let words = [&["--upstream", &url, "--admin", "127.0.0.1:0"], listen].concat();
        let mut rehearsal = Rehearsal::spawn(&home, &words, &[]);
        assert_eq!(rehearsal.start_or_end().await, Some(2));
        assert!(rehearsal.text().contains(reason));
    }
}

#[tokio::test]
async fn no_stand_in_replaces_the_address_of_production_or_the_secret_of_a_verifier() {
    let (production, test) = (Upstream::start(), Upstream::start());
    let home = home_with(&watching(&production));
    home.change(&url(&production), "${UNSET_API_URL}");
    let printed = refusal(&home, &["--upstream", &url(&test)]).await;
    assert!(printed.contains("can't tell the test system from production"), "{printed}");

    let verifiers = "verifiers: { auth: { forward_auth: { url: '${UNSET_AUTH_URL}' } } }";
    let home = home_with(&watching(&production).rules("verifier: auth").top(verifiers));
    let printed = refusal(&home, &["--upstream", &url(&test)]).await;
    assert!(printed.contains("can't verify callers, because `verifiers.auth."), "{printed}");
}

#[tokio::test]
async fn a_danger_that_would_stop_the_switch_stops_the_rehearsal() {
    let (production, test) = (Upstream::start(), Upstream::start());
    let mut config = watching(&production);
    config.rules = "scope: [X-Shop], mode: '${MODE:-watch}'".into();
    let home = home_with(&config);
    let check = run(&["check", "--config", home.file().to_str().unwrap()]).await;
    assert!(check.status.success(), "{check:?}");
    let printed = refusal(&home, &["--upstream", &url(&test)]).await;
    assert!(
        printed.contains("scope-forgeable") && printed.contains("as if each `mode: watch`"),
        "{printed}"
    );
}
