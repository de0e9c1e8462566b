//! What `init` and `check` say about ZooKeeper's heap.

use std::collections::BTreeMap;

use super::{
    answers::{ORDER, assert_has, typed},
    init_in, names_in,
};
use crate::config::{Report, Setup};

const KEYS: &str = "--path /pay --caller X-Apikey";
const ZOOKEEPER: &str = "--ledger zookeeper --store a:1,b:1,c:1";
const QUESTION: &str = "How large is the smallest server's heap";
const UNLIMITED: [&str; 2] = ["\n    # heap: 512MiB\n", "can run out of memory"];

#[test]
fn the_payments_that_fit_follow_the_heap_and_the_retention() {
    for (flags, heap, payments, kept) in [
        (KEYS, "512MiB", "72,000", "1d"),
        (KEYS, "8GiB", "1,100,000", "1d"),
        (ORDER, "512MiB", "800", "90d"),
        (&format!("{KEYS} --for helm"), "64MiB", "8,700", "1d"),
        ("--openapi tests/openapi/bank.json --caller X-Apikey", "1GB", "130,000", "1d"),
    ] {
        let text = typed(&format!("{flags} {ZOOKEEPER} --heap {heap}"), &[]);
        let fit = format!("this heap holds about {payments} payments a day");
        assert_has(&text, &[&format!("    heap: {heap}\n"), &fit, &format!("stays for {kept};")]);
    }
}

#[test]
fn a_heap_above_that_of_the_guide_comes_with_the_alternatives() {
    for (heap, has_note) in [("none", false), ("4GiB", false), ("4100MiB", true), ("24GiB", true)] {
        let text = typed(&format!("{KEYS} {ZOOKEEPER} --heap {heap}"), &[]);
        assert_eq!(text.contains("add a record store, or use PostgreSQL"), has_note, "{text}");
    }
}

#[test]
fn only_a_dialogue_asks_for_the_heap_and_none_is_guessed() {
    let (flags, lines) = (&format!("--path /pay {ZOOKEEPER}"), ["", "X-Apikey", ""]);
    let answered = |more: &[&str]| typed(flags, &[&lines[..], &["/up", "no"], more].concat());
    let text = answered(&["1MiB", "512m", "'1GiB'"]);
    assert_has(&text, &["at least 64MiB", "\n    heap: 1GiB\n", "path: /up"]);
    for more in [&[][..], &[""], &["None"]] {
        assert_has(&answered(more), &[QUESTION, UNLIMITED[0], UNLIMITED[1]]);
    }
    for text in [
        typed(&format!("{KEYS} {ZOOKEEPER}"), &[]),
        typed(&format!("{flags} --health /up --heap none"), &lines),
    ] {
        assert_has(&text, &UNLIMITED);
        assert!(!text.contains(QUESTION), "{text}");
    }
    assert!(
        !typed("--path /pay --health /up --ledger etcd --store a:1 --allow ledger-auth", &lines)
            .contains("heap")
    );
}

#[test]
fn a_wrong_heap_is_refused_before_any_question_and_leaves_no_file() {
    for (heap, wanted) in
        [("63MiB", "at least 64MiB"), ("512m", "MiB"), ("512", "no unit"), ("1GiB}#", "MiB")]
    {
        let text = typed(&format!("{ZOOKEEPER} --heap {heap}"), &[]);
        assert!(text.starts_with("--heap: ") && text.contains(wanted), "{text}");
    }
    for flags in ["--heap 1GiB", "--heap 1GiB --ledger postgres"] {
        let folder = tempfile::tempdir().unwrap();
        let error = init_in(folder.path(), flags).unwrap_err().to_string();
        assert_eq!(error, "--heap: needs `--ledger zookeeper`");
        assert_eq!(names_in(folder.path()), [""; 0]);
    }
}

#[test]
fn check_notes_a_missing_heap_without_a_warning() {
    for (flags, has_note) in [
        (ZOOKEEPER, true),
        (&format!("{ZOOKEEPER} --heap 1GiB"), false),
        ("--ledger postgres", false),
    ] {
        let folder = tempfile::tempdir().unwrap();
        init_in(folder.path(), flags).unwrap();
        let file = folder.path().join("new.yaml");
        let report = Report::of(&file, &Setup::load(&file, &BTreeMap::new()));
        assert!(report.passes && report.text.ends_with("passes, no warnings\n"), "{}", report.text);
        assert_eq!(report.text.contains("`ledger.zookeeper.heap`"), has_note, "{}", report.text);
    }
}

#[test]
fn each_file_for_zookeeper_comes_with_autopurge_and_the_disk() {
    for (heap, disk) in [("none", 10), ("1GiB", 11), ("4GiB", 22)] {
        let text = typed(&format!("{KEYS} {ZOOKEEPER} --heap {heap}"), &[]);
        assert_has(
            &text,
            &["requires `autopurge.purgeInterval=1`", &format!("about {disk} GB of disk")],
        );
    }
    assert!(
        !typed(&format!("{KEYS} --ledger etcd --store a:1 --allow ledger-auth"), &[])
            .contains("autopurge")
    );
}
