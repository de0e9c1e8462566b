//! The key rule of `keyless`.
//!
//! Its stored form is a part of `key_from`. Ledgers have that text, so it must not change.

use std::time::Duration;

use oncegate_core::domain::Recipe;
use oncegate_ledger::codec::StoredRecipe;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{
    KeyRuleSet,
    index::MatchIndex,
    index_of,
    route::{Keys, RouteRules},
    short_digest, successors_of,
};
use crate::idempotency::Protection;

/// No source of a key begins like this.
const PREFIX: &str = "keyless:";

/// Names the recipe of the fingerprint, on which these keys depend.
pub(super) fn rule(rules: &Protection) -> Option<String> {
    Some(digest(&rules.keyless.as_ref()?.recipe))
}

fn digest(recipe: &Recipe) -> String {
    let json = serde_json::to_vec(&StoredRecipe::of(recipe));
    short_digest(&json.expect("a recipe has only texts and numbers"))
}

/// How long requests with or without a key are stored at most.
pub(super) fn kept(rules: &Protection) -> Option<Duration> {
    let keyless = rules.keyless.as_ref().and_then(|it| it.policy.retention.longest());
    Some(rules.policy.retention.longest()?.max(keyless.unwrap_or_default()))
}

// === impl KeyRuleSet ===

impl KeyRuleSet {
    /// Drops this rule from each route whose requests all get `keyless: none` in `new`. Otherwise a former
    /// route would keep it for the retention of requests with a key.
    pub(super) fn forget_keyless(&mut self, new: &Self) {
        let ends = |at: usize| new.routes[at].keys.as_ref().is_some_and(|it| it.ends_keyless);
        if !(0..new.routes.len()).any(ends) {
            return;
        }
        let (own_index, new_index) = (index_of(&self.routes), index_of(&new.routes));
        let forget = |route: &mut RouteRules, old: &MatchIndex, count: usize| {
            let Some(keys) = &route.keys else { return };
            let successors = successors_of(&route.keyed(keys), old, count, &new_index);
            if !successors.is_empty() && successors.into_iter().all(ends) {
                route.keys = Some(Keys { keyless: None, ..keys.clone() });
            }
        };
        for (at, route) in self.routes.iter_mut().enumerate() {
            forget(route, &own_index, at);
        }
        for former in &mut self.former {
            forget(&mut former.rules, &index_of(&former.earlier), former.earlier.len());
        }
    }
}

// === impl Keys ===

impl Keys {
    /// A route can add `keyless`, because these requests had no keys before.
    pub(super) fn keyless_change(&self, now: &Self) -> Option<String> {
        let change = match (self.keyless.as_ref()?, &now.keyless) {
            (_, None) if now.ends_keyless => return None,
            (_, None) => "no longer has `keyless` (first give all gateways `keyless: none`)",
            (old, Some(new)) if old != new => {
                "has another `fingerprint`, `match.host` or `keyless.other_headers`, from which `keyless` makes its keys (first give all gateways `keyless: none` and `required: false`, and then this file; see docs/use-cases/requests-without-a-key.md#change-what-it-compares)"
            }
            _ if self.key_from.is_none() && now.key_from.is_some() => {
                "gives the requests of `keyless` other keys by `key.from` (add `client_key: ignore` and `previous_key: header`)"
            }
            _ => return None,
        };
        Some(change.to_owned())
    }
}

impl Serialize for Keys {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if self.replaced {
            return Serialize::serialize(&self.marked_as_replaced(), serializer);
        }
        let Some(rule) = &self.keyless else { return Self::serialize(self, serializer) };
        let key_from =
            Some(format!("{PREFIX}{rule} {}", self.key_from.as_deref().unwrap_or_default()));
        Self::serialize(&Self { key_from, ..self.clone() }, serializer)
    }
}

impl<'de> Deserialize<'de> for Keys {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let keys = Self::deserialize(deserializer)?.unmarked();
        let parts = keys.key_from.as_ref().and_then(|it| it.strip_prefix(PREFIX)?.split_once(' '));
        let Some((rule, from)) = parts else { return Ok(keys) };
        let (keyless, key_from) =
            (Some(rule.to_owned()), (!from.is_empty()).then(|| from.to_owned()));
        Ok(Self { key_from, keyless, ..keys })
    }
}

#[cfg(test)]
mod tests {
    use oncegate_core::domain::BodyMode;

    use super::*;

    /// Release 0.11.0 has written these digests into a ledger.
    #[test]
    fn the_rule_of_a_recipe_never_changes() {
        let recipe = |mode, ignored: &[&str]| {
            let ignored = ignored.iter().map(|&part| part.to_owned()).collect();
            Recipe::new(mode, Vec::new(), true).ignoring(ignored)
        };
        let form = recipe(BodyMode::Form, &["form:b", "query:t", "form:a"]);
        for (recipe, pinned) in [
            (recipe(BodyMode::Raw, &[]), "6dd3d03ad0f23ef7"),
            (recipe(BodyMode::Json, &["/a"]), "3f5085d25d148f56"),
            (Recipe::new(BodyMode::Form, vec!["x-a".parse().unwrap()], false), "8475907a0fbfcd88"),
            (recipe(BodyMode::Raw, &["query:t"]), "9568a850a564f35e"),
            (recipe(BodyMode::Json, &["/a", "query:t"]), "159761d33f1c70a6"),
            (form.with_other_headers(), "444e64d6f51b7aa5"),
            (recipe(BodyMode::Multipart, &[]).with_other_headers(), "e95958f96da9da2f"),
        ] {
            assert_eq!(digest(&recipe), pinned, "{recipe:?}");
        }
    }
}
