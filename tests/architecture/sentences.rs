//! Checks that the console shows the gateway's sentences, and has no copies of them.

use std::{collections::BTreeSet, fs};

use super::{fail_with, root, sources, tokens};

/// A shorter run of words can be equal by chance.
const WORDS: usize = 7;

/// Each run of [`WORDS`] words in `text`. A placeholder or any other code ends a run.
fn phrases(text: &str) -> Vec<String> {
    let is_prose = |c: char| c.is_alphanumeric() || c.is_whitespace() || "'’,.:-".contains(c);
    let lowercase = text.replace("\\\n", " ").to_lowercase();
    let runs = lowercase.split(|c| !is_prose(c)).flat_map(|part| {
        let words: Vec<_> = part.split_whitespace().map(|it| it.trim_matches([',', '.'])).collect();
        words.windows(WORDS).map(|window| window.join(" ")).collect::<Vec<_>>()
    });
    runs.collect()
}

fn phrases_of_rust(code: &str) -> Vec<String> {
    let texts = tokens::outside_tests(code).into_iter().filter(|token| token.starts_with('"'));
    texts.flat_map(phrases).collect()
}

fn phrases_of_script(code: &str) -> Vec<String> {
    let is_comment = |line: &str| ["//", "/*", "*"].iter().any(|it| line.trim().starts_with(it));
    code.lines().filter(|line| !is_comment(line)).flat_map(phrases).collect()
}

#[test]
fn no_sentence_stands_in_both_rust_and_the_console() {
    let speaks =
        |file: &super::File| matches!(file.room(), Some("admin" | "cli")) && !file.is_test();
    let files = sources().into_iter().filter(speaks);
    let in_rust: BTreeSet<_> = files.flat_map(|file| phrases_of_rust(&file.text)).collect();
    assert!(in_rust.len() > 1_000, "the sentences are not where they were");

    let mut offenders = Vec::new();
    for entry in fs::read_dir(root().join("src/admin/console")).unwrap() {
        let path = entry.unwrap().path();
        if path.extension().is_some_and(|end| end == "js") {
            let phrases = phrases_of_script(&fs::read_to_string(&path).unwrap());
            let copies = phrases.into_iter().filter(|phrase| in_rust.contains(phrase));
            offenders.extend(copies.map(|phrase| format!("{}: {phrase}", path.display())));
        }
    }
    fail_with(&offenders, "write the sentence in admin/verdict, and send it to the console");
}

#[test]
fn a_copy_is_found_across_a_line_break_and_beside_placeholders() {
    let rust =
        "fn f() { format!(\"{who}: If the payment ran after \\\n    all, it runs twice.\") }";
    let copy = "const risk = `${who} If the payment ran after all, it runs twice`;";
    let comment = "// If the payment ran after all, it runs twice.";

    assert!(phrases_of_script(copy).iter().all(|it| phrases_of_rust(rust).contains(it)));
    assert_eq!(phrases_of_script(copy).len(), 3);
    assert_eq!(phrases_of_script(comment), [""; 0]);
}
