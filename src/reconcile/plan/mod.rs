//! What `reconcile.yaml` says: how to read the exports of each route, and what to answer.

mod answer;
mod blank;
mod fields;
mod read;

pub(super) use self::answer::Answer;
pub(crate) use self::blank::Blank;
use super::periods::Millis;

#[derive(Debug)]
pub(crate) struct Plan {
    pub(super) routes: Vec<Route>,
}

#[derive(Debug)]
pub(super) struct Route {
    pub(super) name: String,
    /// The reference of its keys that the exports have, too.
    pub(super) reference: String,
    pub(super) request_timeout: Option<Millis>,
    exports_cover_everything: bool,
    pub(super) answer: Answer,
    /// That of the shop comes first.
    pub(super) exports: Vec<Layout>,
}

/// The columns of an export, and the meaning of its statuses.
#[derive(Debug)]
pub(super) struct Layout {
    /// As in `--export`.
    pub(super) name: String,
    pub(super) reference: String,
    pub(super) pattern: Option<Pattern>,
    pub(super) id: String,
    pub(super) time: Vec<String>,
    pub(super) status: String,
    /// These and `failed` are folded.
    pub(super) paid: Vec<String>,
    pub(super) failed: Vec<String>,
    /// Whether its route makes refunds, so that a refund is no sign of trouble.
    pub(super) is_of_refunds: bool,
    /// The columns in the route's answer. Only the shop's export has any.
    pub(super) answer: Vec<String>,
}

/// The text before and after the reference in its cell.
#[derive(Debug)]
pub(super) struct Pattern {
    before: String,
    after: String,
}

// === impl Plan ===

impl Plan {
    /// Whether a run can do without a gateway, if it has the keys.
    pub(crate) fn has_all_timeouts(&self) -> bool {
        self.routes.iter().all(|route| route.request_timeout.is_some())
    }

    /// The name of each export, once.
    pub(super) fn export_names(&self) -> Vec<&str> {
        let mut names = Vec::new();
        for layout in self.routes.iter().flat_map(|route| &route.exports) {
            if !names.contains(&&*layout.name) {
                names.push(&layout.name);
            }
        }
        names
    }

    /// The routes whose payments count as paid in this export, too. That includes its own route.
    pub(super) fn routes_like(&self, layout: &Layout) -> impl Iterator<Item = &str> {
        let is_alike = |other: &Layout| {
            other.name == layout.name && other.paid.iter().all(|it| layout.paid.contains(it))
        };
        let routes = self.routes.iter().filter(move |route| route.exports.iter().any(is_alike));
        routes.map(|route| &*route.name)
    }
}

// === impl Route ===

impl Route {
    pub(super) fn has_export(&self, name: &str) -> bool {
        self.exports.iter().any(|layout| layout.name == name)
    }

    /// Why the file allows no release on this route, however complete its exports are.
    pub(super) fn why_no_releases(&self) -> Option<&'static str> {
        if !self.exports_cover_everything {
            return Some("`exports_cover_everything` is not true");
        }
        let mut paid = self.exports.iter().flat_map(|layout| &layout.paid);
        // That row can be older than the export.
        paid.any(|status| status.contains("refund"))
            .then_some("a status like `refunded` can stand in the row of a charge")
    }
}

// === impl Pattern ===

impl Pattern {
    /// A longer cell is a note, and has no reference.
    const MAX_CELL_BYTES: usize = 4096;

    /// A reference has at most this many groups of letters and digits.
    const MAX_WORDS: usize = 8;

    /// Empty if the cell has no reference, or different ones.
    pub(super) fn find<'a>(&self, cell: &'a str) -> &'a str {
        let mut references = self.starts(cell).filter_map(|rest| {
            if self.after.is_empty() {
                rest.split_whitespace().next()
            } else {
                Some(rest.split_once(&self.after)?.0.trim())
            }
        });
        let first = references.next().unwrap_or_default();
        if references.all(|other| other == first) { first } else { "" }
    }

    /// Each text that could be the reference, wherever that ends. `Order 17-2 B` has `17`, `17-2` and `17-2 B`.
    pub(super) fn readings<'a>(&self, cell: &'a str) -> impl Iterator<Item = &'a str> {
        self.starts(cell).take(Self::MAX_WORDS).flat_map(|rest| {
            let words = rest.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty());
            let ends = words.filter_map(|word| Some(rest.substr_range(word)?.end));
            ends.take(Self::MAX_WORDS).map(|end| &rest[..end])
        })
    }

    /// The rest of the cell, from each place at which a reference begins.
    fn starts<'a>(&self, cell: &'a str) -> impl Iterator<Item = &'a str> {
        let most = match (cell.len() > Self::MAX_CELL_BYTES, self.before.is_empty()) {
            (true, _) => 0,
            (false, true) => 1,
            (false, false) => usize::MAX,
        };
        cell.match_indices(&self.before).take(most).map(|(at, found)| &cell[at + found.len()..])
    }
}
