//! Reads the commands of the guide's page about production.

use oncegate_testing::page::blocks;

pub(crate) const PAGE: &str = include_str!("../../../docs/guide/production-checklist.md");

/// The steps end here, and the rest of the page is for look-up.
const END: &str = "\n## Run it as a service\n";

const CURES: &str = "Cure the requests that would be refused\n";

/// What a reader must open besides the page.
const OTHER_PAGES: [&str; 4] = [
    include_str!("../../../docs/guide/install.md"),
    include_str!("../../../docs/guide/set-up-zookeeper.md"),
    include_str!("../../../docs/guide/lost-responses.md"),
    include_str!("../../../config/nginx.conf"),
];

/// The blocks of commands that a reader runs, in the order of the page.
pub(super) fn steps() -> Vec<&'static str> {
    blocks(PAGE.split_once(END).unwrap().0, "console")
}

/// A loop over the gateways counts once.
fn number_of_commands(block: &str) -> usize {
    block.lines().filter(|line| !line.starts_with(' ') && *line != "done").count()
}

#[test]
fn the_way_takes_at_most_twelve_commands_besides_the_cures() {
    let sections = PAGE.split_once(END).unwrap().0.split("\n## ");
    let steps = sections.filter(|it| !it.starts_with(CURES)).flat_map(|it| blocks(it, "console"));
    let commands: usize = steps.map(number_of_commands).sum();
    assert!((1..=12).contains(&commands), "the page has {commands} commands");
    assert!(!PAGE.contains("jq "));
}

#[test]
fn the_way_takes_at_most_eight_thousand_words() {
    let words = OTHER_PAGES.into_iter().chain([PAGE]).flat_map(str::split_whitespace).count();
    assert!(words <= 8000, "the pages have {words} words");
}
