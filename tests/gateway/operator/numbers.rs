//! A client's key can be a number, and so can the first digits of another key's id.

use oncegate_testing::{Request, ask, post};
use serde_json::json;

use super::{keys, left_unknown, start};

#[tokio::test]
async fn an_order_number_never_decides_the_payment_whose_id_begins_with_it() {
    let (upstream, gateway, _home) = start(|config| config).await;
    let (mut sent, mut id) = (0, String::new());
    while id.get(..4).is_none_or(|digits| digits.parse::<u16>().is_err()) {
        sent += 1;
        id = left_unknown(&gateway, &format!("other-{sent}")).await;
    }
    let number = &id[..4];

    for (words, input) in [
        (&["release", number][..], String::new()),
        (&["resolve", number, "--status", "201", "--no-body"], String::new()),
        (&["erase", number], String::new()),
        (&["release", "--ids", "-"], format!("{number}\n")),
        (&["resolve", "--answers", "-"], format!("id,status,body\n{number},201,paid\n")),
    ] {
        let done = keys(&gateway, &[words, &["--reason", "r", "--yes"]].concat(), &input).await;
        assert!(
            done.code == 2 && done.error.contains("a client's key"),
            "{words:?}: {}",
            done.text
        );
    }
    let release = Request::new("POST", &format!("/api/v1/keys/{number}/release"))
        .header("Authorization", "Bearer operator-token")
        .header("Content-Type", "application/json")
        .body(json!({ "reason": "r" }).to_string());
    let refused = ask(gateway.admin, &release).await;
    assert!(refused.json()["detail"].to_string().contains("a client's key"));
    let shown = keys(&gateway, &["show", number], "").await;
    assert!(shown.text.contains(&id) && shown.error.contains("keys lookup"), "{}", shown.error);

    let retry = post(&format!("other-{sent}"));
    assert_eq!((gateway.ask(&retry).await.status, upstream.count()), (409, sent));
    assert_eq!(keys(&gateway, &["release", &id[..8], "--reason", "r", "--yes"], "").await.code, 0);
    gateway.ask(&retry).await;
    assert_eq!(upstream.count(), sent + 1);
}
