//! Any file is read or explained. Nothing panics, and nothing hangs.

use std::collections::BTreeMap;

use proptest::prelude::*;

use crate::config::{self, Setup};

const EXAMPLE: &str = include_str!("../../../config/payments.yaml");

/// Pieces of YAML that change the meaning of the text around them.
const SCRAPS: [&str; 24] = [
    "{", "}", "[", "]", ":", ": ", "- ", "\"", "'", "\n", "\n\n  ", "\t", "#", "&a ", "*a", "|\n",
    ">-\n", "!!str ", "---\n", "${", "$${", "\u{0}", "é🦀", "? ",
];

#[derive(Clone, Debug)]
enum Change {
    Insert(usize, &'static str),
    Delete(usize, usize),
    Repeat(usize, usize),
}

fn change() -> impl Strategy<Value = Change> {
    let at = 0..EXAMPLE.chars().count();
    prop_oneof![
        (at.clone(), proptest::sample::select(&SCRAPS[..]))
            .prop_map(|(at, scrap)| Change::Insert(at, scrap)),
        (at.clone(), 1..40_usize).prop_map(|(at, length)| Change::Delete(at, length)),
        (at, 1..200_usize).prop_map(|(at, length)| Change::Repeat(at, length)),
    ]
}

fn changed(changes: &[Change]) -> String {
    let mut text: Vec<char> = EXAMPLE.chars().collect();
    for change in changes {
        match *change {
            Change::Insert(at, scrap) => {
                let at = at.min(text.len());
                text.splice(at..at, scrap.chars());
            }
            Change::Delete(at, length) => {
                let range = at.min(text.len())..(at + length).min(text.len());
                text.drain(range);
            }
            Change::Repeat(at, length) => {
                let range = at.min(text.len())..(at + length).min(text.len());
                let again = text[range.clone()].to_vec();
                text.splice(range.end..range.end, again);
            }
        }
    }
    text.into_iter().collect()
}

fn explained(bytes: &[u8]) {
    let environment = BTreeMap::from([("ONCEGATE_ADMIN_TOKEN".to_owned(), "a".to_owned())]);
    let Err(errors) = Setup::parse("x.yaml", bytes, &environment) else { return };
    assert!(!errors.is_empty(), "refused without a word");
    let lines = bytes.iter().filter(|byte| matches!(byte, b'\n' | b'\r')).count() + 1;
    for error in &errors {
        let (line, column) = error.place().unwrap();
        assert!((1..=lines + 1).contains(&line) && column >= 1, "{error}");
    }
    assert!(config::render_errors(&errors).lines().count() >= 3 * errors.len());
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(1000) })]

    #[test]
    #[ignore = "is slow: run tests/run.sh"]
    fn a_changed_example_is_read_or_explained(
        changes in proptest::collection::vec(change(), 1..6),
    ) {
        explained(changed(&changes).as_bytes());
    }

    #[test]
    fn scraps_in_any_order_are_read_or_explained(
        scraps in proptest::collection::vec(proptest::sample::select(&SCRAPS[..]), 0..60),
    ) {
        explained(scraps.concat().as_bytes());
    }

    #[test]
    fn any_bytes_are_read_or_explained(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
        explained(&bytes);
    }
}

#[test]
fn brackets_without_end_are_explained() {
    for text in ["[".repeat(100_000), "{a: ".repeat(100_000), "- ".repeat(100_000)] {
        explained(text.as_bytes());
    }
}
