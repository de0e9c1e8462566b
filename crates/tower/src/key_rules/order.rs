//! The key rules of routes whose keys are orders, and the move of a route away from its header.
//!
//! A move is a switch of one route. Others can share its namespace and keep their header, so the
//! previous ids of the moving route have a name of their own.

use std::time::Duration;

use super::{
    KeyRuleSet, RouteView,
    route::{Keys, RouteRules},
};
use crate::idempotency::Protection;

/// Precedes the stored header with `client_key: ignore`. This is the stored form of that setting.
const IGNORED: &str = "ignored:";

/// Does the same with `forward_key: replace`. A change of that setting is no conflict, because the
/// gateway checks it for each key.
const REPLACED: &str = "replaced:";

/// Joins the names of the ids before and after a move.
pub(super) const MOVES_TO: char = '>';

pub(super) fn stored_header(rules: &Protection) -> String {
    let prefix = if rules.order.ignores_client_key { IGNORED } else { "" };
    format!("{prefix}{}", rules.header)
}

/// The name that the `previous` ids of a route have while they are active.
pub(super) fn before_move(previous: &str) -> &str {
    previous.split_once(MOVES_TO).map_or(previous, |(name, _)| name)
}

/// The parts of a stored `key.from`.
fn parts_of(from: &str) -> Vec<String> {
    serde_json::from_str(from).unwrap_or_else(|_| vec![from.to_owned()])
}

// === impl Keys ===

impl Keys {
    pub(super) fn ignores_client_key(&self) -> bool {
        self.header.starts_with(IGNORED)
    }

    pub(super) fn header_name(&self) -> &str {
        self.header.trim_start_matches(IGNORED)
    }

    /// The same with `client_key: compare`.
    pub(super) fn comparing(&self) -> Self {
        Self { header: self.header_name().to_owned(), ..self.clone() }
    }

    /// The same with `client_key: ignore`.
    pub(super) fn ignoring(&self) -> Self {
        Self { header: format!("{IGNORED}{}", self.header_name()), ..self.clone() }
    }

    /// The stored form, which always has a `key_from`, even an empty one.
    pub(super) fn marked_as_replaced(&self) -> Self {
        Self {
            header: format!("{REPLACED}{}", self.header),
            key_from: Some(self.key_from.clone().unwrap_or_default()),
            replaced: false,
            ..self.clone()
        }
    }

    pub(super) fn unmarked(self) -> Self {
        let Some(header) = self.header.strip_prefix(REPLACED).map(str::to_owned) else {
            return self;
        };
        Self { header, key_from: self.key_from.filter(|it| !it.is_empty()), replaced: true, ..self }
    }

    /// Whether these rules refuse all that the `earlier` ones do, so that those can be forgotten.
    pub(super) fn stand_in_for(&self, earlier: &Self) -> bool {
        self.are_kept_as_long_as(earlier)
            && (self.key_from.is_none() || earlier.key_from.is_some())
            && (self.replaced || !earlier.replaced)
    }

    /// A route with `key.from` can add `ignore`, because it has refused each header that differs.
    pub(super) fn client_key_change(&self, now: &Self) -> Option<String> {
        let change = match (self.ignores_client_key(), now.ignores_client_key()) {
            (true, false) => "no longer has `client_key: ignore`",
            (false, true) if self.key_from.is_none() => {
                "ignores the header of its stored keys (add `previous_key: header`)"
            }
            _ => return None,
        };
        Some(change.to_owned())
    }
}

// === impl RouteRules ===

impl RouteRules {
    /// [`Protection::has_order_keys`] for a stored route.
    pub(super) fn has_orders(&self) -> bool {
        let is_in_path = |from: &str| parts_of(from).iter().any(|it| it.starts_with("path:"));
        self.keys.as_ref().is_some_and(|keys| {
            keys.ignores_client_key()
                || keys.key_from.as_deref().is_some_and(is_in_path) && !keys.is_webhook()
        })
    }

    /// Goes back to the `previous` rules. A moving route keeps a `key.from` that is already stored.
    pub(super) fn revert(&mut self, previous: &Self, stored: &KeyRuleSet) {
        let own = std::mem::replace(self, previous.clone()).keys.and_then(|it| it.key_from);
        if let Some(keys) = self.keys.as_mut().filter(|it| it.key_from != own) {
            let namesake = stored.routes.iter().find(|it| it.name == previous.name);
            if namesake.and_then(|it| it.keys.as_ref()).is_some_and(|it| it.key_from == own) {
                keys.key_from = own;
            }
        }
    }

    /// Says if `successor` has the same `key.from`, but finds it in another part of the path.
    pub(super) fn placeholder_change(&self, successor: &Self) -> Option<String> {
        let from = self.keys.as_ref()?.key_from.as_ref()?;
        successor.keys.as_ref()?.key_from.as_ref().filter(|it| *it == from)?;
        let parts = parts_of(from);
        let mut names =
            parts.iter().filter_map(|it| it.trim_start_matches("optional:").strip_prefix("path:"));
        let name = names.find(|name| {
            self.paths
                .0
                .iter()
                .any(|old| successor.paths.0.iter().any(|new| old.disagrees_on(name, new)))
        })?;
        Some(format!("has `path:{name}` in another part of the path"))
    }
}

// === impl KeyRuleSet ===

impl KeyRuleSet {
    /// Gives each route with `previous_key: header` its rules from before the move.
    pub(super) fn before_moves(mut self, routes: &[RouteView<'_>]) -> Self {
        for (own, route) in self.routes.iter_mut().zip(routes) {
            if route.protection.is_some_and(|it| it.order.leaves_header) {
                own.keys = own.keys.take().map(|it| Keys { key_from: None, ..it.comparing() });
            }
        }
        self
    }

    /// Moves the stored route with the name of `new`. Returns the retention of each route that has given
    /// its requests keys. `None` if another gateway has stored other routes.
    pub(super) fn move_route(&mut self, new: &RouteRules) -> Option<Vec<Option<Duration>>> {
        let route = self.routes.iter_mut().find(|it| it.name == new.name)?;
        let old = std::mem::replace(route, new.clone());
        let mut kept = vec![old.keys.as_ref()?.kept];
        // From now on the switch remembers these requests.
        for former in &mut self.former {
            let Some(keys) = &former.rules.keys else { continue };
            if keys.changes(&old).is_empty() {
                kept.push(keys.kept);
                former.earlier.push(new.clone());
                if former.rules.name == new.name {
                    former.rules.name += " (before previous_key)";
                }
            }
        }
        Some(kept)
    }
}
