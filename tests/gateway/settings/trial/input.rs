//! What `try` and its neighbours do with input that is pasted wrongly, or is very large.

use std::process::Command;

use oncegate_testing::{Home, post, run, run_with};

use super::{Tried, file, with_json};

async fn try_text(rules: &str, request: &str) -> Tried {
    let home = Home::new();
    home.write(&file(rules));
    let config = format!("--config={}", home.file().display());
    run_with(&["try", "--json", &config, "--request=-"], &[], request).await.into()
}

fn request(content_type: &str, rest: &str) -> String {
    format!(
        "POST /v1/charges\nX-Api-Key: a\nIdempotency-Key: k\nContent-Type: {content_type}\n{rest}"
    )
}

const JSON: &str = "application/json";
const FORM: &str = "application/x-www-form-urlencoded";
const PARTS: &str = "multipart/mixed; boundary=b";

#[tokio::test]
async fn text_that_is_no_part_of_the_body_is_refused_with_its_line() {
    for (content_type, rest, said) in [
        (JSON, "\n{}\n\nHTTP/1.1 200 OK\n\n{\"secret\":1}", "line 8: a response begins"),
        (JSON, "\n{}HTTP/1.1 200 OK\nA: secret", "line 6: a response begins"),
        (FORM, "Content-Length: 3\n\na=1HTTP/1.1 200 OK\nA: secret", "line 7: a response begins"),
        (FORM, "\na=1\nHTTP/2 302\nlocation: /secret", "line 7: a response begins"),
        (PARTS, "\n--b\n\na\n--b--\nHTTP/2 200\n\nsecret", "line 10: a response begins"),
        (JSON, "\nHTTP/1.1 204 No Content", "line 6: a response begins"),
        (JSON, "\nAuthorization: secret\n\n{}", "line 6: this looks like a header"),
        (FORM, "\n\nCookie: a=secret\n\na=1", "line 7: this looks like a header"),
        ("text/plain", "\nX-Shop:secret\n\na", "line 6: this looks like a header"),
        (JSON, "\n{\n\n}\n\n{\"secret\":1}", "line 10: the body has ended"),
        (FORM, "\na=1\n\nsecret", "line 8: the body has ended"),
    ] {
        try_text("", &request(content_type, rest)).await.assert_refused(said);
    }
}

#[tokio::test]
async fn a_body_that_only_looks_like_such_text_is_read() {
    for (content_type, rest) in [
        (JSON, "\n\n{\"a\":\n\n\"HTTP/1.1 200 OK\"}\n\n"),
        ("application/x-ndjson", "\n{}\n{}\n"),
        (FORM, "\npay-form:card=1\n\n&b=2"),
        ("text/plain", "\nNote: a\n\nb"),
        ("text/plain", "Content-Length: 15\n\nHTTP/1.1 200 OK\n"),
        (PARTS, "\n\n--b\nA: b\n\nHTTP/1.1 200 OK\n--b--\n"),
    ] {
        let tried =
            try_text("fingerprint: { body: multipart }", &request(content_type, rest)).await;
        assert_eq!(tried.case("retry")["statuses"][1], 200, "{rest}");
    }
}

#[tokio::test]
async fn a_request_in_place_of_its_file_is_never_repeated() {
    let home = Home::new();
    home.write(&file(""));
    home.save("pay", post("k").bytes());
    let config = format!("--config={}", home.file().display());
    let pay = format!("--request={}", home.path().join("pay").display());
    for value in [
        "curl https://a.test -u secret:",
        "TOKEN=secret curl a.test",
        "http POST a.test Authorization:secret",
        "POST /v1/charges\nAuthorization: secret",
        "https://secret@a.test/pay",
    ] {
        for (words, said) in [
            (&["try", &config, "--request"][..], "--request takes a file"),
            (&["try", &config, &pay, "--again"], "--again takes a file"),
            (&["try", &config, &pay, "--response"], "--response takes a file"),
            (&["try", &config, "--request", "curl"], "unexpected argument"),
            (&["check", &config, "--request"], "write a method and a path"),
            (&["receipts", "verify", "http://127.0.0.1:9", "--request"], "takes a file"),
        ] {
            Tried::from(run(&[words, &[value]].concat()).await).assert_refused(said);
        }
    }
    Tried::from(run(&["try", &config, "--request=pay.htp"]).await).assert_refused("pay.htp");
}

#[test]
fn a_long_name_above_many_differing_values_needs_little_memory() {
    let home = Home::new();
    home.write(&file(""));
    for (name, value) in [("one", "1"), ("two", "2")] {
        let body = format!(r#"{{"{}":[{}]}}"#, "a".repeat(100_000), vec![value; 20_000].join(","));
        home.save(name, with_json(post("k"), &body).bytes());
    }
    let mut bash = Command::new("bash");
    // A copy of the name for each value would take 2 GB.
    bash.args([
        "-c",
        r#"ulimit -d 500000 && "$0" try --json --config "$1" --request one --again two"#,
    ]);
    let ended = bash
        .arg(env!("CARGO_BIN_EXE_oncegate"))
        .arg(home.file())
        .current_dir(home.path())
        .output()
        .unwrap();
    Tried::from(ended).assert(0, "again", 1, &["`/*/4` and 19995 more"]);
}

#[tokio::test]
async fn a_response_rule_and_a_verifier_take_thousands_of_conditions() {
    let home = Home::new();
    let rule = |place| file(&format!("response_rules: [{{ {place}: {{ ALL }}, then: store }}]"));
    let verifier =
        "verifiers: { users: { forward_auth: { url: 'https://id.test' }, require: { ALL } } }";
    for (config, prefix) in
        [(rule("body"), "/a"), (rule("header"), "a"), (file("").top(verifier), "a")]
    {
        let conditions: Vec<_> = (0..2000).map(|it| format!("{prefix}{it}: b")).collect();
        home.write(&config);
        home.change("ALL", &conditions.join(",\n        "));
        let config = format!("--config={}", home.file().display());
        let checked = Tried::from(run(&["check", &config]).await);
        assert_eq!(checked.code, 0, "{}", checked.text);
    }
}
