//! Refuses settings that can pay twice or leak a response, unless `allow` names them.
//!
//! The name is the user's statement that the setting is safe. What holds for a provider's API need
//! not hold for the user's own, so a name without its upstream covers only one upstream.

use std::collections::{HashMap, HashSet};

use super::{Name, Warnings, find, place_of};
use crate::settings::{
    ConfigError,
    source::Span,
    tree::{Kind, Node},
};

/// A valid setting that keeps a gateway from starting.
#[derive(Clone, Debug)]
pub struct Danger {
    /// What to write into `allow`: `NAME`, or `NAME/UPSTREAM`.
    pub name: String,
    pub kind: Name,
    pub error: ConfigError,
}

/// A dangerous setting that is not yet compared with `allow`, because that depends on all routes.
#[derive(Debug)]
pub(super) struct Suspect<'a> {
    name: Name,
    span: Span,
    field: String,
    text: String,
    /// `None` outside the routes.
    upstream: Option<&'a str>,
    /// Whether its route is in `watch` or `bypass`.
    is_inactive: bool,
}

// === impl Warnings ===

impl<'a> Warnings<'a> {
    /// Like [`Self::warn`], but makes an error unless `allow` names it.
    ///
    /// `text` says what is wrong and then the cure, without a full stop. The name's
    /// [statement](Name::statement) follows it. A route that protects nothing gets only a warning.
    pub fn refuse(&mut self, name: Name, path: &[&str], text: &str) {
        let route = if let ["routes", index, ..] = path { Some(*index) } else { None };
        if route.is_some_and(|index| !self.has(&["routes", index, "idempotency"])) {
            return self.warn(name, path, text);
        }
        let tree = self.tree;
        let mode = route.and_then(|it| text_at(tree, &["routes", it, "idempotency", "mode"]));
        self.suspects.push(Suspect {
            name,
            span: place_of(tree, path),
            field: self.field(path),
            text: text.to_owned(),
            upstream: route.and_then(|index| text_at(tree, &["routes", index, "upstream"])),
            is_inactive: matches!(mode, Some("watch" | "bypass")),
        });
    }

    /// Like [`Self::warn`], for a setting that writes out a risk which other routes can take unawares.
    ///
    /// Recipes allow this warning by its plain name, so that is no statement about those routes.
    pub fn warn_of_written(&mut self, name: Name, path: &[&str], text: &str) {
        self.written.insert(name);
        self.warn(name, path, text);
    }

    /// The suspects that `allow` doesn't cover, in the order of the file. There is no limit, because
    /// the user needs each name. Those of inactive routes become warnings.
    pub(super) fn dangers(&mut self) -> Vec<Danger> {
        let suspects = std::mem::take(&mut self.suspects);
        let now = of_several_upstreams(suspects.iter().filter(|it| !it.is_inactive));
        let after_switch = of_several_upstreams(suspects.iter());
        let mut dangers = Vec::new();
        for suspect in &suspects {
            let several = if suspect.is_inactive { &after_switch } else { &now };
            let Some(name) = self.missing_name(suspect, several) else { continue };
            let Suspect { span, field, text, .. } = suspect;
            let statement = suspect.name.statement().unwrap_or("you accept that");
            let otherwise = format!("If {statement}, write `{name}` into `allow` instead");
            if suspect.is_inactive {
                let text = format!(
                    "{text}. Until then, a switch to `mode: protect` will be refused. {otherwise}"
                );
                self.push(suspect.name, *span, field, &text);
            } else {
                let text = format!("{text}. {otherwise} [{name}]");
                let error = ConfigError::new(self.source, *span, field, &text);
                dangers.push(Danger { name, kind: suspect.name, error });
            }
        }
        dangers.sort_by_key(|danger| danger.error.place());
        dangers
    }

    /// What `allow` lacks for `suspect`. The names in `several` count only with an upstream.
    fn missing_name(&mut self, suspect: &Suspect<'a>, several: &HashSet<Name>) -> Option<String> {
        let plain = suspect.name.as_str();
        let exact = suspect.upstream.map(|upstream| format!("{plain}/{upstream}"));
        if exact.as_ref().is_some_and(|exact| self.allowed.takes(exact)) {
            return None;
        }
        match exact {
            Some(exact)
                if several.contains(&suspect.name) || self.written.contains(&suspect.name) =>
            {
                Some(exact)
            }
            Some(_) | None => (!self.allowed.takes(plain)).then(|| plain.to_owned()),
        }
    }
}

/// The names that the routes of more than one upstream have.
fn of_several_upstreams<'s>(suspects: impl Iterator<Item = &'s Suspect<'s>>) -> HashSet<Name> {
    let mut first = HashMap::new();
    let of_routes = suspects.filter_map(|it| Some((it.name, it.upstream?)));
    let others =
        of_routes.filter(|(name, upstream)| *first.entry(*name).or_insert(*upstream) != *upstream);
    others.map(|(name, _)| name).collect()
}

fn text_at<'a>(tree: &'a Node, path: &[&str]) -> Option<&'a str> {
    match &find(tree, path)?.0.kind {
        Kind::Scalar(scalar) => Some(&scalar.value),
        Kind::Sequence(_) | Kind::Mapping(_) | Kind::Invalid => None,
    }
}
