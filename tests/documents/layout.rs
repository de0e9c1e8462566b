//! Checks that a reader can find each page, and that the folders of the manual stay small.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
};

use super::{documents, links, read, root};

/// The most words of each part of the manual. To make room, delete whole facts, and never shorten a sentence.
const MAX_WORDS: [(&str, usize); 9] = [
    ("docs/README.md", 880),
    ("docs/runbook.md", 8_550),
    ("docs/guide", 13_300),
    ("docs/use-cases", 12_100),
    ("docs/lost-responses", 4_900),
    ("docs/stores", 10_050),
    ("docs/operations", 14_600),
    ("docs/reference", 14_150),
    ("docs/internals", 9_200),
];

/// These pages grow with the program, so they don't count.
const GENERATED: [&str; 4] = [
    "reference/admin-api.md",
    "reference/commands.md",
    "reference/configuration.md",
    "reference/metrics.md",
];

fn pages(folder: &str) -> BTreeMap<PathBuf, String> {
    let folder = root().join(folder);
    documents().into_iter().filter(|(path, _)| path.starts_with(&folder)).collect()
}

#[test]
fn the_index_links_to_each_page() {
    let mut listed = BTreeSet::from([root().join("docs/README.md")]);
    // The decisions have an index of their own.
    for folder in ["docs", "docs/internals/decisions"] {
        let index = links(&read(&format!("{folder}/README.md")));
        listed.extend(index.iter().map(|(_, target)| root().join(folder).join(target)));
    }
    let missing: Vec<_> = pages("docs").into_keys().filter(|page| !listed.contains(page)).collect();
    assert!(missing.is_empty(), "the index lacks {missing:?}");
}

#[test]
fn a_folder_has_at_most_twenty_pages() {
    let pages = pages("docs");
    for folder in pages.keys().filter_map(|page| page.parent()) {
        let number = pages.keys().filter(|page| page.parent() == Some(folder)).count();
        assert!(number <= 20, "{} has {number} pages", folder.display());
    }
}

#[test]
fn the_guide_has_at_most_twelve_pages() {
    let pages = pages("docs/guide").len();
    assert!((1..=12).contains(&pages), "the guide has {pages} pages");
}

#[test]
fn the_manual_stays_short() {
    let mut words = BTreeMap::new();
    for (path, text) in pages("docs") {
        if GENERATED.iter().any(|page| path.ends_with(page)) {
            continue;
        }
        let limited = MAX_WORDS.iter().find(|(part, _)| path.starts_with(root().join(part)));
        let limited = limited.unwrap_or_else(|| panic!("{} has no limit", path.display()));
        *words.entry(*limited).or_insert(0) += text.split_whitespace().count();
    }
    assert_eq!(words.len(), MAX_WORDS.len(), "a part has no pages");
    for ((part, limit), words) in words {
        assert!(words <= limit, "{part} has {words} words, which is more than {limit}");
    }
}
