//! The files of `init` behind a proxy, and what the commands say about that proxy.

use oncegate_testing::{
    Balancer, Config, Gateway, Home, Refusing, Request, Step, Upstream, answer, ask, get, page,
    post, run,
};

use super::{form, start, start_printing};

const FORM: &str = "form --path /checkout/ --caller cookie:sessionid";

fn in_browser(request: Request) -> Request {
    request.header("Accept", "text/html,*/*;q=0.8")
}

/// Runs a command with the file in `home`, and returns its output.
async fn printed(home: &Home, words: &[&str]) -> String {
    let file = home.file();
    let output = run(&[words, &["--config", file.to_str().unwrap()]].concat()).await;
    assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// The notes of `try`, which its table must have, too.
async fn notes(home: &Home, request: &Request) -> String {
    home.save("request", request.bytes());
    let option = format!("--request={}", home.path().join("request").display());
    let json = printed(home, &["try", "--json", &option]).await;
    let json: serde_json::Value = serde_json::from_str(&json).unwrap();
    let table = printed(home, &["try", &option]).await.replace("\n  ", " ");
    let notes = json["notes"].as_array().unwrap().iter().map(|note| note.as_str().unwrap());
    notes.inspect(|note| assert!(table.contains(note), "{table}")).collect()
}

#[tokio::test]
async fn the_headers_of_a_local_proxy_reach_the_api_unchanged() {
    let upstream = Upstream::start();
    let (gateway, _home) = start("keys --path /v1/charges --caller X-Api-Key", &upstream).await;
    for request in [get("/"), post("k")] {
        let request = request.header("X-Forwarded-Proto", "https").header("X-Real-IP", "192.0.2.7");
        gateway.ask(&request.header("Client-Cert", ":AA==:")).await;
        let seen = upstream.last();
        let seen = ["x-forwarded-proto", "x-real-ip", "client-cert"].map(|name| seen.header(name));
        assert_eq!(seen, [Some("https"), Some("192.0.2.7"), None]);
    }
}

#[tokio::test]
async fn a_forwarding_header_names_a_caller_only_behind_a_proxy_that_the_user_has_named() {
    for (name, behind, runs) in [
        ("X-Forwarded-User", "", 0),
        ("Forwarded", "", 0),
        ("X-Real-IP", "", 0),
        ("Client-Cert", "", 0),
        ("Client-Cert", " --behind 127.0.0.1", 0),
        ("X-Forwarded-User", " --behind 127.0.0.1", 1),
    ] {
        let upstream = Upstream::start();
        let flags = format!(
            "keys --path /v1/charges --caller header:{name}{behind} --allow scope-forgeable"
        );
        let (gateway, _home) = start(&flags, &upstream).await;
        let status = gateway.ask(&post("k").header(name, "alice")).await.status;
        assert_eq!((upstream.count(), status == 400), (runs, runs == 0), "{flags}");
    }
}

#[tokio::test]
async fn check_suggests_keep_without_a_warning() {
    let home = Home::new();
    let trusting = "trusted_proxies: [10.0.0.7]";
    for (listen, upstream, suggests) in [
        (trusting, "", true),
        (trusting, "forwarded_headers: true", false),
        (trusting, "forwarded_headers: false", false),
        (trusting, "forwarded_headers: keep", false),
        ("trusted_proxies: [10.0.0.7], proxy_protocol: true", "", false),
        ("", "", false),
    ] {
        let config = Config::to(([127, 0, 0, 1], 9).into()).listen(listen).upstream(upstream);
        home.write(&config.rules("namespace: a").top("allow: [ledger-memory, ledger-embedded]"));
        let text = printed(&home, &["check"]).await;
        assert_eq!(text.contains("keep` into `upstreams.payments`"), suggests, "{text}");
        assert_eq!(text.contains("lower its count first"), suggests, "{text}");
        assert!(text.ends_with("passes, no warnings\n") && text.matches("warning").count() == 1);
    }
}

#[tokio::test]
async fn try_says_when_the_api_would_not_get_the_forwarded_scheme() {
    let (upstream, secure) = (Upstream::start(), post("k").header("X-Forwarded-Proto", "https"));
    for (listen, setting, cause) in [
        ("", "", Some("`listen.trusted_proxies`, and `forwarded_headers: keep`")),
        ("", "forwarded_headers: keep", Some("`listen.trusted_proxies`.")),
        ("trusted_proxies: [127.0.0.1]", "forwarded_headers: false", Some("headers: false`")),
        ("trusted_proxies: [127.0.0.1]", "forwarded_headers: keep", None),
    ] {
        let config = Config::to(upstream.address).listen(listen).upstream(setting);
        let (gateway, home) = Gateway::start(&config).await;
        gateway.ask(&secure).await;
        let is_removed = upstream.last().header("x-forwarded-proto") != Some("https");

        let said = notes(&home, &secure).await;

        assert_eq!(said.contains("removes the request's X-Forwarded-Proto"), is_removed, "{said}");
        assert!(cause.map_or(!is_removed, |cause| said.contains(cause)), "{said}");
        assert!(!notes(&home, &post("k")).await.contains("X-Forwarded-Proto"));
    }
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn each_cure_for_an_address_that_a_route_refuses_works() {
    for (path, other) in [
        ("/index.php", "/"),
        ("/shop/index.php/pay", "/shop/pay"),
        ("/time_entries", "/time_entries.json"),
        ("/pay.json", "/pay"),
    ] {
        let (upstream, flags) = (Upstream::start(), FORM.replace("/checkout/", path));
        let (gateway, home, by_init) = start_printing(&flags, &[upstream.address]).await;
        let by_try = notes(&home, &form("a=1").to(path)).await;
        for said in [by_init, by_try] {
            assert!(!said.contains("similar addresses"), "{said}");
        }
        let click = form("a=1").to(other);
        let refused = gateway.ask(&click).await.json();
        assert!(refused["detail"].as_str().unwrap().contains("operator must add it"), "{refused}");
        assert_eq!(upstream.count(), 0);

        let text = std::fs::read_to_string(home.file()).unwrap();
        let own =
            format!("routes:\n  - {{ name: own, match: {{ path: {other} }}, upstream: api }}\n");
        for (cured, runs) in [
            (text.replace("routes:\n", &own), 2),
            (text.replace(&format!("path: {path} "), &format!("path: [{path}, {other}] ")), 3),
        ] {
            home.save(home.file().file_name().unwrap().to_str().unwrap(), cured);
            gateway.reload().await;
            gateway.ask(&click).await;
            gateway.ask(&click).await;
            assert_eq!(upstream.count(), runs, "{other}");
        }
    }
}

#[tokio::test]
async fn while_the_shop_is_down_each_page_is_html() {
    let down = Refusing::new();
    for flags in [
        FORM,
        "order --path /checkout/ --order form:order --caller cookie:sessionid --allow order-scope",
        "watch --path /checkout/ --caller cookie:sessionid",
    ] {
        let (gateway, _home, _) = start_printing(flags, &[down.address]).await;
        for (request, title) in [
            (get("/"), "This page is not available"),
            (get("/checkout/"), "This page is not available"),
            (form("order=1"), "We could not process this attempt"),
            (form("a=1").to("/login/"), "We could not process this attempt"),
        ] {
            let shown = gateway.ask(&in_browser(request)).await;
            assert!(String::from_utf8_lossy(&shown.body).contains(title), "{flags}: {shown:?}");
            assert_eq!(shown.status, 502);
        }
        assert_eq!(gateway.ask(&get("/api/cart")).await.code(), "upstream-unreachable");
    }
}

#[tokio::test]
#[ignore = "needs nginx: run tests/run.sh"]
async fn behind_nginx_a_shop_keeps_its_failover_and_its_maintenance_page() {
    let (first, second) = (Refusing::new(), Refusing::new());
    let (gateway, home, _) = start_printing(FORM, &[first.address, second.address]).await;
    home.save("maintenance.html", "back soon");
    let settings =
        page::blocks(include_str!("../../../docs/operations/load-balancers.md"), "nginx")[0];
    let real = [
        ("127.0.0.1:8080", gateway.address.to_string()),
        ("/var/www/shop", format!("\"{}\"", home.path().display())),
    ];
    let nginx = Balancer::nginx(settings, "443 ssl", &real);
    let visit = async |request| {
        let shown = ask(nginx.address, &in_browser(request)).await;
        (shown.status, String::from_utf8(shown.body).unwrap())
    };

    assert_eq!(visit(get("/")).await, (502, "back soon".into()));
    assert!(visit(form("card=1")).await.1.contains("We could not process this attempt"));

    let shop = second.listen();
    shop.now(|_| answer("200 OK", "", "shop"));
    for request in [get("/"), get("/"), form("card=1"), form("card=1"), form("card=2")] {
        assert_eq!(visit(request).await, (200, "shop".into()));
    }
    assert_eq!(shop.count(), 4);

    // The maintenance page would invite a second payment.
    shop.now(|_| vec![Step::Close]);
    assert!(visit(form("card=3")).await.1.contains("may have gone through"));
    assert_eq!(shop.count(), 5);

    gateway.kill();
    assert_eq!(visit(get("/")).await, (502, "back soon".into()));
}
