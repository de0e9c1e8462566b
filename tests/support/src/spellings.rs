//! Requests that differ only in their spelling, and their promises for every ledger.

use std::sync::atomic::{AtomicBool, Ordering};

use crate::{Config, Gateway, Request, Step, Upstream, answer, eventually, keyless::click};

const FORM: &str = "application/x-www-form-urlencoded";

/// Adds the routes of [`all`].
pub fn routes(config: Config) -> Config {
    let keyless = "keyless: { window: 1h }";
    let order = |from| format!("key: {{ from: {from}, client_key: ignore }}");
    let routes = [
        ("raw", "/raw", format!("{keyless}, fingerprint: {{ ignore: ['form:at'] }}")),
        ("json", "/json", format!("{keyless}, fingerprint: {{ body: json, ignore: [/at] }}")),
        ("member", "/member", order("/id") + ", responses: { '402': release }"),
        ("field", "/field", order("'form:id'")),
        ("query", "/query", order("'query:id'")),
        ("cart", "/carts/{cart}", "key: { from: ['path:cart', /part] }".to_owned()),
    ];
    routes.into_iter().fold(config, |config, (name, path, rules)| {
        config.route(&format!(
            "name: {name}, match: {{ path: '{path}' }}, idempotency: {{ scope: [X-Api-Key], \
             namespace: {name}, in_progress: {{ wait: 3m }}, {rules} }}"
        ))
    })
}

/// `order` is the text of a JSON string.
pub fn order(order: &str) -> Request {
    click().to("/member").body(format!(r#"{{"id": "{order}", "amount": 5}}"#))
}

/// Several spellings of each of some payments, the plain one first. `n` makes them new payments.
pub fn all(n: usize) -> Vec<Vec<Request>> {
    let json = |at: &[u8], text: &[u8]| {
        let parts = [br#"{"at":""#, at, br#"","text":""#, text, br#"","n":"#];
        click().to("/json").body([parts.concat(), format!("{n}}}").into_bytes()].concat())
    };
    let form = |at| click().to("/raw").header("Content-Type", FORM).body(format!("n={n}&at={at}"));
    let gzip = |time: u8| {
        let head = [0x1f, 0x8b, 8, 0, time, 0, 0, time, 2, 0xff];
        let body = [&head[..], n.to_string().as_bytes()].concat();
        click().to("/raw").header("Content-Encoding", "gzip").body(body)
    };
    let field = |id: String| click().to("/field").header("Content-Type", FORM).body(id + "&a=+");
    let cart = |cart: &str, part: &str| {
        click().to(&format!("/carts/{n}{cart}")).body(format!(r#"{{"part":"1{part}"}}"#))
    };
    let escaped = [format!("id=A+{n}"), format!("id=A+{n}+"), format!("id=%20A+{n}%C2%A0")];
    vec![
        multipart(n),
        vec![gzip(0), gzip(1), gzip(2)],
        vec![
            json(b"1", "é".as_bytes()),
            json(b"2", "é".as_bytes()).header("Content-Encoding", "identity"),
            json(b"3", "é".as_bytes()).header("Content-Encoding", "UTF-8"),
            json(b"4", b"\xe9"),
            json(br"\ud83d", "é".as_bytes()),
            json(b"\xf0\x9f", "é".as_bytes()),
        ],
        vec![json(b"1", br"\ud83d"), json(b"2", br"\ud83d"), json(b"3", br"\uD83D")],
        vec![form(1), form(2).header("Content-Encoding", "identity")],
        [format!("A {n}"), format!("A {n} "), format!("\\u0020A {n}\u{a0}\\u00a0")]
            .map(|it| order(&it))
            .into(),
        escaped.clone().map(field).into(),
        escaped.map(|it| click().to(&format!("/query?{it}&a=+")).body("")).into(),
        vec![cart("", ""), cart("%C2%A0", ""), cart("", " ")],
    ]
}

fn multipart(n: usize) -> Vec<Request> {
    let plain = format!(
        "--@\r\nContent-Disposition: form-data; name=\"n\"\r\n\r\n{n}\r\n\
         --@\r\nContent-Disposition: form-data; name=\"note\"\r\n\r\n\r\n--@--\r\n"
    );
    let long = "x".repeat(100);
    let spellings = [
        ("a", "a", plain.clone()),
        ("b", "b", format!("\r\n{plain}")),
        ("c", "c", format!("{plain}\r\n")),
        ("d", "d", format!("A preamble\r\n{plain}An epilogue")),
        ("e", "e", plain.replace("\r\n", "\n")),
        ("f;", "f", plain.clone()),
        ("===g", "===g", plain.clone()),
        ("\"h;\" ; flag", "h;", plain.replace("\r\n", "\r")),
        (&*long, &*long, plain.replace("data; ", "data;\r\n ")),
    ];
    let request = |(named, boundary, body): (&str, &str, String)| {
        let content_type = format!("multipart/form-data; boundary={named}");
        click().to("/raw").header("Content-Type", content_type).body(body.replace('@', boundary))
    };
    spellings.map(request).into()
}

/// The gateways have [`routes`].
pub async fn run_once([one, other]: [&Gateway; 2], upstream: &Upstream) {
    // Each of the first three spellings begins once, and all others arrive while it runs.
    for first in 0..3 {
        for spellings in all(first) {
            let (before, first) = (upstream.count(), &spellings[first % spellings.len()]);
            let is_first = AtomicBool::new(true);
            // A second run gets its response at once, and fails below.
            upstream.now(move |_| {
                let wait = is_first.swap(false, Ordering::SeqCst).then_some(Step::Wait);
                wait.into_iter()
                    .chain(answer("201 Created", "", format!("paid {before}")))
                    .collect()
            });
            let mut clients = vec![one.send(first).await];
            upstream.received(before + 1).await;
            for (request, gateway) in spellings.iter().zip([other, one].iter().cycle()) {
                clients.push(gateway.send(request).await);
            }
            upstream.go();
            let paid = clients.remove(0).answer().await;
            assert!(paid.status == 201 && first.bytes().ends_with(&upstream.all()[before].body));
            for (client, request) in clients.iter_mut().zip(&spellings) {
                for replay in [client.answer().await, other.ask(request).await] {
                    assert!(replay.is_replay(), "{request:?}: {replay:?}");
                    assert_eq!((replay.status, &replay.body), (201, &paid.body));
                }
            }
            assert_eq!(upstream.count(), before + 1);
        }
    }
}

/// The gateways have [`routes`].
pub async fn are_settled_as_one([one, other]: [&Gateway; 2], upstream: &Upstream) {
    let decide = async |words: &str, name: &str| {
        let id = one.look_up_on("member", name).await["id"].as_str().unwrap().to_owned();
        let (code, text) = one.keys(&format!("{words} {id} --reason checked")).await;
        assert_eq!(code, 0, "{text}");
    };
    let unknown = async |count: usize| {
        let is_listed = async || {
            let listed = one.ask_api("/api/v1/keys?state=unknown").await;
            listed["keys"].as_array().unwrap().len() == count
        };
        eventually("the list", is_listed).await;
    };
    let before = upstream.count();
    upstream.now(|_| answer("402 Declined", "", ""));
    for spelling in ["B ", "B", " B"] {
        assert_eq!(one.ask(&order(spelling)).await.status, 402);
    }

    upstream.now(|_| vec![Step::Close]);
    for (decision, name) in [("release --yes", "B"), ("resolve --yes --status 200", "\"B  \"")] {
        one.ask(&order("B ")).await;
        for spelling in ["B", "B ", " B"] {
            assert_eq!(other.ask(&order(spelling)).await.code(), "outcome-unknown");
        }
        unknown(1).await;
        decide(decision, name).await;
        unknown(0).await;
    }
    for spelling in ["B", "B ", " B"] {
        assert_eq!(one.ask(&order(spelling)).await.status, 200);
    }
    let new_card = click().to("/member").body(r#"{"id": " B", "card": 2}"#);
    assert_eq!((one.ask(&new_card).await.status, upstream.count()), (422, before + 5));

    upstream.now(|_| answer("201 Created", "", "paid"));
    decide("release --yes --completed", "\"B \"").await;
    assert_eq!((one.ask(&new_card).await.status, upstream.count()), (201, before + 6));
    decide("erase", "B").await;
    for spelling in ["B", " B"] {
        let request = click().to("/member").body(format!(r#"{{"id": "{spelling}", "card": 2}}"#));
        assert_eq!(one.ask(&request).await.code(), "not-replayable");
    }
    assert_eq!(upstream.count(), before + 6);
}
