//! Sums up what many operations have in common, so that it doesn't get lost among their lines.

use std::collections::BTreeMap;

use oncegate_core::domain::Role;
use oncegate_core::settings::cite;
use oncegate_tower::idempotency::Protection;

use super::{key::Key, operation::Operation};

/// How many operations a line names.
const MAX_NAMED: usize = 3;

/// How many it names if the user must look at each.
const MAX_LISTED: usize = 50;

/// Like `POST /a, POST /b, POST /c and 4 more`.
pub(super) fn first_few(operations: &[&Operation]) -> String {
    first(MAX_NAMED, operations)
}

/// For operations that the user must look at one by one.
pub(super) fn listed(operations: &[&Operation]) -> String {
    first(MAX_LISTED, operations)
}

fn first(count: usize, operations: &[&Operation]) -> String {
    let named: Vec<_> = operations.iter().take(count).map(ToString::to_string).collect();
    match operations.len() - named.len() {
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}

/// Names the operations that refuse each other, if they are steps of one payment.
pub(super) fn shared_keys(protected: &[(&Operation, &Protection)]) -> Vec<String> {
    let mut sharing = BTreeMap::<_, Vec<_>>::new();
    for (operation, rules) in protected {
        let is_whole = rules.key_from.as_ref().is_some_and(|from| !from.is_joined());
        if is_whole && operation.declared.key.as_ref().is_some_and(Key::is_of_business) {
            sharing.entry(&*rules.namespace).or_default().push(*operation);
        }
    }
    let note = |(namespace, operations): (&str, Vec<_>)| {
        format!(
            "note: {}: these share the keys of the namespace {}, so a later step of a payment gets \
             422 if it repeats the key of the first; give such a step a route with a `namespace` of \
             its own, or leave it unprotected if it can be tried again, like a PIN",
            first(MAX_LISTED, &operations),
            cite(namespace)
        )
    };
    sharing.into_iter().filter(|(_, operations)| operations.len() > 1).map(note).collect()
}

/// Names each header that can change what a request does, and that its route doesn't look at.
pub(super) fn ignored_headers(protected: &[(&Operation, &Protection)]) -> Vec<String> {
    let mut ignored = BTreeMap::<_, Vec<_>>::new();
    for (operation, rules) in protected {
        let token = rules.verifier.iter().filter_map(|verifier| verifier.token_header());
        let read: Vec<_> =
            rules.scope.headers().chain(&rules.recipe.headers).chain(token).collect();
        for (name, required) in &operation.declared.headers {
            let is_read = rules.header == **name || read.iter().any(|it| **it == **name);
            if !is_read && (*required || Role::chooses_account(name)) {
                ignored.entry(name).or_default().push(*operation);
            }
        }
    }
    let note = |(name, operations): (&String, Vec<_>)| {
        let advice = if Role::chooses_account(name) {
            "so one account can get another's response, and lose its payment; add it to `scope` \
             (`--caller`)"
        } else {
            "so a request that differs only there gets the stored response; add it to \
             `fingerprint.headers`, unless it changes with each retry"
        };
        format!(
            "note: {}: the header {} is in neither the scope nor the fingerprint, {advice}",
            first_few(&operations),
            cite(name)
        )
    };
    ignored.into_iter().map(note).collect()
}

/// Counts the `protected` operations whose route forwards a request without a key.
pub(super) fn optional_keys(
    protected: &[(&Operation, &Protection)],
    is_shadow: bool,
) -> Option<String> {
    let optional: Vec<_> = protected.iter().filter(|it| !it.1.needs_key()).map(|it| it.0).collect();
    let when = if is_shadow { "after the switch, " } else { "" };
    (!optional.is_empty()).then(|| {
        format!(
            "note: {when}a request without a key passes, and runs on each retry, in {} of the {} \
             protected operations: {}",
            optional.len(),
            protected.len(),
            first_few(&optional)
        )
    })
}

/// The line about each POST and PATCH that declares no key, and runs on each retry.
pub(super) fn forwarded(writes: &[&Operation]) -> Option<String> {
    (!writes.is_empty()).then(|| {
        format!(
            "note: {}: no key is declared, so each retry runs; if clients can send one, write \
             --all-writes=optional",
            first_few(writes)
        )
    })
}
