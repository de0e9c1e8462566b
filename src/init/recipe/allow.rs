//! Writes the names of `allow`, for a new file and for one that exists.

use oncegate_core::settings::{Danger, Name};

use super::value::quoted;
use crate::{config::Setup, init::consent::is_of_route};

const START: &str = "allow: [";

/// The comment of a list with several names.
pub(super) const ACCEPTS: &str = "the warnings that this file accepts";

/// The `allow` of a file that gets new routes.
pub(super) struct Merged {
    /// Ready to be written.
    pub(super) all: Vec<String>,
    pub(super) added: Vec<String>,
    /// Those of the new routes that no name covers.
    pub(super) dangers: Vec<Danger>,
}

/// Adds the user's `names` to the `text` of a new file, and says in a comment what each one states.
pub(crate) fn with_allowed(text: &str, names: &[Name]) -> String {
    if names.is_empty() {
        return text.to_owned();
    }
    let (title, rest) = text.split_once("\n\n").unwrap_or(("", text));
    let (old, rest) = match rest.strip_prefix(START).and_then(|it| it.split_once("\n\n")) {
        Some((line, rest)) => (line.split(']').next(), rest),
        None => (None, rest),
    };
    let comment = |name: &Name| {
        Some(format!("# With `{}`, you guarantee that {}.\n", name.as_str(), name.statement()?))
    };
    let comments: String = names.iter().filter_map(comment).collect();
    let all: Vec<_> = old.into_iter().chain(names.iter().map(|name| name.as_str())).collect();
    format!("{title}\n\n{comments}{START}{}] # {ACCEPTS}\n\n{rest}", all.join(", "))
}

// === impl Merged ===

impl Merged {
    /// `edited` has the new routes to `upstream`, but still the `old` names, which were enough before.
    ///
    /// A statement about one API must not cover another, so each gets its upstream.
    pub(super) fn of(old: Vec<String>, wanted: &[&str], edited: &Setup, upstream: &str) -> Self {
        // A provider's recipe names its own upstream, which can have another name in the file.
        let wanted: Vec<_> = wanted.iter().filter_map(|it| it.split('/').next()).collect();
        let mut merged = Self { all: old, added: Vec::new(), dangers: Vec::new() };
        for danger in &edited.dangers {
            let plain = danger.kind.as_str();
            if danger.name.split_once('/').is_some_and(|(_, other)| other != upstream) {
                merged.all.retain(|name| name != plain);
                merged.add(&danger.name);
            } else if !wanted.contains(&plain) {
                merged.dangers.push(danger.clone());
            } else if is_of_route(danger) {
                merged.add(&format!("{plain}/{upstream}"));
            } else {
                merged.add(plain);
            }
        }
        for name in wanted {
            let is_danger = edited.dangers.iter().any(|it| it.kind.as_str() == name);
            if !is_danger && edited.warnings.iter().any(|it| it.name() == Some(name)) {
                merged.add(name);
            }
        }
        merged
    }

    fn add(&mut self, name: &str) {
        let name = quoted(name);
        if !self.all.contains(&name) {
            self.all.push(name.clone());
            self.added.push(name);
        }
    }
}
