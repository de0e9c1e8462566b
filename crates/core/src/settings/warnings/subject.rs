//! Spells the lines of `allow` that name a subject: `NAME/UPSTREAM:SUBJECT`, `NAME/UPSTREAM` and `NAME`.

use std::collections::{HashMap, HashSet};

use super::Name;

/// What a statement is about, like one header at one upstream.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Subject {
    /// `None` outside the routes.
    pub upstream: Option<String>,
    /// Empty if the statement is about the whole upstream, or the whole file.
    pub text: String,
}

/// The subjects of a file, by the names that can cover them.
#[derive(Debug)]
pub(super) struct Subjects<'a> {
    /// Without an upstream, these are the subjects of the whole file.
    by_name: HashMap<(Name, Option<&'a str>), HashSet<&'a Subject>>,
    /// These names already mean something else in the file.
    taken: HashSet<Name>,
}

// === impl Subject ===

impl Subject {
    /// A line has only one slash, and must need no quotes in a list. A claim's name can have any character.
    pub(super) fn new(upstream: Option<&str>, text: &str) -> Self {
        let text = text.replace(|it: char| !it.is_ascii_graphic() || "/,[]{}".contains(it), "_");
        Self { upstream: upstream.map(str::to_owned), text }
    }

    /// The line that spells the subject out, and so covers it in any file.
    pub fn line(&self, name: Name) -> String {
        let name = name.as_str();
        match (self.upstream.as_deref(), &*self.text) {
            (None, "") => name.to_owned(),
            (None, only) | (Some(only), "") => format!("{name}/{only}"),
            (Some(upstream), text) => format!("{name}/{upstream}:{text}"),
        }
    }
}

// === impl Subjects ===

impl<'a> Subjects<'a> {
    pub(super) fn of(
        all: impl Iterator<Item = (Name, &'a Subject)>,
        taken: &HashSet<Name>,
    ) -> Self {
        let mut by_name = HashMap::<_, HashSet<_>>::new();
        for (name, subject) in all {
            for upstream in [None, subject.upstream.as_deref()] {
                by_name.entry((name, upstream)).or_default().insert(subject);
            }
        }
        Self { by_name, taken: taken.clone() }
    }

    /// The lines that can only mean `subject`, the most exact first.
    pub(super) fn lines(&self, name: Name, subject: &'a Subject) -> Vec<String> {
        let is_only = |upstream| {
            let all = self.by_name.get(&(name, upstream));
            all.is_some_and(|all| all.len() == 1 && all.contains(subject))
        };
        let mut lines = vec![subject.line(name)];
        if let Some(upstream) = subject.upstream.as_deref().filter(|it| is_only(Some(it))) {
            lines.push(format!("{}/{upstream}", name.as_str()));
        }
        if is_only(None) && (subject.upstream.is_none() || !self.taken.contains(&name)) {
            lines.push(name.as_str().to_owned());
        }
        lines
    }

    pub(super) fn shortest_line(&self, name: Name, subject: &'a Subject) -> String {
        self.lines(name, subject).pop().expect("each subject has its exact line")
    }
}
