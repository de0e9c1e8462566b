//! A client that appends its credential again with each try, and its promises for every ledger.

use crate::{Gateway, Received, Request, Step, Upstream, answer, eventually, post};

const CREDENTIAL: &str = "alice-secret";

/// A payment with this many equal lines of its caller's header.
pub fn pay(key: &str, lines: usize) -> Request {
    (1..lines).fold(post(key), |request, _| request.header("X-Api-Key", CREDENTIAL))
}

/// The lines of the caller's header that the API has got.
fn lines_in(request: &Received) -> usize {
    let is_line =
        |(name, value): &&(String, Vec<u8>)| name == "x-api-key" && value == CREDENTIAL.as_bytes();
    request.headers.iter().filter(is_line).count()
}

/// Whichever try comes first, the others get its response, both while it runs and afterwards.
pub async fn run_once([one, other]: [&Gateway; 2], upstream: &Upstream) {
    for first in 1..=3 {
        let (key, before) = (format!("paid-{first}"), upstream.count());
        upstream.now(|_| [vec![Step::Wait], answer("201 Created", "", "paid")].concat());
        let mut paying = one.send(&pay(&key, first)).await;
        upstream.received(before + 1).await;
        // A second run gets its response at once, and fails below.
        upstream.now(|_| answer("201 Created", "", "paid again"));
        let mut retries = Vec::new();
        for lines in 1..=3 {
            for gateway in [one, other] {
                retries.push((lines, gateway.send(&pay(&key, lines)).await));
            }
        }
        upstream.go();
        assert_eq!(paying.answer().await.status, 201);
        for (lines, mut retry) in retries {
            for replay in [retry.answer().await, other.ask(&pay(&key, lines)).await] {
                assert!(replay.is_replay(), "{first}, then {lines}: {replay:?}");
                assert_eq!((replay.status, &*replay.body), (201, &b"paid"[..]));
            }
        }
        assert_eq!(upstream.executions(&key), 1);
        assert_eq!(lines_in(&upstream.last()), first);
    }
}

/// Each lost response is one key in all counts, and one decision settles it for all tries.
pub async fn are_one_unknown_key([one, other]: [&Gateway; 2], upstream: &Upstream) {
    let payments = [("lost-1", 1), ("lost-2", 2), ("lost-3", 2), ("lost-4", 3)];
    upstream.now(|_| vec![Step::Close]);
    for (key, first) in payments {
        assert_eq!(one.ask(&pay(key, first)).await.status, 502);
        for lines in 1..=3 {
            assert_eq!(other.ask(&pay(key, lines)).await.code(), "outcome-unknown");
        }
    }
    // With aliases, the count would be 7.
    let are_counted = async || one.ask_api("/api/v1/status").await["unknown_keys"] == 4;
    eventually("four unknown keys", are_counted).await;
    let listed = one.ask_api("/api/v1/keys?state=unknown").await;
    assert_eq!(listed["keys"].as_array().unwrap().len(), 4);

    upstream.now(|_| answer("201 Created", "", "paid"));
    let decisions = [("release --yes", 201, 2), ("resolve --yes --status 200", 200, 1)];
    for ((key, _), (decision, status, runs)) in payments.into_iter().zip(decisions.iter().cycle()) {
        let id = one.look_up(key).await["id"].as_str().unwrap().to_owned();
        let (code, text) = one.keys(&format!("{decision} {id} --reason checked")).await;
        assert_eq!(code, 0, "{text}");
        for lines in [3, 1, 2] {
            assert_eq!(other.ask(&pay(key, lines)).await.status, *status, "{key}, {lines}");
        }
        assert_eq!(upstream.executions(key), *runs);
    }
}
