//! Forms that declare an East Asian charset.

use oncegate_testing::{Config, Gateway, Home, Request, Upstream, post};

const FORM: &str = "application/x-www-form-urlencoded";

async fn start(rules: &str) -> (Upstream, Gateway, Home) {
    let upstream = Upstream::start();
    let (gateway, home) = Gateway::start(&Config::to(upstream.address).rules(rules)).await;
    (upstream, gateway, home)
}

fn pay(query: &str, media_type: &str, charset: &str, body: impl Into<Vec<u8>>) -> Request {
    let request = post("").without("Idempotency-Key").to(&format!("/v1/charges?{query}"));
    request.header("Content-Type", format!("{media_type}; charset={charset}")).body(body)
}

#[tokio::test]
async fn an_ascii_form_runs_once_under_each_label() {
    let (upstream, gateway, _home) = start("key: { from: 'form:id' }").await;
    let labels = "GBK gb2312 GB18030 \"Shift_JIS\" Windows-31J x-sjis EUC-JP EUC-KR ks_c_5601-1987 MS949 Big5 Big5-HKSCS";
    for (before, label) in labels.split(' ').enumerate() {
        // The second byte of a character can be a letter or a backslash. The last one is cut off.
        let body = format!("%96%BC=%83A%95%5C&note=%D6%D0%81&id=order-{before}");
        let request = pay("", FORM, label, &*body);
        assert_eq!(gateway.ask(&request).await.status, 201, "{label}");
        assert_eq!(upstream.last().body, body.as_bytes());
        assert!(gateway.ask(&request).await.is_replay(), "{label}");
        assert!(gateway.ask(&pay("", FORM, "UTF-8", body)).await.is_replay(), "{label}");
        assert_eq!(upstream.count(), before + 1, "{label}");
    }
}

#[tokio::test]
async fn a_key_in_the_query_runs_once_beside_such_a_form() {
    let (upstream, gateway, _home) = start("key: { from: 'query:id' }").await;
    let parts = |name: &str| {
        format!("--b\r\nContent-Disposition: form-data; name=\"{name}\"\r\n\r\n5\r\n--b--\r\n")
    };
    for (key, media_type, good, bad) in [
        ("a", FORM, "note=%D6%D0".to_owned(), "id=other".to_owned()),
        ("b", "multipart/form-data; boundary=b", parts("amount"), parts("id")),
    ] {
        let (query, before) = (format!("id={key}"), upstream.count());
        let request = pay(&query, media_type, "GBK", &*good);
        assert_eq!(gateway.ask(&request).await.status, 201, "{media_type}");
        assert!(gateway.ask(&request).await.is_replay(), "{media_type}");
        for unclear in
            [pay("id=c", media_type, "GBK", bad), pay("id=%C3%A9", media_type, "GBK", good)]
        {
            assert_eq!(gateway.ask(&unclear).await.code(), "key-invalid", "{media_type}");
        }
        assert_eq!(upstream.count(), before + 1, "{media_type}");
    }
}

#[tokio::test]
async fn a_form_in_which_the_api_could_find_another_key_is_refused() {
    let (upstream, gateway, _home) = start("key: { from: 'form:id' }, required: false").await;
    for (charset, body) in [
        ("GBK", b"note=\x81&id=a".as_slice()),
        // These two bytes are also valid UTF-8.
        ("GBK", b"id=%C3%A9"),
        ("Shift_JIS", b"id=%83A"),
        ("Big5", b"id%81=a"),
        ("EUC-KR", b"note=%81&id=a&id=b"),
        ("HZ-GB-2312", b"i~\nd=a"),
        ("ISO-2022-KR", b"id=a"),
        ("GBK; charset=UTF-16", b"id=a"),
    ] {
        let refused = gateway.ask(&pay("", FORM, charset, body)).await;
        assert_eq!(refused.code(), "key-invalid", "{charset}: {}", body.escape_ascii());
    }
    assert_eq!(upstream.count(), 0);
    assert_eq!(gateway.ask(&pay("", FORM, "GBK", "note=%D6%D0")).await.status, 201);
}

#[tokio::test]
async fn json_in_such_a_charset_stays_refused() {
    let (upstream, gateway, _home) = start("key: { from: /id }, required: false").await;
    for media_type in ["application/json", FORM] {
        let refused = gateway.ask(&pay("", media_type, "GBK", r#"{"id":"a"}"#)).await;
        assert_eq!(refused.code(), "key-invalid", "{media_type}");
    }
    assert_eq!(upstream.count(), 0);
}
