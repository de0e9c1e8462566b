//! The files of `init` hold back no good payment, and its dialogue and commands work in a real terminal.

use std::{
    fs,
    io::{Read, Write},
    process::{Command, Output, Stdio},
};

use oncegate_testing::{Home, Request, Upstream, answer};

use super::start;

const ORDER: &str = "--recipe order --upstream http://127.0.0.1:9000 --caller X-Apikey";

fn shell(home: &Home, script: &str) -> Output {
    let mut shell = Command::new("bash");
    let program = std::env::var_os("CARGO_BIN_EXE_oncegate").unwrap();
    shell.args(["-ec", script]).env("ONCEGATE", program).current_dir(home.path());
    shell.output().unwrap()
}

/// Writes each text when its question has appeared, and returns the new file.
fn in_terminal(flags: &str, talk: &[(&str, &str)]) -> String {
    converse(&Home::new(), flags, talk).1
}

/// Returns what `init` has printed after the last text, and the file.
fn converse(home: &Home, flags: &str, talk: &[(&str, &str)]) -> (String, String) {
    let mut terminal = Command::new("script")
        .args(["-qec", &format!("\"$ONCEGATE\" init {flags}"), "/dev/null"])
        .env("ONCEGATE", std::env::var_os("CARGO_BIN_EXE_oncegate").unwrap())
        .current_dir(home.path())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let (mut keyboard, mut screen) =
        (terminal.stdin.take().unwrap(), terminal.stdout.take().unwrap());
    for (question, text) in talk {
        let (mut shown, mut byte) = (Vec::new(), [0]);
        while !shown.ends_with(question.as_bytes()) {
            assert_eq!(screen.read(&mut byte).unwrap(), 1, "{}", String::from_utf8_lossy(&shown));
            shown.extend(byte);
        }
        keyboard.write_all(text.as_bytes()).unwrap();
    }
    drop(keyboard);
    let mut rest = String::new();
    screen.read_to_string(&mut rest).unwrap();
    assert!(terminal.wait().unwrap().success(), "{rest}");
    (rest, fs::read_to_string(home.path().join("oncegate.yaml")).unwrap())
}

const KEYS: &str = "--recipe keys --upstream http://api.test --path /pay --caller X-Apikey";
const NOT_FOUND: &str = "will find no completed, declined or resolved order";

/// A person's answers for [`KEYS`].
fn keeping<'a>(order: &'a str, answer: &'a str) -> [(&'a str, &'a str); 4] {
    [("[none] ", order), ("[none] ", "\n"), ("[none] ", "\n"), ("Keep them? ", answer)]
}

#[test]
fn only_a_dialogue_with_an_order_is_offered_to_keep_it() {
    for (talk, keeps, is_noted) in [
        (&keeping("/id\n", "\n")[..], true, false),
        (&keeping("/id\n", "no\n"), false, true),
        (&keeping("\n", "\n"), false, false),
        (&[("", "/id\n\n\n\n")], true, false),
        (&[("", "/id\n\n\nno\n")], false, true),
    ] {
        let home = Home::new();
        let (said, file) = converse(&home, KEYS, talk);
        assert_eq!(file.contains("store_key: always"), keeps, "{talk:?}");
        assert!(file.contains("\nkey_secret: "), "{talk:?}");
        assert!(home.path().join("private/key-secret").exists(), "{talk:?}");
        assert_eq!(said.contains(NOT_FOUND), is_noted, "{said}");
    }
    let (said, file) =
        with_flags("--recipe keys --path /a --caller X-Secret-Key --order /id --amount /sum");
    assert!(said.contains(NOT_FOUND), "{said}");
    assert!(file.contains("store_key: true"), "{file}");
}

#[test]
fn keeping_orders_hides_no_stored_key_behind_a_new_secret() {
    let home = Home::new();
    home.save("oncegate.redb", "");
    let (_, file) = converse(&home, KEYS, &keeping("/id\n", "yes\n"));
    assert!(file.contains("store_key: always") && !file.contains("key_secret"), "{file}");

    let (said, _) = converse(&home, &KEYS.replace("/pay", "/refund"), &keeping("/id\n", "yes\n"));
    assert!(said.contains("previous_key_secret: none"), "{said}");
}

#[test]
fn a_form_without_an_order_can_show_operators_its_buyer() {
    let flags = "--recipe form --upstream http://api.test --path /pay --caller cookie:sessionid";
    let (said, file) = converse(&Home::new(), flags, &[("", "form:customer\n\n")]);
    assert!(said.contains("identifies the buyer. Operators will see"), "{said}");
    assert!(!said.contains("names a payer") && !said.contains("[reference-"), "{said}");
    assert!(file.contains(r#"references: { order: "form:customer", caller: scope }"#), "{file}");
    assert!(file.contains("a completed one only within the window"), "{file}");
}

#[test]
fn lines_that_wait_at_the_terminal_give_the_file_of_typed_ones() {
    let talk = [
        ("Which path pays", "/shops/3/orders/1234/pay\n"),
        ("instead? [yes]", "\n"),
        ("[POST]", "\n"),
        ("[path:order]", "\n"),
        ("their {shop} differs", "yes\n"),
        ("nothing was paid?", "\n"),
        ("Where is the amount", "/sum\n"),
        ("health check?", "/up\n"),
        ("[embedded]", "zookeeper\n"),
        ("Where is the store?", "\n"),
        ("for production? [yes]", "\n"),
        ("-Xmx512m", "1GiB\n"),
        ("already take payments? [no]", "yes\n"),
    ];
    let text = in_terminal(ORDER, &talk);
    assert!(text.contains("on-call: ") && text.contains("mode: watch"), "{text}");
    assert!(text.contains("kind: zookeeper") && text.contains("\n    heap: 1GiB\n"), "{text}");
    assert!(text.contains("health: { path: /up }"), "{text}");
    assert!(
        text.contains(r#"["path:order", "path:shop"]"#) && text.contains("amount: /sum"),
        "{text}"
    );

    assert_eq!(in_terminal(ORDER, &[("", &talk.map(|(_, line)| line).concat())]), text);
}

#[test]
fn init_check_and_try_warn_about_an_id_and_the_commands_work_for_a_file_with_a_dash() {
    let home = Home::new();
    home.save("pay.http", "curl http://shop.test/orders/1234/pay -H 'X-Apikey: 1' -d '{\"id\":1}'");
    let init = format!(
        "\"$ONCEGATE\" init {ORDER} --path /orders/1234/pay --order /id --shadow --config=-x.yaml"
    );
    let by_init = String::from_utf8(shell(&home, &init).stderr).unwrap();
    let steps = String::from_utf8(shell(&home, &format!("{init} --allow path-id")).stdout).unwrap();
    let file = fs::read_to_string(home.path().join("-x.yaml")).unwrap();
    home.save("-x.yaml", file.replace("\"path-id/api:pay\"]", "]"));
    let command = |name| steps.lines().find(|line| line.contains(name)).unwrap();
    let check = command(" serve --config").replace(" serve ", " check ");
    let trial = check.replace(" check ", " try --request pay.http ");
    assert!(shell(&home, command(" ledger init --config")).status.success());
    let [by_check, by_try] = [check, trial].map(|it| {
        let output = shell(&home, &it);
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    });
    for said in [&by_init, &by_check, &by_try] {
        let said = said.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(said.contains("segment 2 of the path looks like an id"), "{said}");
    }
}

/// All that `init` prints for these flags, and its file.
fn with_flags(flags: &str) -> (String, String) {
    let home = Home::new();
    let output = shell(&home, &format!("\"$ONCEGATE\" init --upstream http://api.test {flags}"));
    let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    (said, fs::read_to_string(home.path().join("oncegate.yaml")).unwrap_or_default())
}

#[test]
fn a_useless_flag_a_bad_answer_and_a_missing_one_are_named_and_leave_no_file() {
    for (start, more, wanted) in [
        (KEYS, "--key=A --key=B", "--key: "),
        (KEYS, "--key=/request_id", "--key: "),
        (KEYS, "--allow=path-id", "--allow: "),
        (ORDER, "--path /pay/1234 --order /id", "`--allow path-id`"),
        (KEYS, "--all-writes", "--all-writes: "),
        (KEYS, "--base-path=/a", "--base-path: "),
        ("--recipe stripe", "--key=A", "can't use --key"),
        (ORDER, "--path /pay --order /id --invalid 400", "'--invalid'"),
        (ORDER, "--path /pay --order /data.order", "--order: "),
        (ORDER, "--path /pay --key-from /data.order", "--key-from: "),
        (ORDER, "--path /pay", "--order is missing"),
        (ORDER, "--order /id", "--path is missing"),
        ("--path /pay", "--caller X-Apikey", "--upstream is missing"),
    ] {
        let home = Home::new();
        let output = shell(&home, &format!("yes | \"$ONCEGATE\" init {start} {more}"));
        let said = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.code() == Some(2) && said.contains(wanted), "{more}: {said}");
        assert_eq!(fs::read_dir(home.path()).unwrap().count(), 0, "{more}");
    }
}

/// The dialogue gives the same reasons as the flags.
#[test]
fn a_refusal_says_what_to_type() {
    let only_path = "without a method or a host: `/v1/pay`\n";
    let path = "--recipe order --order /id --caller X-Apikey --path";
    let order = "--recipe order --path /pay --caller X-Apikey --order";
    let reference = "--recipe form --path /pay --caller cookie:sessionid --order";
    for (flags, answer, wanted) in [
        (path, "POST /v1/pay", only_path),
        (path, "/v1/pay (post)", only_path),
        (path, "POST https://me:horse@shop.test/v1/pay HTTP/1.1", only_path),
        (path, "POST /v1/pay?step=2", "then write `/v1/pay`"),
        (path, "/my pay", "escape it"),
        ("--caller X-Apikey --path", "PUT /v1/pay", "`/v1/pay`; afterwards, make sure"),
        (order, "order_id", "`/order_id` for JSON, `form:order_id` for a form"),
        (order, "$.order.id", "`/order/id` for JSON"),
        (order, "json:order_id", "`/order_id` for JSON"),
        (order, "1234", "`/NAME` for JSON"),
        (order, "none", "`--recipe form`"),
        (order, "header:X-Order", "`--recipe keys`"),
        (reference, "order[id]", "`/order/id` for JSON, `form:order[id]` for a form"),
    ] {
        let (said, file) = with_flags(&format!("{flags} '{answer}'"));
        assert!(said.contains(wanted) && !said.contains("horse"), "{answer}: {said}");
        assert_eq!(file, "", "{answer}");
    }
}

#[test]
#[ignore = "is slow: run tests/run.sh"]
fn a_key_that_only_names_the_payer_gets_a_note_and_the_usual_file() {
    let order = "--recipe order --path /pay --caller X-Apikey --order";
    for (flags, is_noted) in [
        (&*format!("{order} form:customer"), true),
        (&format!("{order} /userId"), true),
        (&format!("{order} /account/id"), true),
        ("--path /pay --caller X-Apikey --key-from query:account_id", true),
        ("--recipe stripe-order --order form:customer", true),
        ("--recipe stripe-order --path /v1/subscriptions --order form:customer", true),
        (&format!("{order} form:customer_order"), false),
        (&format!("{order} /customer/order"), false),
        (&format!("{order} /customer,/invoice"), false),
        (&format!("{order} /id"), false),
    ] {
        let (said, file) = with_flags(flags);
        assert_eq!(said.contains("`retention.completed` to minutes"), is_noted, "{flags}: {said}");
        assert!(file.contains("completed: 90d"), "{flags}: {said}");
    }
}

#[test]
fn a_path_of_trpc_gets_the_advice_to_send_no_batch() {
    let order = "--recipe order --order /id --allow order-scope";
    for flags in ["", "--recipe form", order, "--recipe watch"] {
        for (path, is_noted) in [("/api/trpc/order.pay", true), ("/api/order.pay", false)] {
            let (said, file) =
                with_flags(&format!("{flags} --caller cookie:sessionid --path {path}"));
            assert_eq!(said.contains("`httpLink`"), is_noted, "{flags}: {said}");
            assert!(file.contains(path), "{said}");
        }
    }
}

#[tokio::test]
async fn a_return_from_the_bank_needs_no_cookie_and_ends_its_payment_once() {
    let manual = include_str!("../../../docs/use-cases/browser-forms.md")
        .split_once("\n## 3-D Secure\n")
        .unwrap()
        .1;
    let flags = manual.split_once("--recipe ").unwrap().1.split_once("\n```").unwrap().0;
    let flags = flags.replace(" --upstream http://127.0.0.1:9000", "").replace("\\\n  ", "");
    let form = "form --path /3ds/return --caller cookie:sessionid";
    for (flags, status, runs) in [(form, 400, 0), (&flags, 303, 2)] {
        let upstream = Upstream::start();
        upstream.now(|_| answer("303 See Other", "Location: /thanks\r\n", ""));
        let (gateway, _home) = start(flags, &upstream).await;
        for payment in ["a", "a", "b"] {
            let back = Request::new("POST", "/3ds/return")
                .header("Content-Type", "application/x-www-form-urlencoded")
                .header("Sec-Fetch-Site", "cross-site")
                .body(format!("MD={payment}&PaRes=signed"));
            assert_eq!(gateway.ask(&back).await.status, status, "{flags}");
        }
        assert_eq!(upstream.count(), runs, "{flags}");
    }
}

#[tokio::test]
async fn another_card_pays_after_a_decline_as_people_type_it() {
    let upstream = Upstream::start();
    let flags =
        "order --path /pay --order /id --caller None --decline /paid==False,$.error.code='a'|'b'";
    let (gateway, _home) = start(flags, &upstream).await;
    for (order, (first, runs)) in [
        (answer("200 OK", "", r#"{"paid":false}"#), 2),
        (answer("200 OK", "", r#"{"error":{"code":"b"}}"#), 2),
        (answer("400 Invalid", "Nothing-Paid: true\r\n", ""), 2),
        (answer("415 Unsupported", "", ""), 2),
        (answer("200 OK", "", r#"{"paid":true}"#), 1),
        (answer("422 Invalid", "", ""), 1),
        (answer("408 Timeout", "Nothing-Paid: true\r\n", ""), 1),
    ]
    .into_iter()
    .enumerate()
    {
        let pay = |card: u8| {
            Request::new("POST", "/pay").body(format!(r#"{{"id":{order},"card":{card}}}"#))
        };
        let before = upstream.count();
        upstream.now(move |_| first.clone());
        gateway.ask(&pay(1)).await;
        upstream.now(|_| answer("200 OK", "", "{}"));
        gateway.ask(&pay(2)).await;
        gateway.ask(&pay(3)).await;
        assert_eq!(upstream.count() - before, runs, "{order}");
    }
}

#[tokio::test]
async fn a_form_with_a_header_and_put_pays_once_for_each_buyer_and_page() {
    let upstream = Upstream::start();
    let (gateway, _home) =
        start("form --path /pay --method PUT --caller Authorization --allow scope-authorization --allow keyless-scope --allow form-method", &upstream).await;
    for (buyer, page, runs) in [("a", 1, 1), ("a", 1, 1), ("b", 1, 2), ("a", 2, 3)] {
        let click = Request::new("PUT", "/pay")
            .header("Content-Type", "application/x-www-form-urlencoded")
            .header("Authorization", buyer)
            .body(format!("_token={page}"));
        assert!(gateway.ask(&click).await.status < 300);
        assert_eq!(upstream.count(), runs);
    }
}
