//! The question for the store.

use super::{
    answers::{assert_has, typed},
    init,
};

const QUESTION: &str = "Which store keeps the keys?";
const EARLIER: [&str; 4] = ["header", "X-Apikey", "none", "/up"];

#[test]
fn a_person_gets_the_file_that_the_flags_write() {
    for (start, lines, flags) in [
        ("--path /pay", &[""][..], "embedded"),
        (
            "--path /pay",
            &["zk", "ZooKeeper", "a", "a:1,b:1", "no", "1GiB"],
            "zookeeper --store a:1,b:1 --heap 1GiB",
        ),
        (
            "--path /pay",
            &["postgres", "db:1", "yes"],
            "postgres --store db:1 --synchronous-standby",
        ),
        ("--path /pay --for docker --allow ledger-auth", &["redis", "a:1"], "redis --store a:1"),
        (
            "--openapi tests/openapi/bank.json --allow ledger-auth",
            &["etcd", "a:1"],
            "etcd --store a:1",
        ),
    ] {
        let text = init(start, &[&EARLIER, lines].concat());
        assert_has(&text, &["\nroutes:"]);
        assert_eq!(
            text,
            init(&format!("{start} --caller X-Apikey --health /up --ledger {flags}"), &[])
        );
    }
}

#[test]
fn only_a_dialogue_without_the_flag_asks_for_the_store() {
    assert_has(&typed("--path /pay", &EARLIER), &[QUESTION, "kind: embedded"]);
    for text in [
        typed("--path /pay --caller X-Apikey", &[]),
        typed("--path /pay --ledger embedded", &EARLIER),
    ] {
        assert!(text.contains("kind: embedded") && !text.contains(QUESTION), "{text}");
    }
}
