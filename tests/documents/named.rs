//! Checks the pages that messages, charts, examples and scripts name, today and in releases.

use std::{collections::BTreeMap, fs, path::Path};

use super::{broken, files, links, read, root};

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
    let records = ["tests/compatibility/releases", "docs/operations/older-releases.md"];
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

/// The manual's table from the paths in releases to those of today, both relative to `docs/`.
fn moved() -> BTreeMap<String, String> {
    let page = read("docs/operations/older-releases.md");
    let (_, rest) = page.split_once("\n## Pages that have moved\n").unwrap();
    let row = |line: &str| {
        let (old, new) = line.strip_prefix("| `")?.split_once('`')?;
        Some((old.to_owned(), format!("operations/{}", links(new)[0].1)))
    };
    rest.lines().take_while(|line| !line.starts_with('#')).filter_map(row).collect()
}

fn page_of(target: &str) -> &str {
    target.split('#').next().unwrap()
}

#[test]
fn each_link_in_a_release_still_leads_to_its_text() {
    let (list, index) = (read("tests/compatibility/links.tsv"), root().join("docs/README.md"));
    let (moved, mut offenders) = (moved(), Vec::new());
    let mut unused = moved.clone();
    for line in list.lines().filter(|line| !line.starts_with('#')) {
        let (old, text) = line.split_once('\t').unwrap();
        // A section has a row of its own if it has left its page.
        let row = if moved.contains_key(old) { old } else { page_of(old) };
        let target = moved.get(row).map_or_else(|| old.to_owned(), |new| old.replacen(row, new, 1));
        unused.remove(row);
        if let Some(wrong) = broken(&index, "", &target) {
            offenders.push(format!("{old} leads to {target}: {wrong}"));
        } else if !read(&format!("docs/{}", page_of(&target))).contains(text) {
            offenders.push(format!("{old} leads to {target}, which lacks `{text}`"));
        }
    }
    offenders.extend(unused.keys().map(|old| format!("{old} is in the table, but in no release")));
    assert!(offenders.is_empty(), "{}", offenders.join("\n"));
}
