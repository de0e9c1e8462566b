//! Collects what a search could not see, and describes it in sentences.

use std::{collections::BTreeMap, sync::Arc};

use oncegate_core::{
    settings::is_invisible,
    telemetry::{logged_method, logged_path},
};
use oncegate_ledger::Entry;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use super::criteria::Verdict;
use crate::admin::Directory;

#[derive(Debug, Default)]
pub(super) struct Unseen {
    /// How many keys each route has that can't be compared.
    hidden: BTreeMap<(Verdict, Arc<str>), u64>,
    unreadable: u64,
    /// Names the first key without an order that has its method and path.
    orderless_example: Option<String>,
}

/// The routes that one sentence names.
const MAX_ROUTES: usize = 10;

const SHARED_ROUTE: &str = "If the references are right, a request without an order, such as a \
    capture, may share the route. Then give its path a copy of the route, with the same `namespace` \
    and its own `references`. Searches stay incomplete until these keys expire.";

/// A completed key keeps only this much of its path, without a sign that it was cut.
const MAX_STORED_PATH_BYTES: usize = 1024;

// === impl Unseen ===

impl Unseen {
    pub(super) fn count(&mut self, verdict: Verdict, entry: &Entry) {
        *self.hidden.entry((verdict, Arc::clone(&entry.origin.route))).or_default() += 1;
        if verdict == Verdict::Orderless && self.orderless_example.is_none() {
            self.orderless_example = example(entry);
        }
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
            if routes.is_empty() {
                continue;
            }
            let mut parts = vec![format!("{what}: {}.", list(&routes))];
            if verdict == Verdict::Orderless {
                parts.extend(self.orderless_example.clone());
                parts.push(SHARED_ROUTE.to_owned());
            }
            sentences.push(parts.join(" "));
        }
        if self.unreadable > 0 {
            sentences.push(format!("Some keys are unreadable: {} in all.", self.unreadable));
        }
        sentences
    }
}

/// `None` if the ledger lacks the method and the path of the key.
fn example(entry: &Entry) -> Option<String> {
    let (method, path) = entry.target()?;
    let path = if path.len() < MAX_STORED_PATH_BYTES { path.into() } else { format!("{path}…") };
    let (method, path) = (escaped(&logged_method(method)), escaped(&logged_path(&path)));
    Some(format!("For example, `{method} {path}` on {} has none.", entry.origin.route))
}

/// Percent-encodes the characters by which a client's text could hide, or pass for a part of the sentence.
fn escaped(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        if matches!(character, '`' | ' ') || is_invisible(character) {
            let mut bytes = [0; 4];
            escaped
                .extend(utf8_percent_encode(character.encode_utf8(&mut bytes), NON_ALPHANUMERIC));
        } else {
            escaped.push(character);
        }
    }
    escaped
}

fn list(routes: &[String]) -> String {
    match routes.split_at_checked(MAX_ROUTES) {
        Some((named, more @ [_, ..])) => format!("{} and {} more", named.join(", "), more.len()),
        Some(_) | None => routes.join(", "),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_cannot_end_its_quotation_or_its_line() {
        let path = "/a` b\r\n\u{1b}[2J\u{202e}\u{2028}/\"é%41…";
        assert_eq!(escaped(path), "/a%60%20b%0D%0A%1B[2J%E2%80%AE%E2%80%A8/\"é%41…");
    }
}
