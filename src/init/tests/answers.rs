//! Answers as people type and paste them.

use std::{cell::RefCell, collections::BTreeMap, fs, path::Path};

use clap::Parser;

use super::{Command, FOLDER, run};
use crate::init::{caller, unpaid::Unpaid};

pub(super) const ORDER: &str =
    "--recipe order --path /pay --method POST --order /id --caller X-Apikey";
const SHOP: &str = "--recipe order --path /pay --order form:id --caller cookie:connect.sid";

/// Returns the questions, then the output or the error, and then the file. Only an error leaves lines unread.
pub(super) fn talk(flags: &str, lines: &[&str], is_piped: bool) -> String {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("new.yaml");
    let start = ["init", "--upstream", "http://api.test", "--config", file.to_str().unwrap()];
    let command = Command::try_parse_from(start.into_iter().chain(flags.split(' '))).unwrap();
    let (lines, asked) = (RefCell::new(lines.iter()), RefCell::new(String::new()));
    let terminal = |question: &str| {
        asked.borrow_mut().push_str(question);
        lines.borrow_mut().next().map(ToString::to_string)
    };
    let has_line = || is_piped && !lines.borrow().as_slice().is_empty();
    let said = run(&command.init, Path::new(FOLDER), &BTreeMap::new(), &terminal, &has_line);
    assert!(
        lines.borrow().as_slice().is_empty() || is_piped && said.is_err(),
        "{asked:?} {said:?}"
    );
    let said = said.unwrap_or_else(|error| error.to_string());
    asked.take() + &said + &fs::read_to_string(file).unwrap_or_default()
}

pub(super) fn typed(flags: &str, lines: &[&str]) -> String {
    talk(flags, lines, false)
}

fn file_of(text: &str) -> &str {
    text.split_once("\nupstreams:").unwrap_or_else(|| panic!("{text}")).1
}

#[track_caller]
pub(super) fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part}\n{text}");
    }
}

#[test]
fn a_decline_can_be_a_field_of_any_status_that_cannot_follow_a_payment() {
    let declining = |answer: &str| typed(&format!("{ORDER} --decline {answer}"), &[]);
    let text = declining("400:/message=declined|refused,/s=no,402");
    assert_has(
        &text,
        &[
            "{ status: 400, body: { /message: declined }, then: release }",
            "{ status: 400, body: { /message: refused }, then: release }",
            "{ status: 2xx, body: { /s: ",
            "a 400 frees its order if `/message` is `declined`, or if",
        ],
    );
    assert!(!text.contains(r#""400": release"#), "{text}");
    for (answer, error) in [
        ("500:/message=declined", "a 500 can follow a payment"),
        ("409:/message=declined", "a 409 can follow a payment"),
        ("4xx:/message=declined", "`4xx` is not one status"),
        ("40:/message=declined", "40 is not a status"),
        ("400:/state=pending", "can still succeed"),
        ("200:/status=succeeded", "describes a success"),
    ] {
        assert_has(&declining(answer), &["--decline: ", error]);
    }
}

#[test]
fn a_decline_is_understood_in_each_usual_notation() {
    for (answers, wanted) in [
        (&["402", "'402'", "HTTP 402", "402 Payment Required", "402.", "“402”"][..], "402"),
        (&["400,402", "400 402", "400/402", "400|402", "400 or 402", r#""400", "402""#], "400 402"),
        (
            &[
                "/s=no",
                "'/s=no'",
                "/s = 'no'",
                r#"/s == "no""#,
                "s===`no`",
                "$.s=no",
                r#""s"="no""#,
            ],
            "/s=no",
        ),
        (&["/s=a|b", "/s = 'a' || 'b'", "/s=a or b", "/s=a, /s=b"], "/s=a /s=b"),
        (&["errors[0].code=51", "/errors/0/code=51", ".errors[0]['code']=51"], "/errors/0/code=51"),
        (&["/error.code=51"], "/error.code=51 /error/code=51"),
        (&["/paid=False"], "/paid=False /paid=false"),
        (&["/id=null"], "/id=null"),
        (&["/s=Do not honor or retry"], "/s=Do not honor or retry"),
        (&["/a+b=Declined & closed (51)"], "/a+b=Declined & closed (51)"),
        (&["/text='No, a|b', 402"], "402 /text=No, a|b"),
        (&["/text=Don't retry, 402"], "402 /text=Don't retry"),
    ] {
        for answer in answers {
            let unpaid =
                Unpaid::default().with(answer).unwrap_or_else(|it| panic!("{answer}: {it}"));
            let fields = unpaid.fields.iter().map(|it| format!("{}={}", it.pointer, it.value));
            let all: Vec<_> = unpaid.statuses.iter().map(u16::to_string).chain(fields).collect();
            assert_eq!(all.join(" "), wanted, "{answer}");
        }
    }
}

#[test]
fn a_decline_that_could_never_match_or_could_pay_twice_is_refused() {
    let answers = r#"declined; 4xx; 400-404; 402 with a body; 402,; /s; /s=; =no; /s!=paid; /n>=1; /s=declin*
        /s="no; /s=[a,b]; /s=(a|b); /s=a|; /id=None; /s=a|/t=b; /a=1 and /b=2; /a=1&&/b=2; /s=no or 402; status=402
        {"s":"no"}; s: no; body.s=no; X-Declined=1; 200 /s=no; /s=no|pending; /s=succeeded; /paid=True
        /amount; form:amount; postgres://db/keys?sslmode=require"#;
    for answer in answers.split([';', '\n']).map(str::trim) {
        assert!(Unpaid::default().with(answer).is_err(), "{answer}");
    }
    let text = typed(ORDER, &["/s!=paid", "/s=no", ""]);
    assert_eq!(text.matches("Which statuses prove that nothing was paid?").count(), 2);
    assert_has(&text, &["exact value", "if `/s` is `no`", "body: { /s: \"no\" }, then: release"]);
}

#[test]
fn a_caller_is_understood_or_refused_without_its_credential() {
    for (answer, wanted) in [
        ("'X-Apikey', \"X-Shop\"", Some("X-Apikey, X-Shop")),
        ("X-Apikey:", Some("X-Apikey")),
        ("header:X-Apikey", Some("X-Apikey")),
        ("-H 'Authorization: Bearer horse'", Some("Authorization")),
        ("Cookie: connect.sid=horse", Some("cookie:connect.sid")),
        ("optional:cookie:'connect.sid'", Some("optional:cookie:connect.sid")),
        ("Cookie: a=horse; b=2", None),
        ("Bearer horse", None),
        ("X-Apikey=horse", None),
        ("X-Apikey, None", None),
        ("n/a", None),
        ("no", None),
        ("PHPSESSID", None),
        ("HTTP_X_ID", None),
        ("$CALLER", None),
    ] {
        let read = caller::read(answer);
        assert_eq!(read.as_deref().ok(), wanted, "{answer}");
        assert!(!format!("{read:?}").contains("horse"), "{read:?}");
    }
}

#[test]
fn the_caller_none_is_no_header_in_any_recipe() {
    for (flags, none) in [
        ("--path /pay", "none"),
        ("--path /pay --key-from /id", "None"),
        ("--recipe order --path /pay --order /id", "'none'"),
        ("--recipe watch --path /pay", "NONE"),
        ("--openapi tests/openapi/bank.json", "none"),
    ] {
        assert_has(file_of(&typed(&format!("{flags} --caller {none}"), &[])), &["scope: none"]);
    }
    let text = typed("--recipe form --path /pay --allow keyless-scope", &["None", "X-Api-Key"]);
    assert_has(&text, &["without a caller", "scope: [X-Api-Key]", r#"<input type="hidden""#]);
    assert!(!text.contains("replay_cookies"), "{text}");
}

#[test]
fn a_typed_id_gets_a_proposal_and_any_other_a_question() {
    let flags = "--recipe order --method POST --caller X-Apikey --decline 402";
    let text = typed(flags, &["/orders/ORD-1234/pay", "", ""]);
    assert_has(&text, &["Protect /orders/{order}/pay instead?", r#"from: "path:order""#]);
    assert!(!text.contains("path-id"), "{text}");
    for text in [
        typed(flags, &["/orders/1234/pay", "No", "/id", "", "", "", "", "yes"]),
        typed("--path /orders/1234/pay --caller X-Apikey", &["yes"]),
    ] {
        assert_has(&text, &["path-id", "write `{order}` in its place"]);
        assert_has(file_of(&text), &["/orders/1234/pay"]);
    }
    assert!(!typed("--webhook stripe --path /hooks/507f1f77bcf8", &[]).contains("path-id"));
}

#[test]
fn each_other_placeholder_is_asked_about_or_noted() {
    let flags = "--recipe order --path /{lang}/shops/{shop}/orders/{order}/pay --method POST --caller X-Apikey";
    let text = typed(flags, &["path:{order}", "", "no", "Yes"]);
    assert_has(&text, &["write `yes` or `no`", r#"from: ["path:order", "path:shop"]"#]);
    assert!(!text.contains("is not a part of the key"), "{text}");
    let text = typed(&format!("{flags} --order path:order"), &[]);
    assert_has(&text, &["add `,path:lang` to --order", "add `,path:shop` to --order"]);
}

#[test]
fn a_field_with_dots_is_refused() {
    let flags = "--recipe order --path /pay --method POST --caller X-Apikey";
    let text = typed(flags, &["/order.id", "'/order/id'"]);
    assert_has(&text, &["for that, write `/order/id`", "from: /order/id,"]);
    let text = typed(&format!("{flags} --order /a[0].id"), &[]);
    assert_has(&text, &["--order: ", "write `/a/0/id`", "write it into the file"]);
    assert_has(&typed(&format!("{flags} --order /\"a.b\""), &[]), &["from: /a.b,"]);
}

#[test]
fn a_person_gets_one_question_about_responses_and_nothing_suggests_422() {
    let text = typed(ORDER, &["", "/sum"]);
    assert_has(&text, &["amount: /sum", r#"{ "402": release, "405": release"#, "Nothing-Paid"]);
    for text in [
        text,
        typed(SHOP, &["", "", "", ""]),
        typed("--path /a --caller X-Secret-Key --key-from /id", &[]),
    ] {
        assert!(["422", "html yes"].iter().all(|it| !text.contains(it)), "{text}");
    }
    let text = typed(&format!("{ORDER} --decline None"), &[]);
    assert_has(&text, &[r#"responses: { "405": release"#, r#""503": unknown }"#]);
}

#[test]
fn lines_that_wait_get_the_questions_and_the_file_of_typed_ones() {
    for (flags, lines, wanted) in [
        (ORDER, &["400,402", "/sum", "/up"][..], "health: { path: /up }"),
        (SHOP, &["", "form", "form:sum"], "keyless:"),
        ("--recipe keys --path /pay", &["", "X-Apikey", "/id", "", "", ""], "key_secret:"),
        ("--path /pay", &["", "X-Apikey", "keys", "24h", "yes"], r#""500": unknown"#),
        ("--path /pay", &["", "X-Apikey", "", "", "etcd", "127.0.0.1:1", "yes"], "operators:"),
    ] {
        let [waiting, typed] = [true, false].map(|is_piped| {
            let text = talk(flags, lines, is_piped);
            text[text.find("\nlisten:").unwrap()..].to_owned()
        });
        assert_eq!(waiting, typed, "{lines:?}");
        assert_has(&waiting, &[wanted]);
    }
}

#[test]
fn the_order_of_a_form_offers_the_header_or_the_recipe_form() {
    let text = typed(SHOP, &["", "yes", "Form", "form:sum"]);
    assert_has(&text, &["will block unpaid orders", "write `header` or `form`", "type=\"hidden\""]);
    let flags = "--recipe form --path /pay --method POST --caller cookie:connect.sid --order form:id --amount form:sum";
    assert_eq!(file_of(&text), file_of(&typed(flags, &[])));
    let shop = &format!("{SHOP} --allow order-scope");
    let text = typed(shop, &["", "header"]);
    assert!(
        text.contains("note: any other refusal") && !text.contains("`--recipe form`"),
        "{text}"
    );
    let text = typed(shop, &[]);
    assert_has(
        &text,
        &["note: an unchanged shop will block", "`--recipe form`", "\"form:_token\""],
    );
}

#[test]
fn an_address_with_a_query_is_to_be_sent_alone_to_the_gateway() {
    for flags in ["--recipe form", "--recipe order", "--recipe watch", "--caller X-Apikey"] {
        for address in ["/?wc-ajax=checkout", "https://shop.test/?wc-ajax=checkout"] {
            let text = typed(&format!("{flags} --path {address}"), &[]);
            assert_has(&text, &["--path: ", "send only this address", "and then write `/`"]);
        }
    }
}

#[test]
fn helm_gets_quotes_around_each_word_that_it_would_change() {
    let flags = "--for helm --recipe order --path /on --order /id --caller header:Y --decline /a=N|off|No --allow scope-forgeable";
    let wanted = [r#"name: "on""#, r#"scope: ["Y"]"#, r#"/a: "N""#, r#"/a: "off""#, r#"/a: "No""#];
    assert_has(&typed(flags, &[]), &wanted);
}
