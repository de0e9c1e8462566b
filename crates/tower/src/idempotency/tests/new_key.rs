//! A retry that is refused before the ledger is asked must keep its key. With a new key, a payment
//! that has run would run again.

use std::io;

use http::HeaderName;
use oncegate_core::domain::{AcceptedKeys, KeyFormat};

use super::{memory::Sending, *};

const KIB: u64 = 1024;

/// Checks that a refusal doesn't call a new key safe, and asks for the old one if a retry can help.
async fn expect_same_key(answer: Answer, code: &str) {
    let (_, members) = problem(answer).await;
    assert_eq!((&members["code"], &members["new_key_safe"]), (&code.into(), &false.into()));
    let detail = members["detail"].as_str().unwrap();
    let advice = if members["retry_same_key"] == true {
        "Send it again with the same key."
    } else {
        "If this is a retry, a new key can run the operation twice."
    };
    assert!(detail.ends_with(advice), "{detail}");
}

#[tokio::test(start_paused = true)]
async fn a_retry_whose_body_is_cut_off_or_too_slow_must_keep_its_key() {
    let world = World::new();
    let first = Sending::start(&world, "a", "k").await;
    first.send(100 * KIB).await;
    drop(first.pieces);
    assert_eq!(first.answer.await.unwrap().status(), StatusCode::CREATED);

    let cut_off = Sending::start(&world, "a", "k").await;
    cut_off.send(99 * KIB).await;
    cut_off.pieces.send(Err(io::ErrorKind::UnexpectedEof.into())).unwrap();
    expect_same_key(cut_off.answer.await.unwrap(), "bad-request").await;

    let slow = Sending::start(&world, "a", "k").await;
    slow.send(99 * KIB).await;
    expect_same_key(slow.answer.await.unwrap(), "request-timeout").await;
}

#[tokio::test(start_paused = true)]
async fn a_retry_must_keep_its_key_if_changed_rules_refuse_it() {
    type Change = fn(&mut Protection);
    let changes: [(&str, Change); 5] = [
        ("key-invalid", |new| new.key = AcceptedKeys { format: KeyFormat::Uuid, ..new.key }),
        ("key-invalid", |new| new.key = AcceptedKeys { max_length: 3, ..new.key }),
        ("key-missing", |new| new.header = HeaderName::from_static("x-request-key")),
        ("scope-missing", |new| {
            new.scope = CallerRule::of_headers([HeaderName::from_static("x-shop")]);
        }),
        ("request-too-large", |new| new.max_request_body = 1),
    ];
    for (code, change) in changes {
        let mut world = World::new();
        assert_eq!(world.send(keyed("order-1", "{}")).await.status(), StatusCode::CREATED);
        change(&mut world.settings);
        expect_same_key(world.send(keyed("order-1", "{}")).await, code).await;
        assert_eq!(world.calls(), 1);
    }
}
