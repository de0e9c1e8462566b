//! Puts answers into a recipe, which is a file in `config/recipes`.

use std::{ops::Range, path::Path};

use oncegate_core::settings::{
    ConfigError, Environment, Name,
    tree::{self, Kind},
};
use oncegate_tower::routing::pattern::PathPattern;

use super::{
    comments::comment_start,
    site::FirstSite,
    value::{literal, quoted},
    verifier::FirstVerifier,
};
use crate::{
    config::Setup,
    init::{cure, error::InitError},
};

/// The text of a recipe. A setting is found by its name at the start of a line.
///
/// An answer only enters through [`quoted`] or [`literal`]. So it stays on its line, and can't become
/// another setting.
///
/// After an edit that has found nothing, [`finished`](Self::finished) fails, and so no file is written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RouteRecipe {
    pub(super) text: String,
    /// What the first such edit has looked for.
    missed: Option<String>,
    /// This and `methods` are what [`set_path`](Self::set_path) has got.
    pub(super) matches_whole_path: bool,
    pub(super) methods: Vec<String>,
}

/// The name and the source of each.
type References = Vec<(String, String)>;

/// The last route of each recipe for the user's own API.
pub(super) const OTHERS: &str = "  \
  # All other requests are only forwarded.
  - name: everything-else
    match: { path_prefix: / }
    upstream: api
";

/// Follows [`OTHERS`] if the API is a shop with pages.
const PAGES: &str = "    errors: html # also while the shop is down\n";

const KEEPS_NAMES: &str = "always # lets operators find a payment, also a completed one";

/// Stands for a secret whose file doesn't exist yet.
pub(super) const STAND_IN_SECRET: &str = "c3RhbmRzIGluIGZvciBhIHNlY3JldCBvZiAzMiBieXQ=";

// === impl RouteRecipe ===

impl RouteRecipe {
    /// A value of `references` that keeps the place for answers. It is left out of the file.
    pub(crate) const NO_REFERENCES: &str = "{  }";

    pub(crate) fn new(text: impl Into<String>) -> Self {
        Self { text: text.into(), missed: None, matches_whole_path: false, methods: Vec::new() }
    }

    pub(crate) fn finished(&self) -> Result<&str, InitError> {
        self.missed.clone().map_or(Ok(&self.text), |missed| Err(InitError::RecipeLacks(missed)))
    }

    /// The comment at the top.
    pub(crate) fn title(&self) -> &str {
        let lines = self.text.split_inclusive('\n').take_while(|line| line.starts_with('#'));
        &self.text[..lines.map(str::len).sum()]
    }

    pub(crate) fn set_title(&mut self, title: &str) {
        self.text.replace_range(..self.title().len(), title);
    }

    /// The value of the first setting of this name.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        Some(&self.text[self.value(self.line(name, 0)?)])
    }

    /// Changes that value, and keeps its comment.
    pub(crate) fn set(&mut self, name: &str, value: &str) {
        if let Some(line) = self.edited_line(name) {
            self.text.replace_range(self.value(line), value);
        }
    }

    pub(crate) fn remove(&mut self, name: &str) {
        if let Some(line) = self.edited_line(name) {
            self.text.replace_range(line, "");
        }
    }

    /// Removes the setting `name`, with all that is indented below it.
    pub(super) fn remove_section(&mut self, name: &str) {
        if let Some(line) = self.edited_line(name) {
            self.text.replace_range(line.start..self.end_of(line), "");
        }
    }

    /// Adds `lines` after the one-line setting `name`, with its indentation.
    pub(crate) fn add_after(&mut self, name: &str, lines: &str) {
        if let Some(line) = self.edited_line(name) {
            let width = self.text[line.clone()].find(name).unwrap_or_default();
            self.text.insert_str(line.end, &indented(lines, width));
        }
    }

    /// Adds `lines` to the end of the list or the section `name`.
    pub(crate) fn add_below(&mut self, name: &str, lines: &str) {
        if let Some(line) = self.edited_line(name) {
            let width = indentation(&self.text[line.clone()]) + 2;
            self.text.insert_str(self.end_of(line), &indented(lines, width));
        }
    }

    pub(crate) fn replace(&mut self, old: &str, new: &str) {
        self.require(old, self.text.find(old));
        self.replace_any(old, new);
    }

    /// Like [`replace`](Self::replace), for a text that only some recipes have.
    pub(super) fn replace_any(&mut self, old: &str, new: &str) {
        self.text = self.text.replace(old, new);
    }

    fn edited_line(&mut self, name: &str) -> Option<Range<usize>> {
        self.require(name, self.line(name, 0))
    }

    /// Remembers what an edit has `sought` in vain.
    fn require<T>(&mut self, sought: &str, found: Option<T>) -> Option<T> {
        if found.is_none() {
            self.missed.get_or_insert_with(|| sought.to_owned());
        }
        found
    }

    /// The end of the lines that are indented below this one.
    fn end_of(&self, line: Range<usize>) -> usize {
        let (end, width) = (line.end, indentation(&self.text[line]));
        let below = self.text[end..].split_inclusive('\n').take_while(|it| indentation(it) > width);
        end + below.map(str::len).sum::<usize>()
    }

    /// The line of the first setting of this name that begins at the byte `from` or later.
    fn line(&self, name: &str, from: usize) -> Option<Range<usize>> {
        let mut end = from;
        self.text[from..].split_inclusive('\n').find_map(|line| {
            end += line.len();
            let rest = line.trim_start_matches([' ', '-']).strip_prefix(name)?;
            rest.starts_with(':').then_some(end - line.len()..end)
        })
    }

    /// The part of a setting's line between its name and its comment.
    fn value(&self, line: Range<usize>) -> Range<usize> {
        let text = &self.text[line.clone()];
        let text = text[..comment_start(text).unwrap_or(text.len())].trim_end();
        line.start + text.find(": ").map_or(text.len(), |at| at + 2)..line.start + text.len()
    }

    /// The lines below a top-level setting, without their first indentation.
    pub(super) fn section(&self, name: &str) -> String {
        let body = format!("\n{}", self.body());
        let rest = body.split_once(&format!("\n{name}:\n")).map_or("", |(_, rest)| rest);
        let lines = rest.split_inclusive('\n').filter(|line| *line != "\n");
        lines.map_while(|line| line.strip_prefix("  ")).collect()
    }

    /// The names in `allow`.
    pub(super) fn allowed(&self) -> Vec<&str> {
        let names = self.get("allow").unwrap_or_default().split(['[', ',', ' ', ']']);
        names.filter(|name| !name.is_empty()).collect()
    }

    pub(crate) fn allow(&mut self, warning: Name) {
        let names = [self.allowed(), vec![warning.as_str()]].concat().join(", ");
        if self.get("allow").is_some() {
            self.remove("allow");
        }
        self.text.insert_str(self.title().len(), &format!("allow: [{names}]\n"));
    }

    pub(crate) fn set_upstream(&mut self, url: &str, site: FirstSite<'_>) {
        if self.get("endpoints").is_none() {
            return self.set("api", &site.upstream(url, ""));
        }
        self.set("endpoints", &site.endpoints(url));
        self.add_after("endpoints", &site.health().unwrap_or_default());
    }

    /// Unless `is_whole`, a path without placeholders also takes everything below it.
    pub(crate) fn set_path(&mut self, path: &str, is_whole: bool, methods: &[String]) {
        self.matches_whole_path = is_whole;
        self.methods = methods.to_vec();
        let is_whole = is_whole || PathPattern::template(path).is_ok_and(|it| it.has_placeholder());
        let field = if is_whole { "path" } else { "path_prefix" };
        let mut conditions = format!("{field}: {}", quoted(path));
        if !methods.is_empty() {
            conditions.extend([", methods: ", &list(methods)]);
        } else if !is_whole && path.trim_end_matches('/').is_empty() {
            self.remove_others();
        }
        self.set("match", &format!("{{ {conditions} }}"));
        self.set_name(route_name(path));
    }

    pub(super) fn remove_others(&mut self) {
        self.replace_any(PAGES, "");
        self.replace_any(OTHERS, "");
    }

    /// Removes the last route of a provider's recipe, with the comments above it.
    pub(super) fn remove_rest(&mut self) {
        let Some((before, _)) = self.text.split_once("  - { name: rest,") else { return };
        let comments = before.split_inclusive('\n').rev().take_while(|it| it.starts_with("  #"));
        let length = before.len() - comments.map(str::len).sum::<usize>();
        self.text.truncate(length);
    }

    /// Gives browsers the errors of each route as a page.
    pub(crate) fn show_pages(&mut self) {
        self.add_after("upstream", "errors: html # a buyer can't read JSON");
        if self.text.contains("- name: everything-else\n") {
            self.replace(OTHERS, &format!("{OTHERS}{PAGES}"));
        }
    }

    pub(super) fn set_name(&mut self, name: &str) {
        self.set("name", name);
        self.set("namespace", name);
    }

    pub(crate) fn set_caller(&mut self, scope: &str, verifier: Option<&FirstVerifier>) {
        self.set("scope", scope);
        if let Some(verifier) = verifier {
            self.add_after("idempotency", &format!("  {}", FirstVerifier::USE));
            self.text += &verifier.text();
        }
    }

    /// Replaces the value of a one-line setting, and also its comment.
    pub(super) fn set_with_comment(&mut self, name: &str, value: &str) {
        self.add_after(name, &format!("{name}: {value}"));
        self.remove(name);
    }

    pub(crate) fn keep_names(&mut self) {
        self.set_with_comment("store_key", KEEPS_NAMES);
    }

    pub(crate) fn set_order_key(&mut self, parts: &[String]) {
        self.set("key", &format!("{{ from: {}, client_key: ignore }}", key_sources(parts)));
    }

    pub(crate) fn set_event_key(&mut self, parts: &[String]) {
        if self.get("key").is_some() {
            self.remove("key");
        }
        self.add_after("verifier", &format!("key: {{ from: {} }}", key_sources(parts)));
    }

    /// The references of the route that is named like its upstream, or else of the first route.
    fn references(&self) -> Option<(Range<usize>, References)> {
        let main = self.text.find(&format!("  - name: {}\n", self.get("upstream")?));
        let line = self.line("references", main.unwrap_or_default())?;
        let Kind::Mapping(entries) = tree::parse(&self.text[self.value(line.clone())]).ok()?.kind
        else {
            return None;
        };
        let sources = entries.into_iter().filter_map(|entry| {
            let Kind::Scalar(source) = entry.value.kind else { return None };
            Some((entry.key, source.written))
        });
        Some((line, sources.collect()))
    }

    pub(crate) fn reference(&self, name: &str) -> Option<String> {
        self.references()?.1.into_iter().find(|it| it.0 == name).map(|it| it.1)
    }

    /// Without a `source`, removes the reference.
    pub(crate) fn set_reference(&mut self, name: &str, source: Option<&str>) {
        let Some((line, all)) = self.require("references", self.references()) else { return };
        let index = all.iter().position(|it| it.0 == name).unwrap_or(all.len());
        let others = all.iter().filter(|it| it.0 != name);
        let mut all: Vec<_> = others.map(|(name, it)| format!("{name}: {}", quoted(it))).collect();
        if let Some(source) = source {
            all.insert(index, format!("{name}: {}", literal(source)));
        }
        self.text.replace_range(self.value(line), &format!("{{ {} }}", all.join(", ")));
    }

    /// Adds the caller to the references, if there are any, so that a search tells the same order number of
    /// two callers apart.
    pub(crate) fn name_caller(&mut self) {
        let has_references = self.references().is_some_and(|(_, all)| !all.is_empty());
        if has_references && self.get("scope").is_some_and(|scope| scope != "none") {
            self.set_reference("caller", Some("scope"));
        }
    }

    /// The recipe from its upstreams on.
    fn body(&self) -> String {
        let lines = self.text.split_inclusive('\n').skip_while(|line| *line != "upstreams:\n");
        let unused = format!("references: {}", Self::NO_REFERENCES);
        lines.filter(|line| !line.trim_start().starts_with(&unused)).collect()
    }

    /// The whole file.
    pub(crate) fn text_in(&self, site: FirstSite<'_>) -> String {
        site.top(self.title(), &self.allowed(), &self.section("upstreams")) + &self.body()
    }

    /// Reads the recipe with a ledger and secrets that need no file.
    pub(crate) fn load(&self, environment: &dyn Environment) -> Result<Setup, Vec<ConfigError>> {
        // They cause no warning, which would take longer than all the rest.
        let text = self.text_in(FirstSite::embedded(Path::new("/var/lib/oncegate")));
        let text =
            format!("{text}key_secret: {STAND_IN_SECRET}\nanswer_secrets: [{STAND_IN_SECRET}]\n");
        let setup = Setup::parse("", text.as_bytes(), environment)?;
        // Only the finished file needs the user's statements, but a pasted answer can be typed again at once.
        let invisible =
            setup.dangers.iter().filter(|it| it.usual().name == Name::InvisibleCharacter);
        let errors: Vec<_> = invisible.map(|it| it.error.clone()).collect();
        if errors.is_empty() { Ok(setup) } else { Err(errors) }
    }

    /// The recipe with `/pay` in place of `/pay,` or `/pay;`. Scripts may pass such a path, so its warning
    /// is no mistake.
    fn without_last_sign(&self) -> Option<Self> {
        let (path, rest) = self.get("match")?.rsplit_once('"')?;
        let signs = [",", ";", "%2C", "%2c", "%3B", "%3b"];
        let path = signs.into_iter().find_map(|sign| path.strip_suffix(sign))?;
        let mut recipe = self.clone();
        recipe.set("match", &format!("{path}\"{rest}"));
        Some(recipe)
    }

    /// What is wrong, and what to write.
    pub(crate) fn mistake(&self, environment: &dyn Environment) -> Option<String> {
        let mistakes = [Name::PathPattern, Name::ReferenceSensitive].map(|it| Some(it.as_str()));
        match self.load(environment) {
            Ok(loaded) => {
                let found = loaded.warnings.iter().find(|it| mistakes.contains(&it.name()));
                let danger = loaded.dangers.iter().find(|it| it.usual().name == Name::PathPattern);
                let text = danger.map(cure::explain).or_else(|| Some(found?.text().to_owned()))?;
                self.without_last_sign().map_or(Some(text), |it| it.mistake(environment))
            }
            Err(errors) => errors.first().map(|error| error.text().to_owned()),
        }
    }
}

pub(super) fn indented(lines: &str, width: usize) -> String {
    lines.lines().flat_map(|line| [" ".repeat(width), line.to_owned(), "\n".to_owned()]).collect()
}

fn indentation(line: &str) -> usize {
    line.len() - line.trim_start_matches(' ').len()
}

fn list(items: &[String]) -> String {
    format!("[{}]", items.iter().map(|it| literal(it.trim())).collect::<Vec<_>>().join(", "))
}

/// The last fixed part of the path, if it can be the name of a route.
fn route_name(path: &str) -> &str {
    let mut parts = path.trim_end_matches('/').rsplit('/');
    let last = parts.find(|part| !part.starts_with(['{', ':'])).unwrap_or_default();
    let is_name = last.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
    let is_free = !matches!(last, "" | "everything-else" | "null" | "Null" | "NULL")
        && !last.starts_with('-');
    if is_name && is_free && last.len() <= 64 { last } else { "protected" }
}

fn key_sources(parts: &[String]) -> String {
    if let [only] = parts { literal(only.trim()) } else { list(parts) }
}
