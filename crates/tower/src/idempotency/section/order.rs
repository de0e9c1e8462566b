//! Reads the settings that make an order the key.

use std::sync::Arc;

use oncegate_core::{
    domain::{KeyPart, KeySource},
    settings::Value,
};

use super::conflicts::{Facts, table};
use crate::idempotency::OrderRules;

pub(super) fn read(facts: &Facts<'_>) -> OrderRules {
    facts.check(table::ORDER);
    let word = |path| facts.get(path).and_then(|field| field.text());
    let references = facts.get("references").map_or_default(|section| section.entries());
    let references = references.into_iter().map(|(_, source)| source);
    let sources = facts.items("key.from").into_iter().chain(references);
    let names: Vec<_> = sources.filter_map(|source| read_placeholder(&source, facts)).collect();
    let matching = facts.matching.filter(|_| !names.is_empty());
    OrderRules {
        ignores_client_key: word("key.client_key") == Some("ignore"),
        replaces_key: word("forward_key") == Some("replace"),
        leaves_header: facts.get("previous_key").is_some(),
        paths: matching.map_or_default(|matching| matching.paths.to_vec()),
        names,
    }
}

fn read_placeholder(source: &Value<'_>, facts: &Facts<'_>) -> Option<Arc<str>> {
    let KeySource::Path(name) = KeyPart::parse(source.text()?)?.source else { return None };
    facts.about(source).check(table::PLACEHOLDER)?;
    Some(name.into())
}
