//! Checks the pages that messages, charts, examples and scripts name.

use std::{collections::BTreeMap, fs, path::Path};

use super::{broken, files, root};

/// The pages that a text names by their path in `docs/`, with their anchors.
fn named(text: &str) -> Vec<&str> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && !"/.#_-".contains(c));
    // A URL continues with two slashes, and leads to another project unless it has no host.
    let local = words.filter(|word| !word.starts_with("//") || word.starts_with("///"));
    let paths = local.filter_map(|word| Some(word.split_once("docs/")?.1.trim_end_matches('.')));
    paths.filter(|path| path.contains(".md")).collect()
}

/// Whether a file may name pages that don't exist.
fn is_exempt(path: &Path) -> bool {
    let records = ["tests/compatibility/releases"];
    let planted = ["tests/documents", "tests/documents.rs"];
    // The README's commands leave these in a clone, where they outlive their version.
    let is_left_over = path == root().join("oncegate.yaml")
        || path.extension().is_some_and(|end| end == "log" || end == "redb" || end == "reserve");
    is_left_over || records.iter().chain(&planted).any(|start| path.starts_with(root().join(start)))
}

#[test]
fn each_page_that_a_file_names_exists() {
    let mut places: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for path in files::below(&root()).into_iter().filter(|path| !is_exempt(path)) {
        let Ok(text) = fs::read_to_string(&path) else { continue };
        for target in text.lines().filter(|line| line.contains("docs/")).flat_map(named) {
            places.entry(target.to_owned()).or_default().push(path.clone());
        }
    }
    assert!(places.len() > 100, "{places:?}");
    let index = root().join("docs/README.md");
    places.retain(|target, _| broken(&index, "", target).is_some());
    assert!(places.is_empty(), "the manual lacks {places:#?}");
}

#[test]
fn names_of_pages_are_found() {
    let text = "See docs/a/b.md#c. (file:///usr/docs/d.md), https://example.com/docs/e.md, docs/.";
    assert_eq!(named(text), ["a/b.md#c", "d.md"]);
}
