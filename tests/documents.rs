//! Checks the documentation against the code: links, shown configurations and the runbook.

#[path = "documents/alerts.rs"]
mod alerts;
#[path = "documents/curl.rs"]
mod curl;
#[path = "documents/files.rs"]
mod files;
#[path = "documents/layout.rs"]
mod layout;
#[path = "documents/named.rs"]
mod named;

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use oncegate_core::telemetry::Outcome;

fn root() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
}

/// All Markdown files, by path.
fn documents() -> BTreeMap<PathBuf, String> {
    let paths = files::below(&root()).into_iter();
    let documents = paths.filter(|path| path.extension().is_some_and(|end| end == "md"));
    documents.map(|path| (path.clone(), fs::read_to_string(path).unwrap())).collect()
}

/// The text without fenced code, where brackets are no links and `#` begins no heading.
fn prose(text: &str) -> String {
    let mut is_code = false;
    let lines = text.lines().filter(|line| {
        let is_fence = line.trim_start().starts_with("```");
        is_code ^= is_fence;
        !is_code && !is_fence
    });
    lines.collect::<Vec<_>>().join("\n")
}

/// The texts and targets of the links of a document.
fn links(text: &str) -> Vec<(String, String)> {
    let prose = prose(text);
    let ends = prose.match_indices("](");
    ends.map(|(at, _)| {
        let label = prose[..at].rsplit('[').next().unwrap();
        let target = prose[at + 2..].split(')').next().unwrap();
        (label.to_owned(), target.to_owned())
    })
    .collect()
}

/// What a heading is linked by, as code hosts make it.
fn anchors(text: &str) -> BTreeSet<String> {
    let prose = prose(text);
    let headings = prose.lines().filter_map(|line| {
        let heading = line.trim_start_matches('#');
        heading.strip_prefix(' ').filter(|_| line.starts_with('#'))
    });
    let anchor = |heading: &str| -> String {
        let kept = heading.to_lowercase();
        let kept = kept.chars().filter(|c| c.is_alphanumeric() || matches!(c, ' ' | '-' | '_'));
        kept.map(|c| if c == ' ' { '-' } else { c }).collect()
    };
    headings.map(anchor).collect()
}

/// What is wrong with a link of the document at `from`.
fn broken(from: &Path, label: &str, target: &str) -> Option<&'static str> {
    if target.starts_with("https://") {
        return None;
    }
    let (path, anchor) = target.split_once('#').unwrap_or((target, ""));
    let path = if path.is_empty() { from.to_owned() } else { from.parent().unwrap().join(path) };
    let is_picture = path.extension().is_some_and(|end| end == "png") && path.is_file();
    if path.is_dir() || is_picture {
        return None;
    }
    let Ok(text) = fs::read_to_string(&path) else { return Some("there is no such file") };
    if !anchor.is_empty() && !anchors(&text).contains(anchor) {
        return Some("there is no such heading");
    }
    // A link that is labelled with a test leads to that test.
    let name = label.trim_matches('`');
    let is_test = name.len() + 2 == label.len()
        && name.matches('_').count() > 2
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    let is_missing = is_test && !text.contains(&format!("fn {name}("));
    is_missing.then_some("there is no such test")
}

#[test]
fn each_link_leads_to_what_it_names() {
    let mut offenders = Vec::new();
    for (path, text) in documents() {
        for (label, target) in links(&text) {
            if let Some(wrong) = broken(&path, &label, &target) {
                offenders.push(format!("{}: [{label}]({target}): {wrong}", path.display()));
            }
        }
    }
    assert!(offenders.is_empty(), "{}", offenders.join("\n"));
}

#[test]
fn the_readme_is_a_front_page() {
    assert!(read("README.md").lines().count() <= 130);
}

#[test]
fn the_tutorial_of_the_layer_shows_the_example_that_is_compiled() {
    let (page, example) =
        (read("docs/use-cases/rust-tower-layer.md"), read("crates/tower/examples/postgres.rs"));
    assert!(example.trim_end().ends_with(fenced(&page, "rust")[0]));
}

/// The parts of a document that are fenced as this language.
fn fenced<'a>(text: &'a str, language: &str) -> Vec<&'a str> {
    let blocks = text.split("\n```").skip(1).step_by(2);
    blocks.filter_map(|block| block.strip_prefix(language)?.strip_prefix('\n')).collect()
}

#[test]
fn each_complete_configuration_in_the_documentation_is_valid() {
    let folder = tempfile::tempdir().unwrap();
    let (shown, mut checked) = (folder.path().join("shown.yaml"), 0);
    for (path, text) in documents() {
        for file in fenced(&text, "yaml").into_iter().filter(|block| block.starts_with("listen:")) {
            fs::write(&shown, file).unwrap();
            let mut check = Command::new(env!("CARGO_BIN_EXE_oncegate"));
            check.env("ONCEGATE_ADMIN_TOKEN", "only-for-this-test");
            let output = check.args(["check", "--config"]).arg(&shown).output().unwrap();
            assert!(output.status.success(), "{}: {output:?}", path.display());
            checked += 1;
        }
    }
    assert!(checked > 0);
}

/// The codes in the table of errors. A test of the library compares it with the code.
fn error_codes() -> BTreeSet<String> {
    codes_in_rows(|_| true)
}

/// The codes whose last column says that money can be at risk.
fn risky_codes() -> BTreeSet<String> {
    codes_in_rows(|row| !row.ends_with("| no |"))
}

fn codes_in_rows(is_wanted: fn(&str) -> bool) -> BTreeSet<String> {
    let page = read("docs/reference/errors.md");
    let code = |row: &str| {
        let mut cells = row.split('|').map(str::trim).skip(2);
        cells.next()?.parse::<u16>().ok()?;
        Some(cells.next()?.trim_matches('`').to_owned())
    };
    page.lines().filter(|row| is_wanted(row)).filter_map(code).collect()
}

/// The pages with the operator's steps for the usual incidents, each alert and each error code.
const RUNBOOK: [&str; 3] =
    ["docs/guide/incidents.md", "docs/runbook.md", "docs/reference/errors.md"];

/// The sections right below a heading such as `## Codes`, with their texts.
fn sections(page: &str, heading: &str) -> BTreeMap<String, String> {
    let text = read(page);
    let (level, _) = heading.split_once(' ').unwrap();
    let (_, rest) = text.split_once(&format!("\n{heading}\n")).unwrap();
    let part = rest.split(&format!("\n{level} ")).next().unwrap();
    let subheading = format!("\n{level}# ");
    let sections = part.split(&subheading).skip(1);
    sections.map(|text| text.split_once('\n').unwrap()).map(owned).collect()
}

fn owned((name, text): (&str, &str)) -> (String, String) {
    (name.to_owned(), text.to_owned())
}

fn read(path: &str) -> String {
    fs::read_to_string(root().join(path)).unwrap()
}

/// The value of each line with this key in the alert rules.
fn values(key: &str) -> Vec<String> {
    let rules = read("charts/oncegate/rules/oncegate.yaml");
    let lines = rules.lines().filter_map(|line| line.trim().strip_prefix(key));
    lines.map(|value| value.trim().to_owned()).collect()
}

#[test]
fn the_runbook_has_a_section_for_each_alert_and_each_code_and_no_other() {
    let alerts = sections("docs/runbook.md", "# Alerts");
    let codes = sections("docs/reference/errors.md", "## Codes");
    let named = values("- alert:");
    assert!(alerts.keys().eq(named.iter().collect::<BTreeSet<_>>()), "{:?}", alerts.keys());
    let (all, risky) = (error_codes(), risky_codes());
    assert!(codes.keys().eq(all.iter()), "{:?}", codes.keys());
    for (name, text) in alerts.iter().chain(&codes) {
        let number = |part: &str| text.matches(&format!("**{part}.**")).count();
        for part in ["What happened", "What to do"] {
            assert_eq!(number(part), 1, "{name}: {part}");
        }
        let is_alert = alerts.contains_key(name);
        let speaks_of_money = is_alert || risky.contains(name);
        assert_eq!(number("Money at risk"), usize::from(speaks_of_money), "{name}: Money at risk");
        assert!(number("Check") == 1 || !is_alert, "{name}: Check");
    }
}

#[test]
fn each_alert_leads_to_its_own_section_of_the_runbook() {
    let places = values("- alert:").into_iter().map(|alert| alert.to_lowercase());
    let wanted: Vec<_> = places.map(|place| format!("docs/runbook.md#{place}")).collect();
    assert_eq!(values("runbook_url:"), wanted);
    let anchors = anchors(&read("docs/runbook.md"));
    for url in wanted {
        assert!(anchors.contains(url.split_once('#').unwrap().1), "{url}");
    }
}

#[test]
fn the_runbook_asks_for_metrics_that_exist() {
    let names = read("crates/core/src/telemetry/names.rs");
    let is_word = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let text = RUNBOOK.map(read).concat();
    // The servers' own counters have such names, too.
    let lines = text.lines().filter(|line| !line.contains("mntr"));
    let words = lines.flat_map(|line| line.split(|c| !is_word(c)));
    let mut asked = 0;
    for word in
        words.filter(|word| ["oncegate_", "zk_", "process_"].iter().any(|p| word.starts_with(p)))
    {
        let of_histogram = ["_bucket", "_count"].iter().find_map(|end| word.strip_suffix(end));
        let name = of_histogram.unwrap_or(word);
        assert!(
            word == "zk_" || names.contains(&format!("\"{name}\"")),
            "there is no metric {word}"
        );
        asked += 1;
    }
    assert!(asked > 30, "{asked}");
}

/// The texts between `before` and the next `after` of each place in these files.
fn between(paths: &[&str], before: &str, after: &str) -> BTreeSet<String> {
    let texts = paths.iter().map(|path| read(path).replace("\\\"", "\""));
    let found = texts.flat_map(|text| {
        let places = text.match_indices(before).map(|(at, _)| at + before.len());
        let ends = places.filter_map(|at| text[at..].split_once(after)).map(|(found, _)| found);
        ends.map(str::to_owned).collect::<Vec<_>>()
    });
    found.collect()
}

#[test]
fn queries_name_outcomes_that_exist() {
    let asking = [
        "docs/guide/incidents.md",
        "docs/runbook.md",
        "docs/reference/errors.md",
        "charts/oncegate/rules/oncegate.yaml",
        "charts/oncegate/dashboards/oncegate.json",
    ];
    let mut named = between(&asking, "outcome=\"", "\"");
    let patterns = between(&asking, "outcome=~\"", "\"");
    named.extend(patterns.iter().flat_map(|pattern| pattern.split('|')).map(str::to_owned));
    let mut labels = Vec::from(Outcome::ALL.map(|outcome| outcome.label().to_owned()));
    labels.extend(error_codes().iter().map(|code| code.replace('-', "_")));
    let is_known = |name: &String| match name.strip_suffix(".*") {
        Some(start) => labels.iter().any(|label| label.starts_with(start)),
        None => labels.contains(name),
    };
    let unknown: Vec<_> = named.iter().filter(|name| !is_known(name)).collect();
    assert!(named.len() > 15 && unknown.is_empty(), "{unknown:?}");
}

#[test]
fn the_runbook_searches_logs_for_messages_that_are_written() {
    fn sources(folder: &Path, all: &mut String) {
        for entry in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
            if entry.is_dir() {
                sources(&entry, all);
            } else if entry.extension().is_some_and(|end| end == "rs") {
                all.push_str(&fs::read_to_string(entry).unwrap());
            }
        }
    }
    let mut all = String::new();
    sources(&root().join("src"), &mut all);
    sources(&root().join("crates"), &mut all);
    let messages = between(&RUNBOOK, ".message == \"", "\"");
    assert!(messages.len() >= 2, "{messages:?}");
    for message in messages {
        assert!(all.contains(&format!("\"{message}\"")), "nothing logs {message}");
    }
}

/// Checks that the tests above find mistakes.
#[test]
fn broken_links_are_found() {
    let readme = root().join("README.md");
    let wrong = |label, target| broken(&readme, label, target);
    assert_eq!(wrong("map", "docs/no-such.md"), Some("there is no such file"));
    assert_eq!(wrong("map", "#no-such-heading"), Some("there is no such heading"));
    assert_eq!(wrong("try", "#try-it"), None);
    assert_eq!(
        wrong("`there_is_no_such_test`", "tests/documents.rs"),
        Some("there is no such test")
    );
    assert_eq!(wrong("`broken_links_are_found`", "tests/documents.rs"), None);
    let found = links("a [b](c.md) and\n```\n[d](e)\n```\n[`f`](g#h)");
    let wanted = [("b", "c.md"), ("`f`", "g#h")];
    assert_eq!(found, wanted.map(|(label, target)| (label.to_owned(), target.to_owned())));
}
