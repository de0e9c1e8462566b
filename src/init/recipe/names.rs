//! Finds names that a file doesn't use yet.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    namespaces::{payment_rules, shared_namespace},
    text::RouteRecipe,
    value::literal,
};
use crate::{config::Setup, gateway::NamedVerifier};

/// The names of the parts of a file that take the place of a recipe's.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reused<'a> {
    pub(crate) upstream: Option<&'a str>,
    pub(crate) verifier: Option<&'a str>,
}

/// Gives the parts of the `recipe`, which says `new`, names that the `file` doesn't have. Only the
/// `reused` ones and the namespace of the same payments are shared.
pub(super) fn rename(recipe: &mut RouteRecipe, new: &Setup, file: &Setup, reused: Reused<'_>) {
    let Reused { upstream, verifier } = reused;
    let shared = new.routes.iter().filter_map(|route| {
        Some((&*payment_rules(route)?.namespace, shared_namespace(file, route, upstream)?))
    });
    let shared: BTreeMap<&str, &str> = shared.collect();
    let mut changes = Vec::new();
    for ((setting, old), (_, new)) in names(file).iter().zip(&names(new)) {
        for name in new {
            let is_taken = |it: &str| old.contains(it) || (it != *name && new.contains(it));
            let reused = match *setting {
                "upstream" => upstream,
                "verifier" => verifier,
                "namespace" => shared.get(name).copied(),
                _ => None,
            };
            changes.push((
                *setting,
                *name,
                reused.map_or_else(|| free(name, '-', is_taken), literal),
            ));
        }
    }
    // A reused name can be one that another part gives up, so no setting of a line changes twice.
    let renamed = |line: &str| {
        let fits = |(setting, name, _): &&(&str, &str, String)| {
            [' ', ',', '\n'].iter().any(|end| line.contains(&format!(" {setting}: {name}{end}")))
        };
        changes.iter().filter(fits).fold(line.to_owned(), |line, (setting, name, free)| {
            line.replacen(&format!(" {setting}: {name}"), &format!(" {setting}: {free}"), 1)
        })
    };
    recipe.text = recipe.text.split_inclusive('\n').map(renamed).collect();
    for (setting, name, free) in &changes {
        let section = format!("\n{setting}s:\n  ");
        recipe.replace_any(&format!("{section}{name}:"), &format!("{section}{free}:"));
    }
}

/// Each setting that has a name, with the names in use.
fn names(setup: &Setup) -> [(&'static str, BTreeSet<&str>); 4] {
    let rules =
        setup.routes.iter().filter_map(|it| it.idempotency.as_ref().or(it.watched.as_ref()));
    [
        ("name", setup.routes.iter().map(|it| &*it.name).collect()),
        ("namespace", rules.map(|it| &*it.namespace).collect()),
        ("upstream", setup.upstreams.iter().map(|it| &*it.name).collect()),
        ("verifier", setup.verifiers.iter().map(NamedVerifier::name).collect()),
    ]
}

/// The `name`, with a number if it is taken.
pub(super) fn free(name: &str, separator: char, is_taken: impl Fn(&str) -> bool) -> String {
    let (mut free, mut number) = (name.to_owned(), 1);
    while is_taken(&free) {
        number += 1;
        free = format!("{name}{separator}{number}");
    }
    free
}
