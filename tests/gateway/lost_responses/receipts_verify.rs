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

const REQUEST: &str = "\u{feff}POST /pay HTTP/1.1\r\nX-Api-Key: hidden\r\n\r\norder={unique}\r\n";

async fn verify(api: SocketAddr, flags: &[&str]) -> (i32, String) {
    let (code, text) = verify_file(api, REQUEST, flags).await;
    assert!(text.starts_with("sending real requests"), "{text}");
    (code, text)
}

async fn verify_file(api: SocketAddr, request: &str, flags: &[&str]) -> (i32, String) {
    let home = Home::new();
    home.save("pay.http", request);
    let (url, file) = (format!("http://{api}"), home.path().join("pay.http"));
    let done =
        run(&[&["receipts", "verify", &url, "--request", file.to_str().unwrap()], flags].concat())
            .await;
    let text = String::from_utf8([done.stderr, done.stdout].concat()).unwrap();
    assert!(!text.contains("hidden"), "{text}");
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
    let last = text.lines().last().unwrap();
    assert!(last.contains("not proven") && last.contains("Skipped: effects, drill"), "{text}");
    assert!(last.contains("different requests on one balance were not tested"), "{text}");
}

#[tokio::test]
async fn a_file_is_read_as_editors_mean_it() {
    let form = "POST /pay\nContent-Type: application/x-www-form-urlencoded\n\na = 1 &\nb=2\n&c=3\n";
    for (file, target, body) in [
        ("POST /pay\n\na=1\n\n###\n", "/pay", "a=1"),
        ("// Pay\nPOST /pay // now\n// A: {{b}}\n\n{}\n\n// Done\n### Next\n# Later", "/pay", "{}"),
        ("POST /pay?to=J Ö&a=1 HTTP/1.1\n", "/pay?to=J%20%C3%96&a=1", ""),
        ("POST /pay\n  ?a=1\n  # &b=2\n  &c=3 HTTP/1.1\n", "/pay?a=1&c=3", ""),
        ("POST /pay\nContent-Type: text/plain\n\n# 1\n> 2\n", "/pay", "# 1\n> 2"),
        (form, "/pay", "a=1&b=2&c=3"),
        ("POST /pay?a=1 # Pay\n", "/pay?a=1", ""),
        ("POST /pay?a=use http/2 or // 3 HTTP/1.1\n", "/pay?a=use%20http/2%20or%20//%203", ""),
        ("POST /pay\nContent-Type: text/xml\n\n<a>\n# 1\n</a>\n### Next", "/pay", "<a>\n# 1\n</a>"),
    ] {
        let api = ReceiptApi::start();
        let (code, text) = verify_file(api.upstream.address, file, &[]).await;
        assert_eq!(code, 0, "{file}: {text}");
        let last = api.upstream.last();
        assert_eq!(last.target, target);
        assert_eq!(last.body, body.as_bytes(), "{file}");
    }
}

#[tokio::test]
async fn a_body_is_sent_as_written() {
    for (header, body) in [
        ("Content-Type: application/json", r#"{"text": "Hi \"{{name}}\""}"#),
        ("Content-Type: application/yaml", "# One\n### Two\ntext: |\n  // {{a}}\n  GET /a\n# End"),
        ("Content-Type: text/markdown", "### Title\n\n>> a quote\n< 5 items"),
        ("Content-Type: application/x-www-form-urlencoded", "text={{a}} = b &c=1"),
        ("Content-Type: multipart/mixed; boundary=b", "--b\r\n\r\nPOST /a HTTP/1.1\r\n--b--"),
        ("Content-Length: 17", "GET /a\n< a.txt\n#\n"),
    ] {
        let api = ReceiptApi::start();
        let file = format!("POST /pay\n{header}\n\n{body}\n");
        let (code, text) = verify_file(api.upstream.address, &file, &[]).await;
        assert_eq!(code, 0, "{file}: {text}");
        assert_eq!(api.upstream.last().body, body.as_bytes(), "{file}");
    }
}

#[tokio::test]
async fn what_only_an_editor_can_send_is_refused_by_name() {
    let headers: Vec<_> = (0..30_000).map(|number| format!("h{number}: hidden\n")).collect();
    let api = ReceiptApi::start();
    for (rest, wanted) in [
        ("\n{}\n\n> {%\nhidden\n%}", "line 5: scripts"),
        ("\n{}\n> hidden.js", "line 4: scripts"),
        ("\n{}\n>> hidden.json", "line 4: files for responses"),
        ("\n< ./hidden.json", "line 3: a body from another file"),
        ("X-Api-Key: {{hidden}}", "line 2: variables"),
        ("\n###\nPOST /hidden", "line 4: a second request"),
        ("\n{}\n\nPOST /hidden HTTP/1.1\n\n{}", "line 5: a second request"),
        ("\na=1\nGET https://hidden.test/", "line 4: a second request"),
        ("\n{\"id\": {{hidden}}}", "line 3: variables"),
        ("?note=hidden #5", "line 2: the URL has a `#`"),
        ("?note=hidden#5 HTTP/1.1", "line 2: the URL has a `#`"),
        (headers.concat().as_str(), "at most 1000 headers"),
    ] {
        let (code, text) =
            verify_file(api.upstream.address, &format!("POST /pay\n{rest}"), &[]).await;
        assert!(code == 2 && text.contains(wanted) && api.rows() == 0, "{text}");
    }
}

#[tokio::test]
async fn a_wrong_command_or_database_fails_before_the_first_payment() {
    let api = ReceiptApi::start();
    for (flags, exit, wanted) in [
        (["--count", "echo hidden"], 1, "one whole number"),
        (["--count", "echo 1; exit 3"], 1, "exit status: 3"),
        (["--count", "yes hidden"], 1, "more than 4096 bytes"),
        (["--prepare", "true"], 1, "printed nothing"),
        (["--prepare", "echo hidden; echo 2"], 1, "several lines"),
        (["--database", "mysql://shop:hidden@/shop"], 2, "write a URL like"),
    ] {
        let (code, text) = verify_file(api.upstream.address, REQUEST, &flags).await;
        assert!(code == exit && text.contains(wanted) && api.rows() == 0, "{text}");
    }
}

#[tokio::test]
async fn a_wrong_second_request_is_refused_before_the_first_payment() {
    let (api, home) = (ReceiptApi::start(), Home::new());
    let file = home.path().join("second.http");
    let file = file.to_str().unwrap();
    let counted = ["--count", "echo 7"].as_slice();
    for (second, argument, flags, wanted) in [
        ("POST /refund\n", file, [].as_slice(), "needs --database or --count"),
        (REQUEST, file, counted, "must differ from --request"),
        ("POST /refund\nX-Api-Key: {{hidden}}", file, counted, "second.http: line 2: variables"),
        ("", "POST /refund?key=hidden", counted, "--second-request takes a file"),
    ] {
        home.save("second.http", second);
        let flags = [["--second-request", argument].as_slice(), flags].concat();
        let (code, text) = verify_file(api.upstream.address, REQUEST, &flags).await;
        assert!(code == 2 && text.contains(wanted) && api.rows() == 0, "{text}");
    }
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn a_count_that_never_changes_proves_nothing() {
    let api = ReceiptApi::start();
    let (code, text) = verify(api.upstream.address, &["--count", "echo 7"]).await;
    assert!(code == 0 && text.contains("not proven  a request does not change"), "{text}");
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
