//! Collects warnings about valid settings that are usually an error.

mod allowed;
mod dangers;
mod invisible;
mod name;
mod references;
mod statement;
mod subject;

use std::collections::HashSet;

use self::{allowed::Allowed, dangers::Suspect};
pub use self::{
    dangers::{Danger, Fact, Stated, Statement},
    name::Name,
    subject::Subject,
};
use super::{
    diagnostic::{MAX_DIAGNOSTICS, WHOLE_FILE, Warning},
    source::{Source, Span},
    tree::{Kind, Node},
};
use crate::{
    domain::{Clock, Secret},
    tls::{EXPIRES_SOON, Files, ignored_revocations},
};

/// A shorter secret can be guessed from a digest that was made with it.
const MIN_SECRET_LENGTH: usize = 16;

/// Collects warnings and finds the places of their fields.
#[derive(Debug)]
pub struct Warnings<'a> {
    tree: &'a Node,
    source: &'a Source,
    found: Vec<Warning>,
    suspects: Vec<Suspect>,
    /// The names of the risks that the file writes out.
    written: HashSet<Name>,
    allowed: Allowed<'a>,
}

/// What a valid file gets, each in the order of the file.
#[derive(Debug)]
pub struct Findings {
    /// Also those about lines of `allow` that had no effect.
    pub warnings: Vec<Warning>,
    pub dangers: Vec<Danger>,
    /// One for each subject that `allow` covers.
    pub stated: Vec<Stated>,
}

// === impl Warnings ===

impl<'a> Warnings<'a> {
    pub fn new(tree: &'a Node, source: &'a Source) -> Self {
        Self {
            tree,
            source,
            found: Vec::new(),
            suspects: Vec::new(),
            written: HashSet::new(),
            allowed: Allowed::of(tree),
        }
    }

    pub fn finish(mut self) -> Findings {
        let (dangers, stated) = self.dangers();
        self.found.extend(self.allowed.unused(self.source));
        self.found.sort_by_key(Warning::place);
        Findings { warnings: self.found, dangers, stated }
    }

    /// Warns about the field at `path`, which has a step for each key and each index of a list.
    pub fn warn(&mut self, name: Name, path: &[&str], text: &str) {
        self.add(name, place_of(self.tree, path), &self.field(path), text);
    }

    /// The name of the field at `path`, like `routes[0].match`.
    fn field(&self, path: &[&str]) -> String {
        let mut field = String::new();
        for (at, step) in path.iter().enumerate() {
            let parts = match find(self.tree, &path[..at]) {
                Some((Node { kind: Kind::Sequence(_), .. }, _)) => ["[", step, "]"],
                Some(_) | None => [if at == 0 { "" } else { "." }, step, ""],
            };
            field.extend(parts);
        }
        field
    }

    /// Whether the file has the field at `path`, or a default for it.
    pub fn has(&self, path: &[&str]) -> bool {
        find(self.tree, path).is_some()
    }

    /// Whether the value at `path` is a default, and not one that the file or a program has set.
    pub fn is_default(&self, path: &[&str]) -> bool {
        let Some((key, section)) = path.split_last() else { return false };
        let Some((Node { kind: Kind::Mapping(entries), .. }, _)) = find(self.tree, section) else {
            return true;
        };
        // A default has no place of its own. Nor has a program's text, but that is never plain.
        entries.iter().find(|entry| entry.key == *key).is_none_or(|entry| {
            entry.key_span == entry.value.span
                && matches!(&entry.value.kind, Kind::Scalar(scalar) if scalar.is_plain)
        })
    }

    /// Adds a warning, unless the file allows it.
    fn add(&mut self, name: Name, span: Span, field: &str, text: &str) {
        if !self.allowed.takes(name.as_str()) {
            self.push(name, span, field, text);
        }
    }

    fn push(&mut self, name: Name, span: Span, field: &str, text: &str) {
        if self.found.len() >= MAX_DIAGNOSTICS {
            return self.skip();
        }
        self.found.push(Warning::new(self.source, span, field, text).named(name.as_str()));
    }

    /// Adds one last warning when the limit is reached.
    fn skip(&mut self) {
        if self.found.len() == MAX_DIAGNOSTICS {
            let text = format!(
                "there are more than {MAX_DIAGNOSTICS} warnings; these are the first found"
            );
            self.found.push(Warning::new(self.source, self.tree.span, WHOLE_FILE, &text));
        }
    }

    pub fn secret(&mut self, path: &[&str], secret: Option<&Secret>) {
        if secret.is_some_and(|secret| secret.expose().len() < MIN_SECRET_LENGTH) {
            self.warn(
                Name::SecretShort,
                path,
                "a secret of less than 16 characters can be guessed; write a longer one",
            );
        }
    }

    /// Warns about certificates that expire soon, and about revocation lists that can't be used.
    pub fn certificates(&mut self, files: &Files) {
        let now = Clock::system().wall();
        let soon = now.after(EXPIRES_SOON);
        // The reader has reported mistakes in the files.
        let Ok(contents) = files.load() else { return };
        if let Some(mistake) = ignored_revocations(&contents) {
            let path: Vec<_> = files.section.split('.').chain([mistake.field]).collect();
            let text = format!("this file {}; {}", mistake.wrong, mistake.right);
            self.warn(Name::CertificateCrl, &path, &text);
        }
        for (field, expiry) in contents.expiries() {
            if let Some(expiry) = expiry.filter(|expiry| *expiry < soon) {
                let time = expiry.to_rfc3339();
                let text = if expiry < now {
                    format!("a certificate in this file expired at {time}; replace it")
                } else {
                    format!("a certificate in this file expires at {time}; replace it before that")
                };
                self.warn(Name::CertificateExpires, &field.split('.').collect::<Vec<_>>(), &text);
            }
        }
    }
}

/// The node at `path`, and the place to point at.
fn find<'a>(tree: &'a Node, path: &[&str]) -> Option<(&'a Node, Span)> {
    path.iter().try_fold((tree, tree.span), |(node, _), step| match &node.kind {
        Kind::Mapping(entries) => {
            let entry = entries.iter().find(|entry| entry.key == *step)?;
            Some((&entry.value, entry.span()))
        }
        Kind::Sequence(items) => {
            let item = items.get(step.parse::<usize>().ok()?)?;
            Some((item, item.span))
        }
        Kind::Scalar(_) | Kind::Invalid => None,
    })
}

/// The place of the field at `path`, or of the innermost section around it that the file has.
fn place_of(tree: &Node, path: &[&str]) -> Span {
    let parts = (0..=path.len()).rev();
    let found = parts.into_iter().find_map(|length| find(tree, &path[..length]));
    found.map_or(tree.span, |(_, span)| span)
}

/// Whether `host`, without a port, is this machine.
pub fn is_local(host: &str) -> bool {
    let address = host.trim_start_matches('[').trim_end_matches(']').parse::<std::net::IpAddr>();
    host == "localhost" || address.is_ok_and(|address| address.is_loopback())
}
