//! Lists the documented limit behind each excuse.

use std::{fs, path::Path};

use super::store::Excuse;

/// An excuse, and where the manual admits it.
pub(crate) struct Limit {
    pub(crate) excuse: Excuse,
    /// A file in `docs`.
    pub(crate) page: &'static str,
    pub(crate) heading: &'static str,
    /// Words that the section under that heading must have.
    pub(crate) quote: &'static str,
}

/// The limits of all protocols.
pub(super) const LIMITS: &[Limit] = &[Limit {
    excuse: "overlap: a frozen gateway can't abort its call",
    page: "reference/limitations.md",
    heading: "Attempts of a frozen gateway",
    quote: "another gateway can then start the next attempt **while the API still works on the first**",
}];

impl Limit {
    pub(super) fn is_in_manual(&self) -> bool {
        let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs");
        let page = fs::read_to_string(docs.join(self.page)).unwrap();
        let mut sections = page.split("\n#").filter_map(|section| section.split_once('\n'));
        sections.any(|(heading, text)| {
            heading.trim_start_matches(['#', ' ']) == self.heading
                && text.split_whitespace().collect::<Vec<_>>().join(" ").contains(self.quote)
        })
    }
}
