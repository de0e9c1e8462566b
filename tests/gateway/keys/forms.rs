//! Cookies identify browsers, replays can set cookies, and errors can be pages.

use oncegate::IdempotencyLayer;
use oncegate_testing::{
    Config, Gateway, Home, Request, Step, Upstream, answer, ask, post, run, service::Service,
};

use crate::operator::keys;

const SECRETS: &str = "answer_secrets: ['b2xkIHNlY3JldCBvZiB0aGlydHktdHdvIGJ5dGVzISE=']";
const SCOPE: &str = "scope: ['cookie:sessionid']";
const COOKIES: &str = "Set-Cookie: a=marker; HttpOnly\r\nSet-Cookie: sessionid=marker\r\n";

fn config(upstream: &Upstream, rules: &str) -> Config {
    Config { rules: rules.into(), ..Config::to(upstream.address) }
}

fn replaying(upstream: &Upstream) -> Config {
    config(upstream, SCOPE).rules("replay_cookies: true").top(SECRETS).durable()
}

/// Each line of `cookies` becomes a `Cookie` line.
fn click(cookies: &str) -> Request {
    cookies.lines().fold(post("k"), |request, line| request.header("Cookie", line))
}

async fn reload(gateway: &Gateway, home: &Home, config: &Config) {
    home.write(config);
    assert_eq!(gateway.reload().await["message"], "configuration reloaded");
}

fn file_has_cookies(home: &Home) -> bool {
    String::from_utf8_lossy(&std::fs::read(home.ledger()).unwrap()).contains("=marker")
}

#[tokio::test]
async fn one_cookie_is_the_caller_in_the_gateway_and_in_the_layer() {
    let (upstream, service) = (Upstream::start(), Service::default());
    let (gateway, _home) = Gateway::start(&config(&upstream, SCOPE)).await;
    let layer = IdempotencyLayer::builder("shop").scope(["cookie:sessionid"]).memory();
    let layer = layer.build().await.unwrap();
    for server in [gateway.address, service.with_axum(&layer).await] {
        for other in ["sessionid=a", "sessionid=A", "sessionid=a==", "sessionid=a b"] {
            assert!(!ask(server, &click(other)).await.is_replay(), "{other}");
        }
        for same in [
            "_ga=2;sessionid=a",
            "x=é\nsessionid = a ;",
            "sessionid=\"a\"",
            "sessionid=a; sessionid=a",
            "xsessionid=b; x=sessionid=b; y=\"; sessionid=a",
        ] {
            assert!(ask(server, &click(same)).await.is_replay(), "{same}");
        }
        for absent in ["", "sessionid", "sessionid=", "sessionid=\"\"", "sessionid2=a"] {
            assert_eq!(ask(server, &click(absent)).await.code(), "scope-missing", "{absent}");
        }
    }
    assert_eq!((upstream.count(), service.count()), (4, 4));
}

#[tokio::test]
async fn an_ambiguous_cookie_runs_nothing_wherever_the_route_names_it() {
    let upstream = Upstream::start();
    for rules in [
        "scope: ['cookie:sessionid'], scope_missing: anonymous",
        "scope: [X-Api-Key, 'optional:cookie:sessionid']",
        "scope: [X-Api-Key], previous_scope: ['cookie:sessionid']",
    ] {
        let (gateway, _home) = Gateway::start(&config(&upstream, rules)).await;
        for cookies in [
            "sessionid=a; sessionid=b",
            "sessionid=a\nsessionid=b",
            "sessionid=; sessionid=b",
            "sessionid=a; SESSIONID=b",
            "x=1, sessionid=b",
            "sessionid=a; x=1 sessionid=b",
            "sessionid=a, _ga=1",
            "sessionid=\"a;b\"",
        ] {
            assert_eq!(gateway.ask(&click(cookies)).await.status, 400, "{rules}: {cookies}");
        }
        assert_eq!(
            gateway.ask(&click("sessionid=a").header("Connection", "cookie")).await.status,
            400
        );
    }
    assert_eq!(upstream.count(), 0);
}

#[tokio::test]
async fn only_the_browser_sees_its_stored_cookies_and_only_with_the_setting() {
    let upstream = Upstream::always(answer("302 Found", COOKIES, ""));
    let (gateway, home) = Gateway::start(&replaying(&upstream)).await;
    let first = gateway.ask(&click("sessionid=a")).await;
    assert_eq!(
        gateway.ask(&click("sessionid=a")).await.lines("set-cookie"),
        first.lines("set-cookie")
    );
    gateway.logged_where("the changed cookie", |event| event["cookie"] == "sessionid").await;

    let lookup = ["lookup", "k", "--route", "charges", "--scope-from", "-", "--json"];
    for (scope, expected) in [
        ("cookie:sessionid: a", "completed"),
        ("Cookie: x=1:2; sessionid=a", "completed"),
        ("cookie:x: a", "the cookie sessionid is missing"),
    ] {
        let output = keys(&gateway, &lookup, scope).await;
        let shown = output.text + &output.error;
        assert!(shown.contains(expected) && !shown.contains("marker"), "{shown}");
    }
    assert!(!gateway.log_text().contains("=marker") && !file_has_cookies(&home));

    reload(&gateway, &home, &config(&upstream, SCOPE).top(SECRETS).durable()).await;
    let replay = gateway.ask(&click("sessionid=a")).await;
    assert!(replay.headers.iter().all(|(name, _)| !name.contains("cookie")), "{replay:?}");
    assert_eq!((replay.status, upstream.count()), (302, 1));
}

#[tokio::test]
async fn a_previous_scope_replays_no_cookies_but_a_previous_secret_does() {
    let upstream = Upstream::always(answer("302 Found", COOKIES, ""));
    let before = replaying(&upstream);
    let rules =
        "scope: ['cookie:PHPSESSID'], previous_scope: ['cookie:sessionid'], replay_cookies: true";
    let secret = "key_secret: 9f2c41d87be05a63c1d4e7f8092b3a5c\nprevious_key_secret: none";
    for (after, cookies) in
        [(Config { rules: rules.into(), ..before.clone() }, 0), (before.clone().top(secret), 2)]
    {
        let (gateway, home) = Gateway::start(&before).await;
        gateway.ask(&click("sessionid=a; PHPSESSID=b")).await;
        gateway.kill();
        let replay = home.start(&after).await.ask(&click("sessionid=a; PHPSESSID=b")).await;
        assert_eq!((replay.is_replay(), replay.lines("set-cookie").len()), (true, cookies));
    }
    assert_eq!(upstream.count(), 2);
}

#[tokio::test]
async fn cookies_are_not_stored_if_encryption_ends_while_their_request_runs() {
    let upstream = Upstream::always([vec![Step::Wait], answer("302 Found", COOKIES, "")].concat());
    let (gateway, home) = Gateway::start(&replaying(&upstream)).await;
    let mut client = gateway.send(&click("sessionid=a")).await;
    upstream.received(1).await;
    reload(&gateway, &home, &config(&upstream, SCOPE).durable()).await;
    upstream.go();
    assert_eq!(client.answer().await.lines("set-cookie").len(), 2);
    assert!(!file_has_cookies(&home));
}

#[tokio::test]
async fn settings_that_could_leak_cookies_are_refused_with_the_remedy() {
    let upstream = Upstream::start();
    for (rules, top, remedy) in [
        (SCOPE, "", "begin `answer_secrets`"),
        (SCOPE, &SECRETS.replace('[', "[none, "), "begin `answer_secrets`"),
        ("scope: [Cookie, 'optional:cookie:sessionid']", SECRETS, "without `optional:`"),
        (
            "scope: ['cookie:sessionid'], scope_missing: anonymous",
            SECRETS,
            "`scope_missing: reject`",
        ),
        (
            "scope: ['cookie:sessionid'], drop_headers: [Set-Cookie]",
            SECRETS,
            "leave one of them out",
        ),
        ("scope: ['cookie:sessionid=1']", SECRETS, "without a value"),
    ] {
        let wrong = config(&upstream, rules).rules("replay_cookies: true").top(top);
        let (_, error) = Home::new().fail(&wrong).await;
        assert!(error.contains(remedy), "{error}");
    }
}

#[tokio::test]
async fn only_a_request_that_prefers_html_gets_a_page() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&config(&upstream, SCOPE).errors("html")).await;
    let layer = IdempotencyLayer::builder("shop").scope(["cookie:sessionid"]).memory();
    let layer = layer.set("errors", "html").build().await.unwrap();
    for server in [gateway.address, Service::default().with_axum(&layer).await] {
        for (accept, is_page) in [
            ("text/html,application/xml;q=0.9,*/*;q=0.8", true),
            ("TEXT/HTML, */*", true),
            ("application/json; Q=0.5, text/*", true),
            ("", false),
            ("*/*", false),
            ("text/html, application/json", false),
            ("text/html;q=0.9, */*", false),
            ("text/html;q=0, text/*", false),
            ("text/html;q=inf", false),
        ] {
            let error = ask(server, &post("k").header("Accept", accept)).await;
            assert_eq!(
                (error.status, error.body.starts_with(b"<!doc")),
                (400, is_page),
                "{accept}"
            );
        }
        let paid = ask(server, &click("sessionid=a").header("Accept", "text/html")).await;
        assert!(paid.status < 300 && !paid.body.starts_with(b"<!doc"));
    }
    let marked = post("k").header("Accept", "text/html").header("X-Request-Id", "<b>&");
    let page = String::from_utf8(gateway.ask(&marked).await.body).unwrap();
    assert!(page.contains("&lt;b&gt;&amp;") && !page.contains("<b>"), "{page}");
}

#[tokio::test]
async fn a_refused_spelling_of_the_path_gets_a_page_too() {
    let upstream = Upstream::start();
    let api = "name: api, match: { path: /pay }, idempotency: { scope: [X-Api-Key] }";
    let (gateway, home) = Gateway::start(&config(&upstream, SCOPE).errors("html").route(api)).await;
    let is_page = async |path: &str| {
        let error = gateway.ask(&click("sessionid=a").to(path).header("Accept", "text/html")).await;
        assert!(matches!(error.status, 400 | 404), "{path}");
        error.body.starts_with(b"<!doc")
    };
    for path in ["/v1/charges;jsessionid=7F3A", "/v1//charges", "/V1/Charges"] {
        assert!(is_page(path).await, "{path}");
    }
    assert!(!is_page("/pay;jsessionid=7F3A").await);

    home.change("path_prefix: / }", "path_prefix: /other }");
    gateway.reload().await;
    assert!(is_page("/v1/charges;jsessionid=7F3A").await && !is_page("/elsewhere").await);

    let (shop, _home) = Gateway::start(&config(&upstream, SCOPE).errors("html")).await;
    let dotted = click("sessionid=a").to("/v1/x/..;/charges").header("Accept", "text/html");
    assert!(shop.ask(&dotted).await.body.starts_with(b"<!doc"));
    assert_eq!(upstream.count(), 0);
}

#[tokio::test]
async fn the_id_that_a_cookie_makes_never_changes() {
    let upstream = Upstream::start();
    let config =
        config(&upstream, "scope: ['cookie:sid'], namespace: c").allow("scope-authorization");
    let config = config.top("key_secret: 9f2c41d87be05a63c1d4e7f8092b3a5c");
    let (gateway, _home) = Gateway::start(&config).await;
    gateway.ask(&post("2").header("Cookie", "sid=a")).await;
    let id = "e368013bc77c3f3defa5cc9040b5e3a03628cc071af64784d33a83d3315f5dee";
    assert!(keys(&gateway, &["show", id], "").await.text.contains("completed"));
}

#[tokio::test]
async fn check_refuses_a_form_that_can_pass_its_route_as_a_post() {
    let (upstream, home) = (Upstream::start(), Home::new());
    for (methods, errors, is_refused) in
        [("PATCH", "html", true), ("POST, PATCH", "html", false), ("PATCH", "stripe", false)]
    {
        home.write(&config(&upstream, SCOPE).route(&format!(
            "name: cart, match: {{ path: /cart, methods: [{methods}] }}, errors: {errors}, \
             idempotency: {{ {SCOPE}, namespace: cart }}"
        )));
        let checked = run(&["check", "--config", home.file().to_str().unwrap()]).await;
        let report = String::from_utf8(checked.stdout).unwrap();
        assert_eq!(checked.status.success(), !is_refused, "{report}");
        assert_eq!(report.contains("[form-method]"), is_refused, "{report}");
    }
}
