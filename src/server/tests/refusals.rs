//! Bytes that are not HTTP/1.1, or that two parsers could read differently, reach no service.

use oncegate_testing::framings::{Framing, Reading, framings};
use tokio::io::AsyncWriteExt;

use super::support::{Running, read_to_end, read_until, settings, start};
use crate::server::Settings;

fn text(answer: &[u8]) -> String {
    String::from_utf8(answer.to_vec()).unwrap()
}

async fn assert_refused(running: &Running, request: impl AsRef<[u8]>) {
    let request = request.as_ref();
    let answer = running.exchange(request).await;
    let shown = String::from_utf8_lossy(&request[..request.len().min(200)]).into_owned();
    assert_eq!(answer, text(&settings().responses.bad_request), "{shown:?}");
}

#[tokio::test]
async fn malformed_requests_get_a_problem_and_reach_no_service() {
    let running = start(&settings());
    let requests: &[&[u8]] = &[
        b"complete nonsense\r\n\r\n",
        b"GET /\r\n\r\n",
        b"GET / HTTP/3.0\r\nHost: x\r\n\r\n",
        b"G@T / HTTP/1.1\r\nHost: x\r\n\r\n",
        b"GET /a b HTTP/1.1\r\nHost: x\r\n\r\n",
        b"GET http:// HTTP/1.1\r\nHost: x\r\n\r\n",
        b"GET / HTTP/1.1\r\nno colon\r\n\r\n",
        b"GET / HTTP/1.1\r\nHost : x\r\n\r\n",
        b"GET / HTTP/1.1\r\n Host: x\r\n\r\n",
        b"GET / HTTP/1.1\r\nHost: x\r\nX-Folded: a\r\n b\r\n\r\n",
        b"GET / HTTP/1.1\r\nHost: x\r\nX-Null: a\0b\r\n\r\n",
        b"GET / HTTP/1.1\r\nHost: x\r\nX-Return: a\rb\r\n\r\n",
        b"POST / HTTP/1.0\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n",
        // The start of a TLS handshake.
        b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03",
        // Almost the start of HTTP/2.
        b"PRI * HTTP/2.0\r\n\r\nXX\r\n\r\n\0\0\x12\x04\0\0\0\0\0",
    ];
    for request in requests {
        assert_refused(&running, request).await;
    }
    assert_eq!(running.stop().await, []);
}

#[tokio::test]
async fn http_2_is_refused_if_it_is_turned_off() {
    let running = start(&Settings { http2: false, ..settings() });
    assert_refused(&running, b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0").await;
}

#[tokio::test]
async fn no_request_runs_that_is_hidden_in_another() {
    for Framing { lines, bytes, reading } in framings() {
        let running = start(&settings());
        let mut stream = running.connect().await;
        let request = format!("POST /x HTTP/1.1\r\nHost: x\r\n{lines}\r\n\r\n{bytes}");
        stream.write_all(request.as_bytes()).await.unwrap();
        stream.shutdown().await.unwrap();

        let answer = read_to_end(&mut stream).await;

        let (end, bodies) = match reading {
            Reading::Body(body) => (format!("first /x {body};"), vec![Some(body.into())]),
            Reading::Refused => (text(&settings().responses.bad_request), vec![]),
            Reading::Broken => ("broken body".to_owned(), vec![None]),
        };
        assert!(answer.ends_with(&end), "{request:?}: {answer}");
        let seen: Vec<_> = running.stop().await.into_iter().map(|seen| seen.body).collect();
        assert_eq!(seen, bodies, "{request:?}");
    }
}

#[tokio::test]
async fn a_head_over_the_limit_gets_a_problem_of_its_own() {
    let running = start(&settings());
    let long = "x".repeat(32 * 1024);
    let lines = "X-Line: x\r\n".repeat(101);
    for request in [
        format!("GET / HTTP/1.1\r\nHost: x\r\nX-Long: {long}\r\n\r\n"),
        format!("GET /{long} HTTP/1.1\r\nHost: x\r\n\r\n"),
        format!("GET / HTTP/1.1\r\n{lines}\r\n"),
        // These never end, so only the limit can end them.
        format!("GET / HTTP/1.1\r\nX-Long: {long}"),
        format!("GET /{long}"),
    ] {
        let answer = running.exchange(&request).await;
        assert_eq!(answer, text(&settings().responses.headers_too_large), "{request:.30}");
    }
    assert_eq!(running.stop().await, []);
}

#[tokio::test]
async fn a_head_at_the_limit_is_served() {
    let running = start(&settings());
    let head =
        |filler: &str| format!("GET / HTTP/1.1\r\nConnection: close\r\nX-Long: {filler}\r\n\r\n");
    let room = settings().limits.max_header_size - head("").len();

    let answer = running.exchange(head(&"x".repeat(room))).await;
    assert!(answer.starts_with("HTTP/1.1 200 OK\r\n"), "{answer}");

    let answer = running.exchange(head(&"x".repeat(room + 1))).await;
    assert_eq!(answer, text(&settings().responses.headers_too_large));
}

#[tokio::test]
async fn a_malformed_request_after_a_good_one_is_refused_and_the_good_one_answered() {
    let running = start(&settings());
    // Both at once.
    let answers = running.exchange("GET /good HTTP/1.1\r\nHost: x\r\n\r\nbad\r\n\r\n").await;
    let refusal = text(&settings().responses.bad_request);
    let answer = answers.strip_suffix(&refusal).unwrap_or_else(|| panic!("{answers}"));
    assert!(answer.ends_with("first /good ;"), "{answer}");

    // One after the other.
    let mut stream = running.connect().await;
    stream.write_all(b"GET /good HTTP/1.1\r\nHost: x\r\n\r\n").await.unwrap();
    read_until(&mut stream, ";").await;
    stream.write_all(b"bad\r\n\r\n").await.unwrap();
    assert_eq!(read_to_end(&mut stream).await, refusal);
}
