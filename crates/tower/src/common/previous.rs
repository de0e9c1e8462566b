//! Reads the scopes and the `key_secret` that a file replaces.

use std::{collections::HashMap, sync::Arc};

use oncegate_core::{domain::Secret, settings::Value};

use crate::idempotency::{
    PreviousRules, Protection,
    section::{protection::facts, scope},
};

/// Gives each route whose ids change the rules of its previous ids. Each comes with its section
/// `idempotency`, and with whether it protects requests or only watches them.
pub fn read_previous<'a>(
    file: &Value<'_>,
    key_secret: Option<&Secret>,
    routes: impl IntoIterator<Item = (&'a mut Protection, Value<'a>, bool)>,
) {
    let secret = match file.secret("previous_key_secret") {
        Some(secret) => Some(secret).filter(|secret| secret.expose() != b"none"),
        None => key_secret.cloned(),
    };
    let keeps_secret = secret.as_ref() == key_secret;
    if let Some(field) = file.get("previous_key_secret").filter(|_| keeps_secret) {
        field.error("is the same as `key_secret`", "write the old secret here, or leave it out");
    }
    let secret = secret.map(Arc::new);
    let mut protected = Vec::new();
    for (rules, field, is_protected) in routes {
        let scope = scope::read_previous(&facts(rules, &field));
        if scope.is_some() || !keeps_secret || rules.order.leaves_header {
            let scope = scope.unwrap_or_else(|| rules.scope.clone());
            rules.previous = Some(PreviousRules { scope, secret: secret.clone() });
        }
        if is_protected {
            protected.push((&*rules, field));
        }
    }
    change_together(&protected);
}

/// Refuses routes that share keys, unless they have the same two scopes.
fn change_together(routes: &[(&Protection, Value<'_>)]) {
    let scopes = |rules: &Protection| {
        let previous = rules.previous.as_ref().map_or(&rules.scope, |it| &it.scope);
        [rules.scope.names(), previous.names()]
    };
    let mut first = HashMap::new();
    for (rules, field) in routes {
        let sharing =
            scopes(rules).map(|it| *first.entry((&rules.namespace, it)).or_insert(*rules));
        if let Some(other) = sharing.into_iter().find(|other| scopes(other) != scopes(rules)) {
            field.error(
                &format!(
                    "shares keys with route `{}`, whose scope changes differently",
                    other.route
                ),
                "give both routes the same `scope` and `previous_scope`",
            );
        }
    }
}
