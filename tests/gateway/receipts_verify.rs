//! `receipts verify` passes a middleware that works, and names what another one gets wrong.

use std::{
    collections::HashMap,
    net::SocketAddr,
    sync::{
        Mutex,
        atomic::{AtomicUsize, Ordering},
    },
};

use oncegate_testing::{Fault, Home, ReceiptApi, Received, Script, Upstream, answer, run};

async fn verify(api: SocketAddr, flags: &[&str]) -> (i32, String) {
    let home = Home::new();
    home.save(
        "pay.http",
        "\u{feff}POST /pay HTTP/1.1\r\nX-Api-Key: hidden\r\n\r\norder={unique}\r\n",
    );
    let (url, file) = (format!("http://{api}"), home.path().join("pay.http"));
    let done =
        run(&[&["receipts", "verify", &url, "--request", file.to_str().unwrap()], flags].concat())
            .await;
    let text = String::from_utf8([done.stderr, done.stdout].concat()).unwrap();
    assert!(text.starts_with("sending real requests") && !text.contains("hidden"), "{text}");
    (done.status.code().unwrap(), text)
}

fn echoed(received: &Received, lines: &str, body: usize) -> Script {
    let receipt = received.header("idempotency-receipt").unwrap();
    answer("201 Created", &format!("Idempotency-Receipt: {receipt}\r\n{lines}"), body.to_string())
}

#[tokio::test]
async fn a_middleware_that_works_passes_with_four_payments() {
    let api = ReceiptApi::start();
    let (code, text) = verify(api.upstream.address, &[]).await;
    assert_eq!((code, text.matches("\nok ").count(), api.rows()), (0, 5, 4), "{text}");
    assert_eq!(api.upstream.last().body.len(), "order=".len() + 16);
}

#[tokio::test]
async fn a_duplicate_that_fails_passes_only_with_repeatable_read() {
    for (flags, wanted) in [(&[][..], 1), (&["--repeatable-read"], 0)] {
        let api = ReceiptApi::start();
        api.fails([Fault::None, Fault::None, Fault::Status("500 Oops")]);
        let (code, text) = verify(api.upstream.address, flags).await;
        assert_eq!(code, wanted, "{text}");
    }
}

#[tokio::test]
async fn a_middleware_that_is_missing_or_runs_a_request_again_fails() {
    let runs = AtomicUsize::new(0);
    let only_echoes =
        Upstream::scripted(move |it| echoed(it, "", runs.fetch_add(1, Ordering::SeqCst)));
    // Two of the ten look before the first has inserted.
    let seen = Mutex::new(HashMap::<_, usize>::new());
    let looks_first = Upstream::scripted(move |it| {
        let mut seen = seen.lock().unwrap();
        let count = seen.entry(it.body.clone()).or_default();
        *count += 1;
        let (count, receipts) = (*count, seen.len());
        echoed(it, if count > receipts { "Idempotent-Replayed: true\r\n" } else { "" }, receipts)
    });
    for (api, wanted) in [
        (Upstream::start(), "does not repeat Idempotency-Receipt"),
        (only_echoes, "the same receipt gets another response"),
        (looks_first, "2 of 10 requests ran"),
    ] {
        let (code, text) = verify(api.address, &[]).await;
        assert!(code == 1 && text.lines().last().unwrap().contains(wanted), "{text}");
    }
}
