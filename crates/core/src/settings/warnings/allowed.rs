//! The warnings that the file allows with `allow`.

use super::{find, name::Name};
use crate::settings::{
    MAX_DIAGNOSTICS, Warning, meant, quote,
    source::{Source, Span},
    tree::{Kind, Node},
};

/// The names in the file's `allow`, and which of them had an effect.
#[derive(Debug)]
pub(super) struct Allowed<'a>(Vec<Item<'a>>);

#[derive(Debug)]
struct Item<'a> {
    written: &'a str,
    value: &'a str,
    span: Span,
    is_used: bool,
}

// === impl Allowed ===

impl<'a> Allowed<'a> {
    pub(super) fn of(tree: &'a Node) -> Self {
        let Some((Node { kind: Kind::Sequence(items), .. }, _)) = find(tree, &["allow"]) else {
            return Self(Vec::new());
        };
        let items = items.iter().filter_map(|item| match &item.kind {
            Kind::Scalar(it) => {
                let (written, value) = (it.written.as_str(), it.value.as_str());
                Some(Item { written, value, span: item.span, is_used: false })
            }
            Kind::Sequence(_) | Kind::Mapping(_) | Kind::Invalid => None,
        });
        Self(items.collect())
    }

    pub(super) fn has(&self, line: &str) -> bool {
        self.0.iter().any(|item| item.value == line)
    }

    /// Whether the file allows `name`, which it would get now as a warning or an error.
    pub(super) fn takes(&mut self, name: &str) -> bool {
        let found = self.0.iter_mut().find(|item| item.value == name);
        found.map(|item| item.is_used = true).is_some()
    }

    /// Warnings about the names that had no effect. They don't keep a gateway from starting, because
    /// another version can have other warnings.
    pub(super) fn unused(&self, source: &Source) -> Vec<Warning> {
        let known: Vec<&str> = Name::ALL.iter().map(|name| name.as_str()).collect();
        // Only the servers know whether their version needs the name.
        let is_unused =
            |item: &Item<'_>| !item.is_used && item.value != Name::ZooKeeperVersion.as_str();
        let unused = self.0.iter().enumerate().filter(|(_, item)| is_unused(item));
        let warnings = unused.take(MAX_DIAGNOSTICS).map(|(index, item)| {
            let shown = quote(item.written);
            let name = item.value.split_once('/').map_or(item.value, |(name, _subject)| name);
            let is_replaced = |other: &Item<'_>| {
                let rest = other.value.strip_prefix(item.value);
                other.is_used && rest.is_some_and(|rest| rest.starts_with(['/', ':']))
            };
            let text = if self.0.iter().any(is_replaced) {
                format!(
                    "{shown} has no effect beside a line that names its subject; leave it out, \
                     unless an older gateway still needs it"
                )
            } else if known.contains(&name) {
                format!("this file has no warning {shown}; leave it out")
            } else if let Some(meant) = meant(name, &known) {
                format!("{shown} is not the name of a warning; did you mean `{meant}`?")
            } else {
                format!(
                    "{shown} is not the name of a warning; write the one in brackets after its text"
                )
            };
            Warning::new(source, item.span, &format!("allow[{index}]"), &text)
        });
        warnings.collect()
    }
}
