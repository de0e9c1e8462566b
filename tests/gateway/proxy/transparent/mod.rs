//! A request that is no duplicate looks the same with and without the gateway, apart from what
//! docs/reference/changed-headers.md lists.

mod forwarding;
mod message;

use std::collections::BTreeSet;

use self::message::Echo;
use crate::init::start_before;

const PAGE: &str = include_str!("../../../../docs/reference/changed-headers.md");
const FRONTS: &str = include_str!("../../../chains/fronts.txt");

/// Each response closes its connection, so that no later request can meet a closed one.
const OK: &str = "HTTP/1.1 200 OK\r\nDate: Wed, 30 Dec 2026 10:00:00 GMT\r\nConnection: close\r\n\
                  Content-Type: text/plain\r\nETag: \"7\"\r\nContent-Length: 2\r\n\r\nok";

/// `{start}` is the first line and the usual headers.
const REQUESTS: [&str; 7] = [
    "{start}Authorization: Bearer a\r\nCookie: a=1\r\nCookie: b=2\r\nX-EMPTY:\r\nx_under: é\r\n\
     Accept-Encoding: gzip\r\nContent-Length: 2\r\n\r\nhi",
    "{start}Content-Length: 0\r\n\r\n",
    "{start}Transfer-Encoding: chunked\r\nTrailer: Sum\r\n\r\n2\r\nhi\r\n0\r\nSum: 1\r\n\r\n",
    "{start}Expect: 100-continue\r\nContent-Length: 2\r\n\r\nhi",
    "{start}Connection: keep-alive\r\nKeep-Alive: timeout=5\r\nProxy-Authorization: Basic eA==\r\n\
     Proxy-Connection: keep-alive\r\nTE: trailers\r\nUpgrade: h2c\r\nHTTP2-Settings: AA\r\nA: 1\r\nB: 2\r\n\r\n",
    "{start}Idempotency-Attempt: 9\r\nIdempotency-Fencing-Token: 9\r\nIdempotency-Receipt: 9\r\n\
     Client-Cert: :AA==:\r\nClient-Cert-Chain: :AA==:\r\n\r\n",
    "{start}X_Forwarded_For: 10.0.0.1\r\nIdempotency_Key: other\r\n\r\n",
];

/// What follows `Connection: close` in a response with this status.
const RESPONSES: [(&str, &str); 9] = [
    (
        "302 Moved Here",
        "Location: https://shop.test/thanks/\r\nSet-Cookie: a=1\r\nVary: Cookie\r\nset-cookie: b=2\r\n\
         Server: shop\r\nCache-Control: private\r\nContent-Length: 0\r\n\r\n",
    ),
    ("204 No Content", "X-Request-Id: own\r\n\r\n"),
    ("304 Not Modified", "ETag: \"7\"\r\n\r\n"),
    ("401 Unauthorized", "WWW-Authenticate: Bearer\r\nContent-Length: 2\r\n\r\nno"),
    ("500 Internal Server Error", "Content-Length: 2\r\n\r\nno"),
    ("200 OK", "Content-Encoding: br\r\n\r\nuntil the end"),
    ("200 OK", "Transfer-Encoding: chunked\r\nTrailer: Sum\r\n\r\n2\r\nok\r\n0\r\nSum: 1\r\n\r\n"),
    (
        "200 OK",
        "Keep-Alive: timeout=5\r\nProxy-Authenticate: Basic\r\nUpgrade: h2\r\nContent-Length: 0\r\n\r\n",
    ),
    (
        "200 OK",
        "Idempotency-Expires: never\r\nIdempotency-Error-Source: api\r\nContent-Length: 0\r\n\r\n",
    ),
];

/// A difference: the heading of its table, and the name of a header or another part.
type Change = (&'static str, String);

const TABLES: [&str; 3] = ["Request headers", "Response headers", "Other changes"];

/// The changes that the manual lists for a kind of route.
fn listed(route: &str) -> BTreeSet<Change> {
    let mut changes = BTreeSet::new();
    for table in TABLES {
        let section = PAGE.split("\n## ").find(|section| section.starts_with(table)).unwrap();
        for row in section.lines().filter(|line| line.starts_with("| ")).skip(1) {
            let cells: Vec<_> = row.split('|').map(str::trim).collect();
            assert!(cells[4].ends_with('.'), "no reason in {row}");
            if ["all", route].contains(&cells[2]) {
                let names = cells[1].split(", ").map(|name| name.trim_matches('`').to_lowercase());
                changes.extend(names.map(|name| (table, name)));
            }
        }
    }
    changes
}

/// The header lines of each front.
fn fronts() -> impl Iterator<Item = String> {
    let blocks = FRONTS.split("\n[").skip(1);
    blocks.map(|block| block.trim_end().lines().skip(1).flat_map(|line| [line, "\r\n"]).collect())
}

/// Pairs of a request to `path` and the API's response. Each request has its own key.
fn exchanges(path: &str) -> Vec<(String, String)> {
    let start = format!(
        "POST {path}?a=%2f&b=[1]|{{x}}&c=é HTTP/1.1\r\nHost: shop.test\r\nX-Api-Key: alice\r\n\
         Idempotency-Key: {{key}}\r\n"
    );
    let plain = REQUESTS[0].replace("{start}", &start);
    let behind = |front: String| plain.replacen("X-Api-Key", &format!("{front}X-Api-Key"), 1);
    let mut requests: Vec<_> = fronts().map(behind).collect();
    assert_eq!(requests.len(), 7);
    requests.extend(REQUESTS.map(|request| request.replace("{start}", &start)));
    requests.extend(["GET", "HEAD", "OPTIONS", "PUT"].map(|method| plain.replace("POST", method)));
    requests.push(plain.replace("HTTP/1.1", "HTTP/1.0"));
    requests.push("GET / HTTP/1.0\r\n\r\n".into());
    let mut exchanges: Vec<_> = requests.into_iter().map(|request| (request, OK.into())).collect();
    let responses =
        RESPONSES.map(|(status, rest)| format!("HTTP/1.1 {status}\r\nConnection: close\r\n{rest}"));
    let hinted = format!("HTTP/1.1 103 Early Hints\r\nLink: </a.css>\r\n\r\n{OK}");
    exchanges
        .extend(responses.into_iter().chain([hinted]).map(|response| (plain.clone(), response)));
    for (number, (request, response)) in exchanges.iter_mut().enumerate() {
        *request = request.replace("{key}", &format!("payment-number-{number}"));
        if request.starts_with("HEAD") {
            *response = response.trim_end_matches("ok").into();
        }
    }
    exchanges
}

#[tokio::test]
async fn with_the_file_of_init_only_what_the_manual_lists_is_changed() {
    let api = Echo::start().await;
    let mut seen = BTreeSet::new();
    for (route, recipe, path) in [
        ("unprotected", "keys", "/reports/7"),
        ("watched", "watch", "/v1/charges"),
        ("protected", "keys", "/v1/charges"),
    ] {
        let flags = format!("{recipe} --path /v1/charges --caller X-Api-Key");
        let (gateway, _home) = start_before(&flags, api.address).await;
        for (request, response) in exchanges(path) {
            let without = api.exchange(api.address, &request, &response).await;
            let with = api.exchange(gateway.address, &request, &response).await;
            for ((without, with), headers) in without.iter().zip(&with).zip(TABLES) {
                for name in without.differences(with) {
                    let is_header = without.header(&name).or(with.header(&name)).is_some();
                    let change = (if is_header { headers } else { TABLES[2] }, name);
                    assert!(
                        listed(route).contains(&change),
                        "{change:?} on a route that is {route}\nwithout: {without:?}\nwith: {with:?}"
                    );
                    seen.insert(change);
                }
            }
        }
    }
    let listed = listed("protected");
    assert_eq!(listed.difference(&seen).collect::<Vec<_>>(), [] as [&Change; 0], "never changed");
}
