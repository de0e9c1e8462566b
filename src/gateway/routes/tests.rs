//! No request gets past the route that should key it.

use std::{sync::Arc, time::Duration};

use http::HeaderName;
use oncegate_core::domain::CallerRule;
use oncegate_embedded::{self as embedded, Embedded};
use oncegate_tower::{
    idempotency::{Protection, Shared},
    message::ErrorFormat,
    routing::{Matcher, pattern::PathPattern},
};
use proptest::prelude::*;

use super::*;
use crate::gateway::proxy::{self, Balance, KeyedConnections, Upstream};

/// `bulk` is plain, `charges` keyed, and `rest` plain, in this order.
fn routes() -> Routes {
    routes_with("/v1/charges")
}

/// The same with another prefix of the keyed route.
fn routes_with(keyed: &str) -> Routes {
    let second = Duration::from_secs(1);
    let upstream = Arc::new(
        Upstream::for_tests(proxy::Settings {
            name: "payments".into(),
            endpoints: Vec::new(),
            balance: Balance::RoundRobin,
            connect_timeout: second,
            request_timeout: second,
            idle_timeout: second,
            stream_timeout: second,
            max_answer_head: 1,
            max_idle: 1,
            tls: None,
            keyed_connections: KeyedConnections::Reuse,
            not_sent_header: None,
            health: None,
        })
        .unwrap(),
    );
    let below = |path: &str| Matcher {
        host: None,
        paths: [PathPattern::prefix(path)].into(),
        methods: None,
    };
    let ledger = Embedded::open(&embedded::Settings::memory()).unwrap();
    let settings = Protection::for_tests(
        "charges",
        CallerRule::of_headers([HeaderName::from_static("x-api-key")]),
    );
    Routes::new(vec![
        Route::forwarding("bulk", below("/v1/charges.bulk"), &upstream, ErrorFormat::default()),
        Route::protecting(below(keyed), &upstream, Shared::for_tests(Arc::new(ledger)), settings),
        Route::forwarding("rest", below("/"), &upstream, ErrorFormat::default()),
    ])
}

/// The route's name, or the code of the refusal.
fn selected(routes: &Routes, method: &str, path: &str) -> String {
    let request = Request::builder().method(method).uri(path).header("host", "a").body(()).unwrap();
    match routes.select(&request) {
        Ok(route) => {
            let is_keyed = route.keyed.as_ref().is_some_and(|keyed| keyed.guards(&request));
            format!("{}{}", route.names.route, if is_keyed { ", keyed" } else { "" })
        }
        Err(problem) => problem.code.as_str().to_owned(),
    }
}

#[tokio::test]
async fn spellings_that_some_server_takes_for_a_keyed_request_are_refused() {
    let routes = routes();
    assert_eq!(selected(&routes, "POST", "/v1/charges"), "charges, keyed");
    assert_eq!(selected(&routes, "GET", "/v1/charges"), "charges");
    for path in [
        "/v1/Charges",
        "/v1\\charges",
        "/v1/charges;a=b",
        "/v1/%u0063harges",
        "/v1/%2563harges",
        "/v1/charges%0a",
        "/v1/charges.json",
        "/v1/charges.",
        "/x/..;/v1/charges",
        "/index.php/v1/charges",
        "/v1/App_dev.PHP;a/charges",
    ] {
        assert_eq!(selected(&routes, "POST", path), "bad-request", "{path}");
        assert_eq!(selected(&routes, "GET", path), "rest", "{path}");
    }
    for method in ["post", "Patch"] {
        assert_eq!(selected(&routes, method, "/v1/charges"), "bad-request", "{method}");
        assert_eq!(selected(&routes, method, "/v1/refunds"), "rest", "{method}");
    }
}

/// ASP.NET serves `/api/payments` and `/api/Payments` alike, and Rails `/pay` and `/pay.json`.
#[tokio::test]
async fn a_plain_spelling_of_another_prefix_is_refused() {
    for (prefix, path) in
        [("/api/Payments", "/api/payments"), ("/pay.json", "/pay"), ("/index.php/pay", "/pay")]
    {
        let routes = routes_with(prefix);
        assert_eq!(selected(&routes, "POST", prefix), "charges, keyed");
        assert_eq!(selected(&routes, "POST", path), "bad-request", "{path}");
        assert_eq!(selected(&routes, "GET", path), "rest", "{path}");
        assert_eq!(selected(&routes, "POST", "/api/refunds"), "rest");
    }
}

#[tokio::test]
async fn other_requests_pass_whatever_letters_they_have() {
    let routes = routes();
    for path in ["/v1/customers/cus_AbC", "/v1.1/charges", "/files/C:%5Ca%252Fb;v=1", "/V1/charge"]
    {
        assert_eq!(selected(&routes, "POST", path), "rest", "{path}");
    }
    assert_eq!(selected(&routes, "POST", "/v1/charges/ch_AbC/refunds"), "charges, keyed");
    assert_eq!(selected(&routes, "POST", "/index.php/v1/refunds"), "rest");
    assert_eq!(selected(&routes_with("/index.php"), "POST", "/upload.php"), "rest");
    // It comes before the keyed route, so the operator means it.
    assert_eq!(selected(&routes, "POST", "/v1/charges.bulk"), "bulk");
}

/// What some servers ignore behind a path, or take for something below it.
const ENDS: [&str; 12] =
    ["", "/", ".json", ";a", "%3fa", "%0a", "%20", ".", "/ch_1", "%00", "/x/..;", "%252f1"];

/// The ways to write a character that some server reads as this one.
fn spelled(character: char) -> impl Strategy<Value = String> {
    let code = u32::from(character);
    let mut ways = vec![
        character.to_string(),
        character.to_uppercase().to_string(),
        format!("%{code:02x}"),
        format!("%25{code:02X}"),
        format!("%u{code:04x}"),
        format!("%25%32%35{code:02x}"),
    ];
    if character == '/' {
        let separators = ["\\", "%5C", "%255c", "/.;/", ";a=b/", "%3Ba/", "%20/", "/x/..;/", "./"];
        ways.extend(separators.map(str::to_owned));
    }
    proptest::sample::select(ways)
}

fn spelled_path() -> impl Strategy<Value = String> {
    let characters: Vec<_> = "v1/charges".chars().map(spelled).collect();
    (characters, proptest::sample::select(&ENDS[..]))
        .prop_map(|(characters, end)| format!("/{}{end}", characters.concat()))
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn no_spelling_of_a_keyed_request_goes_out_without_its_key(
        paths in proptest::collection::vec(spelled_path(), 100),
        method in "[Pp][Oo][Ss][Tt]",
    ) {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let _entered = runtime.enter();
        let routes = routes();
        for path in paths {
            let selected = selected(&routes, &method, &path);
            prop_assert!(matches!(&*selected, "bad-request" | "charges, keyed"), "{path}: {selected}");
        }
    }
}
