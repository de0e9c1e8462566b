//! Refuses settings that can pay twice or leak a response, unless `allow` has a line for them.
//!
//! Such a line is the user's statement that the setting is safe. It covers only what its author saw, which is
//! one *subject*: one header, cookie or path, at one upstream.

use std::collections::HashSet;

use super::{
    Name, Warnings, find, place_of,
    subject::{Subject, Subjects},
};
use crate::settings::{
    ConfigError,
    source::Span,
    tree::{Kind, Node},
};

/// A valid setting that keeps a gateway from starting.
#[derive(Clone, Debug)]
pub struct Danger {
    pub error: ConfigError,
    /// What is wrong, and its cure.
    pub text: String,
    pub subject: Subject,
    /// Each is enough, and there is at least one. The most likely comes first.
    pub statements: Vec<Statement>,
}

/// A way to accept a [`Danger`].
#[derive(Clone, Debug)]
pub struct Statement {
    pub name: Name,
    /// Completes a sentence that begins with "If".
    pub fact: &'static str,
    /// The shortest line for `allow` that names the subject in this file.
    pub line: String,
}

/// A danger that `allow` covers.
#[derive(Clone, Debug)]
pub struct Stated {
    pub danger: Danger,
    pub name: Name,
    /// The line that covers it.
    pub line: String,
}

/// The name that states a fact, and that fact.
pub type Fact = (Name, &'static str);

/// A dangerous setting that is not yet compared with `allow`, because that depends on all routes.
#[derive(Debug)]
pub(super) struct Suspect {
    facts: Vec<Fact>,
    subject: Subject,
    span: Span,
    field: String,
    text: String,
    /// Whether its route is in `watch` or `bypass`.
    is_inactive: bool,
    /// Unlike a bypassed route, a watched one may never have needed a statement.
    is_watched: bool,
}

// === impl Danger ===

impl Danger {
    /// The statement that the error ends with.
    pub fn usual(&self) -> &Statement {
        &self.statements[0]
    }
}

// === impl Suspect ===

impl Suspect {
    fn statements(&self, subjects: &Subjects<'_>) -> Vec<Statement> {
        let statement = |&(name, fact): &Fact| Statement {
            name,
            fact,
            line: subjects.shortest_line(name, &self.subject),
        };
        self.facts.iter().map(statement).collect()
    }
}

// === impl Warnings ===

impl Warnings<'_> {
    /// Like [`Self::warn`], but makes an error unless `allow` names it.
    ///
    /// `text` says what is wrong and then the cure, without a full stop. The name's
    /// [statement](Name::statement) follows it. A route that protects nothing gets only a warning.
    pub fn refuse(&mut self, name: Name, path: &[&str], text: &str) {
        self.refuse_subject(name, "", path, text);
    }

    /// Like [`Self::refuse`], if the statement holds only for this `subject`.
    pub fn refuse_subject(&mut self, name: Name, subject: &str, path: &[&str], text: &str) {
        self.refuse_unless(&[fact_of(name)], subject, path, text);
    }

    /// Like [`Self::refuse`], for any place in the file, and whatever a route's mode is.
    pub(super) fn refuse_at(&mut self, name: Name, span: Span, field: &str, text: &str) {
        self.suspects.push(Suspect {
            facts: vec![fact_of(name)],
            subject: Subject::new(None, ""),
            span,
            field: field.to_owned(),
            text: text.to_owned(),
            is_inactive: false,
            is_watched: false,
        });
    }

    /// Like [`Self::refuse_subject`], if each of these `facts` makes the setting safe. There must be one.
    pub fn refuse_unless(&mut self, facts: &[Fact], subject: &str, path: &[&str], text: &str) {
        let route = route_of(path);
        if route.is_some_and(|index| !self.has(&["routes", index, "idempotency"])) {
            return self.warn(facts[0].0, path, text);
        }
        let mode = route.and_then(|it| text_at(self.tree, &["routes", it, "idempotency", "mode"]));
        self.suspects.push(Suspect {
            facts: facts.to_vec(),
            subject: self.subject(subject, path),
            span: place_of(self.tree, path),
            field: self.field(path),
            text: text.to_owned(),
            is_inactive: matches!(mode, Some("watch" | "bypass")),
            is_watched: mode == Some("watch"),
        });
    }

    /// Whether `allow` has the line that spells out this `subject` of the setting at `path`.
    pub fn is_stated(&self, name: Name, subject: &str, path: &[&str]) -> bool {
        self.allowed.has(&self.subject(subject, path).line(name))
    }

    /// Whether `allow` has any line that could mean this `subject`.
    pub fn may_be_stated(&self, name: Name, subject: &str, path: &[&str]) -> bool {
        let whole_upstream = self.subject("", path).line(name);
        [name.as_str(), &whole_upstream].iter().any(|line| self.allowed.has(line))
            || self.is_stated(name, subject, path)
    }

    /// Like [`Self::warn`], for a setting that writes out a risk which other routes can take unawares.
    ///
    /// The plain name allows this warning, so it is no statement about those routes.
    pub fn warn_of_written(&mut self, name: Name, path: &[&str], text: &str) {
        self.written.insert(name);
        self.warn(name, path, text);
    }

    fn subject(&self, subject: &str, path: &[&str]) -> Subject {
        let upstream =
            route_of(path).and_then(|it| text_at(self.tree, &["routes", it, "upstream"]));
        Subject::new(upstream, subject)
    }

    /// The suspects that `allow` doesn't cover, and those that it does. There is no limit, because the user
    /// needs each line. Those of inactive routes become warnings.
    pub(super) fn dangers(&mut self) -> (Vec<Danger>, Vec<Stated>) {
        let suspects = std::mem::take(&mut self.suspects);
        let now = self.subjects(&suspects.iter().filter(|it| !it.is_watched));
        let after_switch = self.subjects(&suspects.iter());
        let (mut dangers, mut stated, mut seen) = (Vec::new(), Vec::new(), HashSet::new());
        for suspect in &suspects {
            let subjects = if suspect.is_watched { &after_switch } else { &now };
            if let Some((name, line)) = self.statement_of(suspect, subjects) {
                self.allowed.takes(&line);
                if seen.insert((name, &suspect.subject)) {
                    stated.push(Stated { danger: self.danger(suspect, subjects), name, line });
                }
            } else if suspect.is_inactive {
                let Suspect { facts, span, field, text, .. } = suspect;
                let offers = offers(&suspect.statements(subjects));
                let text = format!(
                    "{text}. Until then, a switch to `mode: protect` will be refused. {offers}"
                );
                self.push(facts[0].0, *span, field, &text);
            } else {
                dangers.push(self.danger(suspect, subjects));
            }
        }
        dangers.sort_by_key(|danger| danger.error.place());
        (dangers, stated)
    }

    fn danger(&self, suspect: &Suspect, subjects: &Subjects<'_>) -> Danger {
        let Suspect { subject, span, field, text, .. } = suspect;
        let statements = suspect.statements(subjects);
        let whole = format!("{text}. {} [{}]", offers(&statements), statements[0].line);
        let error = ConfigError::new(self.source, *span, field, &whole);
        Danger { error, text: text.clone(), subject: subject.clone(), statements }
    }

    /// The subjects that each name could mean. One that `allow` covers with its usual name can't be meant by another.
    fn subjects<'s>(&self, suspects: &(impl Iterator<Item = &'s Suspect> + Clone)) -> Subjects<'s> {
        let names = |suspect: &'s Suspect| suspect.facts.iter().map(|it| (it.0, &suspect.subject));
        let all = Subjects::of(suspects.clone().flat_map(names), &self.written);
        let open_names = |suspect: &'s Suspect| {
            let is_usual =
                self.statement_of(suspect, &all).is_some_and(|it| it.0 == suspect.facts[0].0);
            names(suspect).take(if is_usual { 1 } else { suspect.facts.len() })
        };
        Subjects::of(suspects.clone().flat_map(open_names), &self.written)
    }

    /// The line of `allow` that covers `suspect`, and its name. Of several, it is the most exact.
    fn statement_of(&self, suspect: &Suspect, subjects: &Subjects<'_>) -> Option<(Name, String)> {
        let stated = suspect.facts.iter().filter_map(|&(name, _)| {
            let mut lines = subjects.lines(name, &suspect.subject).into_iter().enumerate();
            let (rank, line) = lines.find(|(_, line)| self.allowed.has(line))?;
            Some((rank, name, line))
        });
        stated.min_by_key(|(rank, ..)| *rank).map(|(_, name, line)| (name, line))
    }
}

fn fact_of(name: Name) -> Fact {
    (name, name.statement().unwrap_or("you accept that"))
}

fn offers(statements: &[Statement]) -> String {
    let offer = |Statement { fact, line, .. }: &Statement| {
        format!("If {fact}, write `{line}` into `allow` instead")
    };
    statements.iter().map(offer).collect::<Vec<_>>().join(". ")
}

fn route_of<'p>(path: &[&'p str]) -> Option<&'p str> {
    if let ["routes", index, ..] = path { Some(index) } else { None }
}

fn text_at<'a>(tree: &'a Node, path: &[&str]) -> Option<&'a str> {
    match &find(tree, path)?.0.kind {
        Kind::Scalar(scalar) => Some(&scalar.value),
        Kind::Sequence(_) | Kind::Mapping(_) | Kind::Invalid => None,
    }
}
