//! Collects what a search could not see, and describes it in sentences.

use std::{collections::BTreeMap, sync::Arc};

use super::criteria::Verdict;
use crate::admin::Directory;

#[derive(Debug, Default)]
pub(super) struct Unseen {
    /// How many keys each route has that can't be compared.
    hidden: BTreeMap<(Verdict, Arc<str>), u64>,
    unreadable: u64,
}

/// The routes that one sentence names.
const MAX_ROUTES: usize = 10;

// === impl Unseen ===

impl Unseen {
    pub(super) fn count(&mut self, verdict: Verdict, route: Arc<str>) {
        *self.hidden.entry((verdict, route)).or_default() += 1;
    }

    pub(super) fn is_empty(&self) -> bool {
        self.hidden.is_empty() && self.unreadable == 0
    }

    pub(super) fn count_unreadable(&mut self, keys: usize) {
        self.unreadable += keys as u64;
    }

    pub(super) fn sentences(&self, directory: &dyn Directory) -> Vec<String> {
        let mut settings = BTreeMap::<_, Vec<_>>::new();
        for (route, reason) in directory.unsearchable_routes() {
            settings.entry(reason).or_default().push(route);
        }
        let mut sentences: Vec<_> = settings
            .iter()
            .map(|(reason, routes)| format!("{reason}: {}.", list(routes)))
            .collect();
        for (verdict, what) in [
            (
                Verdict::Nameless,
                "Some keys have no name, because they were erased, stored in shadow mode, or stored without `store_key: always`",
            ),
            (Verdict::Encrypted, "Some keys are encrypted with a secret that this gateway lacks"),
            (
                Verdict::Orderless,
                "Some keys were stored without a reference for their order, so check the route's `references`",
            ),
        ] {
            let routes = self.hidden.iter().filter(|((own, _), _)| *own == verdict);
            let routes: Vec<_> =
                routes.map(|((_, route), keys)| format!("{keys} on {route}")).collect();
            if !routes.is_empty() {
                sentences.push(format!("{what}: {}.", list(&routes)));
            }
        }
        if self.unreadable > 0 {
            sentences.push(format!("Some keys are unreadable: {} in all.", self.unreadable));
        }
        sentences
    }
}

fn list(routes: &[String]) -> String {
    match routes.split_at_checked(MAX_ROUTES) {
        Some((named, more @ [_, ..])) => format!("{} and {} more", named.join(", "), more.len()),
        Some(_) | None => routes.join(", "),
    }
}
