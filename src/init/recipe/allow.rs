//! Writes the names of `allow`, for a new file and for one that exists.

use oncegate_core::settings::{Danger, Stated, Statement};

use super::value::quoted;
use crate::config::Setup;

const START: &str = "allow: [";

/// The comment of a list with several names.
pub(super) const ACCEPTS: &str = "the warnings that this file accepts";

/// A line for `allow`.
#[derive(Clone, Debug)]
pub(crate) struct Allowed {
    pub(crate) line: String,
    /// What the user guarantees with it. `None` for a warning.
    pub(crate) fact: Option<&'static str>,
}

/// The `allow` of a file that gets new routes.
pub(super) struct Merged {
    /// Ready to be written.
    pub(super) all: Vec<String>,
    pub(super) added: Vec<String>,
}

/// Adds the user's lines to the `text` of a new file, and says in a comment what each one states.
pub(crate) fn with_allowed(text: &str, allowed: &[Allowed]) -> String {
    if allowed.is_empty() {
        return text.to_owned();
    }
    let (title, rest) = text.split_once("\n\n").unwrap_or(("", text));
    let (old, rest) = match rest.strip_prefix(START).and_then(|it| it.split_once("\n\n")) {
        Some((line, rest)) => (line.split(']').next(), rest),
        None => (None, rest),
    };
    let comment = |Allowed { line, fact }: &Allowed| {
        fact.map(|fact| format!("# With `{line}`, you guarantee that {fact}.\n"))
    };
    let comments: String = allowed.iter().filter_map(comment).collect();
    let new = allowed.iter().map(|it| quoted(&it.line));
    let all: Vec<_> = old.map(str::to_owned).into_iter().chain(new).collect();
    format!("{title}\n\n{comments}{START}{}] # {ACCEPTS}\n\n{rest}", all.join(", "))
}

// === impl Allowed ===

impl Allowed {
    pub(crate) fn of(statement: &Statement) -> Self {
        Self { line: statement.line.clone(), fact: Some(statement.fact) }
    }
}

// === impl Merged ===

impl Merged {
    /// The `old` lines of the file, and those of the user for the new routes.
    pub(super) fn new(old: Vec<String>, allowed: &[Allowed]) -> Self {
        let mut merged = Self { all: old, added: Vec::new() };
        for Allowed { line, .. } in allowed {
            merged.add(line);
        }
        merged
    }

    /// Keeps each statement of the `old` file with its subject, and adds the names that the recipe has `wanted`.
    /// Returns the dangers that still need the user's statement.
    ///
    /// `edited` has the new routes, and the lines so far, of which `allowed` are new.
    pub(super) fn complete(
        &mut self,
        [old, edited]: [&Setup; 2],
        wanted: &[&str],
        allowed: &[Allowed],
    ) -> Vec<Danger> {
        // A provider's recipe names its own upstream, which can have another name in the file.
        let wanted: Vec<_> = wanted.iter().filter_map(|it| it.split('/').next()).collect();
        let earlier = |danger: &Danger| {
            let mut same = old.stated.iter().filter(|it| it.danger.subject == danger.subject);
            same.find_map(|stated| {
                let statement = danger.statements.iter().find(|it| it.name == stated.name)?;
                Some((&stated.line, statement.line.clone()))
            })
        };
        // A short line can be left from a route that is gone. Its author has not seen the new subject.
        let is_unseen = |Stated { danger, name, line }: &&Stated| {
            earlier(danger).is_none()
                && *line != danger.subject.line(*name)
                && allowed.iter().all(|it| it.line != *line)
        };
        let unseen = edited.stated.iter().filter(is_unseen).map(|it| &it.danger);
        let mut open = Vec::new();
        for danger in edited.dangers.iter().chain(unseen).map(|it| with_lasting_lines(it, old)) {
            let is_wanted = wanted.contains(&danger.usual().name.as_str());
            if let Some((ambiguous, line)) = earlier(&danger) {
                self.all.retain(|it| *it != quoted(ambiguous));
                self.add(&line);
            } else if is_wanted {
                self.add(&danger.usual().line);
            } else {
                open.push(danger);
            }
        }
        // A watched route gets no error when its line becomes ambiguous.
        for Stated { danger, name, line } in &old.stated {
            let is_same = |it: &Danger| it.subject == danger.subject;
            if !edited.dangers.iter().chain(edited.stated.iter().map(|it| &it.danger)).any(is_same)
            {
                self.all.retain(|it| *it != quoted(line));
                self.add(&danger.subject.line(*name));
            }
        }
        for name in wanted {
            if edited.warnings.iter().any(|it| it.name() == Some(name))
                && edited.dangers.iter().all(|it| it.usual().name.as_str() != name)
            {
                self.add(name);
            }
        }
        open
    }

    fn add(&mut self, line: &str) {
        let line = quoted(line);
        if !self.all.contains(&line) {
            self.all.push(line.clone());
            self.added.push(line);
        }
    }
}

/// A plain name would lose its effect with the next API that needs it. An upstream's would lose it when a watched
/// route of the `old` file is switched.
fn with_lasting_lines(danger: &Danger, old: &Setup) -> Danger {
    let mut danger = danger.clone();
    let Danger { subject, statements, .. } = &mut danger;
    let Some(upstream) = &subject.upstream else { return danger };
    for Statement { name, line, .. } in statements {
        let is_rival = |it: &Stated| {
            let other = &it.danger.subject;
            it.name == *name && other.upstream == subject.upstream && other != subject
        };
        if old.stated.iter().any(is_rival) {
            *line = subject.line(*name);
        } else if !line.contains('/') {
            line.extend(["/", upstream]);
        }
    }
    danger
}
