//! Finds the edits that add a recipe to a file, and checks their result. It never changes the file.

use std::{cmp::Reverse, collections::BTreeSet, net::SocketAddr, path::Path};

use oncegate_core::{
    settings::{
        Environment, Name, Warning,
        tree::{self, Entry, Kind, Node},
    },
    text,
};
use oncegate_tower::idempotency::Mode;

use super::{
    allow::{Allowed, Merged},
    edit::Edit,
    mode,
    names::{self, Reused, free},
    place::{ELSEWHERE, place_of},
    site::{self, FirstSite, FirstStore, KEEP},
    text::{RouteRecipe, STAND_IN_SECRET, indented},
    value::{literal, quoted},
    verifier::FirstVerifier,
};
use crate::{
    config::{MAX_FILE, Route, Setup, Upstream, render_errors},
    gateway::proxy::Forwarding,
    init::consent::Findings,
    verifier,
};

/// A valid configuration file.
pub(crate) struct Existing<'a> {
    file: String,
    text: String,
    tree: Node,
    setup: Setup,
    environment: &'a dyn Environment,
}

/// What a person must do to add a recipe.
#[derive(Debug, Default)]
pub(crate) struct Addition {
    /// From the end of the file to its start, so that no edit moves the place of the next one.
    pub(crate) edits: Vec<String>,
    /// The files in [`FirstStore::PRIVATE`] that the edits name.
    pub(crate) secrets: Vec<&'static str>,
    /// Each variable that the file already uses for another secret, and the one in its place.
    pub(crate) variables: Vec<(&'static str, String)>,
    /// The edits name a variable, which a reload would not see.
    pub(crate) needs_restart: bool,
    pub(crate) notes: String,
    /// The note about the addresses that resemble a new path.
    pub(crate) refused: String,
    /// What the new routes get once they protect. The edits must not be taken while it has a danger.
    pub(crate) findings: Findings,
}

const UNUSUAL: &str = "the layout of the file is unusual, so there is no place to name; write the \
                       recipe into a new file with --config, and copy it from there";

const LONGER_STOP: &str = "note: the new upstream needs a longer `drain_timeout`, so first raise the stop \
                           timeout of systemd, Docker or Kubernetes (docs/operations/reloads-and-restarts.md)\n";

// === impl Existing ===

impl<'a> Existing<'a> {
    pub(crate) fn load(path: &Path, environment: &'a dyn Environment) -> Result<Self, String> {
        let setup = Setup::load(path, environment).and_then(Setup::without_dangers);
        let setup = setup.map_err(|errors| {
            format!(
                "the file has errors; correct them first\n{}",
                render_errors(&errors).trim_end()
            )
        })?;
        let bytes = text::read(path, MAX_FILE).ok().flatten().ok_or(UNUSUAL)?;
        let text = text::decode(&bytes).replace("\r\n", "\n").replace('\r', "\n");
        let tree = tree::parse(&text).map_err(|broken| broken.wrong)?;
        Ok(Self { file: path.display().to_string(), text, tree, setup, environment })
    }

    /// Without those of providers.
    pub(crate) fn upstreams(&self) -> Vec<&str> {
        self.setup
            .upstreams
            .iter()
            .filter(|it| !it.rewrite.names_endpoint)
            .map(|it| &*it.name)
            .collect()
    }

    /// Those that a route uses. That of `admin.sso` is for operators, and must not let them pay.
    pub(crate) fn verifiers(&self) -> Vec<verifier::Settings> {
        let routes = self.setup.routes.iter();
        let rules = routes.filter_map(|it| it.idempotency.as_ref().or(it.watched.as_ref()));
        let names: Vec<_> = rules.filter_map(|it| Some(it.verifier.as_ref()?.name())).collect();
        let used = self.setup.verifiers.iter().filter(|it| names.contains(&it.name()));
        used.map(|it| it.settings().clone()).collect()
    }

    pub(crate) fn admin(&self) -> SocketAddr {
        self.setup.admin.address
    }

    pub(crate) fn has_proxies(&self) -> bool {
        !self.setup.listen.trusted_proxies.networks.is_empty()
    }

    /// Whether the file has routes with keys, and each has `store_key: always`.
    ///
    /// Retired routes store no new keys, so they only count if there are no others.
    pub(crate) fn keeps_names(&self) -> bool {
        let routes = self.setup.routes.iter();
        let rules = routes.filter_map(|it| it.idempotency.as_ref().or(it.watched.as_ref()));
        let (retired, others): (Vec<_>, Vec<_>) = rules.partition(|it| it.mode == Mode::Retire);
        let examples = if others.is_empty() { retired } else { others };
        !examples.is_empty() && examples.iter().all(|it| it.keeps_name)
    }

    /// Whether the file has another upstream than that of the `recipe`.
    pub(crate) fn has_other_upstream(&self, recipe: &RouteRecipe) -> bool {
        let new = recipe.load(self.environment).map_or_default(|it| it.config.upstreams);
        self.setup.upstreams.iter().any(|old| !new.iter().any(|new| can_stand_for(old, new)))
    }

    /// The new routes only match a `host`. `allowed` has the user's lines for them.
    /// If `is_shadow`, they are watched, and the notes also cover the time after the switch.
    pub(crate) fn addition(
        &self,
        mut recipe: RouteRecipe,
        allowed: &[Allowed],
        site: FirstSite<'_>,
        reused: Reused<'_>,
        host: Option<&str>,
        is_shadow: bool,
    ) -> Result<Addition, String> {
        let mut addition = Addition::default();
        recipe.remove_others();
        // The new upstream can be the same API, which may count the gateway as a hop.
        let appends = |it: &Upstream| it.rewrite.forwarding == Forwarding::Append;
        if self.has_proxies() && self.setup.upstreams.iter().any(appends) {
            recipe.replace_any(KEEP, "");
        }
        if let Some(host) = host {
            recipe.replace_any("match: { ", &format!("match: {{ host: {}, ", literal(host)));
            recipe.replace_any("match:\n", &format!("match:\n      host: {}\n", literal(host)));
        }
        let mut new = recipe.load(self.environment).map_err(|errors| render_errors(&errors))?;
        let same = self.setup.upstreams.iter().find(|old| can_stand_for(old, &new.upstreams[0]));
        let upstream = reused.upstream.or(same.map(|it| &*it.name));
        if new.routes.last().is_some_and(|last| self.has_rest(last, upstream)) {
            recipe.remove_rest();
            new.config.routes.pop();
        }
        let index = place_of(&self.setup, &new.routes, upstream, &mut addition.notes)?;
        let has_json = |it: &Route| it.idempotency.is_none() && !it.has_error_pages;
        if new.routes[0].has_error_pages && self.setup.routes.iter().any(has_json) {
            addition.notes += "note: add `errors: html` to the other routes of your shop, or buyers \
                               get JSON while it is down\n";
        }
        if reused.verifier.is_some() {
            recipe.remove_section("verifiers");
        }
        names::rename(&mut recipe, &new, &self.setup, Reused { upstream, ..reused });
        for variable in [FirstVerifier::CLIENT_SECRET, FirstVerifier::WEBHOOK_SECRET] {
            let free = free(variable, '_', |name| self.text.contains(name));
            addition.needs_restart |= recipe.text.contains(variable);
            if free != variable {
                recipe.replace_any(&format!("${{{variable}}}"), &format!("${{{free}}}"));
                addition.variables.push((variable, free));
            }
        }
        let (top, mut edits) = (self.secrets(site, &mut addition), Vec::new());
        if upstream.is_none() && self.setup.drain_timeout < new.drain_timeout {
            addition.notes += LONGER_STOP;
            // The default grows by itself. If the layout allows no such edit, the result gets a warning.
            if let Some(entry) = self.entry("drain_timeout") {
                let drain = format!("{}s", new.drain_timeout.as_secs());
                edits.extend(Edit::replace(&self.text, &self.tree, entry, &drain));
            }
        }
        let edits_for = |recipe: &RouteRecipe, allow: &Merged| -> Result<Vec<Edit>, String> {
            let mut all = edits.clone();
            let more = self.edits(recipe, index, upstream.is_none(), top.clone(), allow);
            all.extend(more.ok_or(UNUSUAL)?);
            all.sort_by_key(|edit| Reverse(edit.place));
            Ok(all)
        };
        let mut allow = Merged::new(self.allowed(), allowed);
        let protected = RouteRecipe::new(mode::protected(&recipe.text));
        let unstated = self.edited(&edits_for(&protected, &allow)?, &addition.secrets)?;
        let dangers = allow.complete([&self.setup, &unstated], &recipe.allowed(), allowed);
        let mut edits = edits_for(&recipe, &allow)?;
        let edited = self.edited(&edits, &addition.secrets)?;
        if is_shadow {
            edits = edits_for(&RouteRecipe::new(mode::watched(&recipe.text)), &allow)?;
            self.check_modes(&self.edited(&edits, &addition.secrets)?)?;
        }
        let mut warnings = Vec::new();
        for warning in self.new_warnings(&edited) {
            addition.notes.extend(["warning: ", warning.field(), ": ", warning.text(), "\n"]);
            warnings.extend(warning.name().map(str::to_owned));
        }
        addition.findings = Findings::new(dangers, warnings);
        let is_new = |new: &Route| self.setup.routes.iter().all(|old| old.name != new.name);
        addition.refused = edited.note_refused(is_new);
        addition.edits = edits.iter().map(ToString::to_string).collect();
        Ok(addition)
    }

    /// Whether the file already forwards the requests of a provider's last route to the `upstream`.
    fn has_rest(&self, new: &Route, upstream: Option<&str>) -> bool {
        let is_same = |old: &Route| {
            old.matching == new.matching && Some(&*self.setup.upstream_of(old).name) == upstream
        };
        new.name == "rest" && new.idempotency.is_none() && self.setup.routes.iter().any(is_same)
    }

    /// The settings for the secrets that the file lacks.
    fn secrets(&self, site: FirstSite<'_>, addition: &mut Addition) -> String {
        let mut lines = String::new();
        if site.has_key_secret() && self.setup.key_secret.is_none() {
            lines += &site::key_secret();
            lines += "\nprevious_key_secret: none # finds the keys that are already stored\n";
            addition.secrets.push(FirstStore::KEY_SECRET);
            addition.notes += "note: keep `previous_key_secret` until `oncegate doctor` allows you \
                               to remove it (docs/operations/change-a-scope-or-secret.md)\n";
        }
        if site.has_answer_secret() && self.entry("answer_secrets").is_none() {
            lines += &site::answer_secrets();
            addition.secrets.push(FirstStore::ANSWER_SECRET);
            addition.notes += "note: with several gateways, first switch `answer_secrets` on in two \
                               steps (docs/stores/encrypt-and-erase.md)\n";
        }
        lines
    }

    /// `top` has new top-level settings.
    fn edits(
        &self,
        recipe: &RouteRecipe,
        index: usize,
        needs_upstream: bool,
        mut top: String,
        Merged { all, added }: &Merged,
    ) -> Option<Vec<Edit>> {
        let before = |section: &str, index: usize, lines: &str| {
            Edit::before(&self.text, &self.entry(section)?.value, index, lines)
        };
        let mut edits = vec![before("routes", index, &recipe.section("routes"))?];
        if needs_upstream {
            edits.push(before("upstreams", 0, &recipe.section("upstreams"))?);
        }
        let verifiers = recipe.section("verifiers");
        if !verifiers.is_empty() && self.entry("verifiers").is_some() {
            edits.push(before("verifiers", 0, &verifiers)?);
        } else if !verifiers.is_empty() {
            top.extend(["verifiers:\n", &indented(&verifiers, 2)]);
        }
        if !added.is_empty() {
            let all = format!("[{}]", all.join(", "));
            match self.entry("allow") {
                None => top.extend(["allow: ", &all, "\n"]),
                Some(entry) => edits.push(
                    Edit::replace(&self.text, &self.tree, entry, &all)
                        .or_else(|| before("allow", 0, &format!("- {}", added.join("\n- "))))?,
                ),
            }
        }
        if !top.is_empty() {
            let index = self.entries().iter().position(|it| it.key == "upstreams")?;
            edits.push(Edit::before(&self.text, &self.tree, index, &top)?);
        }
        Some(edits)
    }

    /// Loads the file as it will be.
    fn edited(&self, edits: &[Edit], secrets: &[&str]) -> Result<Setup, String> {
        let mut text = self.text.clone();
        for mut edit in edits.iter().cloned() {
            for name in secrets {
                let stand_in = format!("\"{STAND_IN_SECRET}\"");
                edit.text = edit.text.replace(&site::private(name), &stand_in);
            }
            edit.apply(&mut text);
        }
        Setup::parse(&self.file, text.as_bytes(), self.environment).map_err(|all| {
            let errors = all.iter().map(|it| format!("\n  {}: {}", it.field(), it.text()));
            [format!("the result would have these errors; change the file, {ELSEWHERE}")]
                .into_iter()
                .chain(errors)
                .collect::<String>()
        })
    }

    /// Checks that the `edited` file watches all new routes, and none that was protected.
    ///
    /// A route of the file can merge an anchor whose name the recipe uses, too. It would then get the mode
    /// of the new route.
    fn check_modes(&self, edited: &Setup) -> Result<(), String> {
        for route in &edited.routes {
            let name = &route.name;
            match self.setup.routes.iter().find(|old| old.name == *name) {
                Some(old) if old.idempotency.is_some() && route.idempotency.is_none() => {
                    return Err(format!(
                        "the route `{name}` would lose its protection, because it uses a YAML anchor \
                         that the recipe also defines; rename that anchor in the file"
                    ));
                }
                None if route.idempotency.is_some() => return Err(UNUSUAL.to_owned()),
                Some(_) | None => {}
            }
        }
        Ok(())
    }

    fn new_warnings<'e>(&self, edited: &'e Setup) -> Vec<&'e Warning> {
        let old: BTreeSet<_> =
            self.setup.warnings.iter().map(|it| (it.name(), it.text())).collect();
        let new = edited.warnings.iter().filter(|it| !old.contains(&(it.name(), it.text())));
        // The notes are about those. The warning would advise to undo the new route.
        new.filter(|it| it.name() != Some(Name::RouteUnreachable.as_str())).collect()
    }

    fn entries(&self) -> &[Entry] {
        if let Kind::Mapping(entries) = &self.tree.kind { entries } else { &[] }
    }

    fn entry(&self, name: &str) -> Option<&Entry> {
        self.entries().iter().find(|entry| entry.key == name)
    }

    /// The items of `allow`, ready to be written again.
    fn allowed(&self) -> Vec<String> {
        let Some(Kind::Sequence(items)) = self.entry("allow").map(|it| &it.value.kind) else {
            return Vec::new();
        };
        let name = |item: &Node| {
            let Kind::Scalar(name) = &item.kind else { return None };
            Some(quoted(&name.written))
        };
        items.iter().filter_map(name).collect()
    }
}

fn can_stand_for(old: &Upstream, new: &Upstream) -> bool {
    old.endpoints == new.endpoints
        && old.rewrite.base_path == new.rewrite.base_path
        && (old.rewrite.names_endpoint || !new.rewrite.names_endpoint)
        && (old.health == new.health || new.health.is_none())
}
