//! Compares the routes of a configuration with the operations of an API.

use std::collections::{BTreeSet, HashSet};

use oncegate_core::{
    domain::{BodyMode, Code, KeySources},
    settings::visible,
};
use oncegate_tower::{
    idempotency::{Mode, Protection},
    routing::pattern::PathPattern,
};

use super::{api::Api, key::Key, notes, operation::Operation};
use crate::config::{Config, Report, Route};

/// The route of a request, or why the gateway refuses it.
type Routed<'a> = Result<&'a Route, Option<Code>>;

/// Why the routes don't fit an operation.
enum Mismatch {
    Unprotected(String),
    Refused(String),
}

// === impl Api ===

impl Api {
    /// Passes if each declared key is protected, and no other operation needs a key.
    pub(crate) fn audit(&self, model: &Config) -> Report {
        self.compare(model, false)
    }

    /// The findings for a file in shadow mode, which will be the `model` after the switch to protection.
    pub(crate) fn audit_before_switch(&self, model: &Config) -> String {
        self.compare(model, true).text
    }

    fn compare(&self, model: &Config, is_shadow: bool) -> Report {
        let (finder, hosts) = (model.finder(), self.hosts_in(model));
        let routed = self.operations.values().map(|operation| {
            let path = operation.example();
            let found = hosts.iter().map(|host| finder.select(&operation.method, host, &path));
            let found = found.map(|found| {
                found.map(|index| &model.routes[index]).map_err(|refused| refused.code)
            });
            // `check` already refuses a host that bypasses the protection of another.
            let best = found.max_by_key(|route| {
                route.as_ref().ok().map(|it| {
                    (it.is_keyed(&operation.method), judge(model, operation, route).is_ok())
                })
            });
            (operation, best.unwrap_or(Err(None)))
        });
        let routed: Vec<_> = routed.collect();
        let lent: HashSet<_> = routed
            .iter()
            .filter(|(it, _)| it.declared.key.as_ref().is_some_and(|key| !key.is_borrowed))
            .filter_map(|(_, route)| Some(&route.as_ref().ok()?.idempotency.as_ref()?.namespace))
            .collect();

        let (mut notes, mut unprotected, mut refused) = (Vec::new(), Vec::new(), Vec::new());
        let (mut protected, mut forwarded) = (Vec::new(), Vec::new());
        let (mut skipped, mut others) = (self.unreadable.len(), 0);
        // Each operation is counted once, so that the summary adds up.
        for (operation, route) in &routed {
            match judge(model, operation, route) {
                Ok(Some((key, rules))) if key.is_borrowed && lent.contains(&rules.namespace) => {
                    refused.push(format!(
                        "refused: {operation}: repeats the key of another operation; give it a route \
                         with a `namespace` of its own"
                    ));
                }
                Ok(Some((key, rules))) => {
                    protected.push((*operation, rules));
                    let remarks = operation.declared.notes.iter().map(ToString::to_string);
                    let remarks = remarks.chain(operation.declared.choice.clone());
                    let remarks = remarks.chain(operation.declared.remark.clone());
                    let remarks =
                        remarks.chain(stricter(key, rules)).chain(new_boundary(operation, rules));
                    notes.extend(remarks.map(|text| format!("note: {operation}: {text}")));
                }
                Ok(None) if operation.is_keyed_read || operation.declared.remark.is_some() => {
                    skipped += 1;
                }
                Ok(None) => {
                    let passes = route.as_ref().is_ok_and(|it| !it.is_keyed(&operation.method));
                    if passes && operation.is_keyless_write() {
                        forwarded.push(*operation);
                    } else {
                        others += 1;
                    }
                }
                Err(Mismatch::Unprotected(text)) => {
                    unprotected.push(format!("unprotected: {operation}: {text}"));
                }
                Err(Mismatch::Refused(text)) => {
                    refused.push(format!("refused: {operation}: {text}"));
                }
            }
        }
        notes.extend(notes::shared_keys(&protected));
        notes.extend(notes::ignored_headers(&protected));
        notes.extend(notes::optional_keys(&protected, is_shadow));
        notes.extend(notes::forwarded(&forwarded));
        let with_key = if is_shadow {
            let watched = protected.len();
            format!(
                "0 protected, {} unprotected ({watched} in shadow mode)",
                watched + unprotected.len()
            )
        } else {
            format!("{} protected, {} unprotected", protected.len(), unprotected.len())
        };
        let summary = format!(
            "operations: {} in all, {with_key}, {} refused, {skipped} skipped, \
             {} writes without a key, {others} others",
            routed.len() + self.unreadable.len(),
            refused.len(),
            forwarded.len(),
        );
        let passes = unprotected.is_empty() && refused.is_empty();
        let found = [notes, unprotected, refused, vec![summary]];
        Report { text: self.skipped() + &lines(found.into_iter().flatten()), passes }
    }

    /// A line for each operation that may have a key, but not one that a route can read.
    pub(crate) fn skipped(&self) -> String {
        let without = self.operations.values().filter(|it| it.declared.key.is_none());
        let reasons =
            without.filter_map(|it| Some(format!("{it}: {}", it.declared.remark.as_ref()?)));
        let reads: Vec<_> = self.operations.values().filter(|it| it.is_keyed_read).collect();
        let reads = Some(reads).filter(|reads| !reads.is_empty());
        let reads =
            reads.map(|it| notes::first_few(&it) + ": it changes nothing, so it needs no key");
        let all = self.unreadable.iter().cloned().chain(reasons).chain(reads);
        lines(all.map(|it| format!("skipped: {it}")))
    }

    /// The hosts that clients name: those of the API that have routes, or else any.
    fn hosts_in<'a>(&self, model: &'a Config) -> BTreeSet<&'a str> {
        let all = || model.routes.iter().map(|it| it.matching.host.as_deref().unwrap_or_default());
        let named: BTreeSet<_> = all().filter(|host| self.hosts.contains(*host)).collect();
        if named.is_empty() { all().collect() } else { named }
    }
}

/// Returns the operation's key with its protection, or `None` if it needs none.
fn judge<'a>(
    model: &Config,
    operation: &'a Operation,
    route: &Routed<'a>,
) -> Result<Option<(&'a Key, &'a Protection)>, Mismatch> {
    let keyed = route.as_ref().ok().copied().filter(|it| it.is_keyed(&operation.method));
    let rules = keyed.and_then(|route| route.idempotency.as_ref());
    let Some(key) = &operation.declared.key else {
        return match (route, rules) {
            (Ok(route), Some(rules)) if rules.needs_key() && rules.mode == Mode::Protect && !operation.declared.is_unsure => {
                Err(Mismatch::Refused(format!(
                    "declares no key, but route `{}` needs one; take the path out of that route, or \
                     add --all-writes if clients send a key",
                    route.name
                )))
            }
            // Without any route, the operation is just not offered here.
            (Err(Some(Code::BadRequest)), _) if operation.pattern.is_ok() => Err(Mismatch::Refused(
                "declares no key, but looks like a protected path; write a route for it before the \
                 protected one"
                    .to_owned(),
            )),
            _ => Ok(None),
        };
    };
    let base = route.as_ref().map_or("", |route| &model.upstream_of(route).rewrite.base_path);
    let wrong = match (route, rules, &operation.pattern) {
        _ if operation.is_below(base) => {
            "the upstream adds its base path, so clients send another path; write `--base-path /`"
                .to_owned()
        }
        (_, Some(rules), _) if rules.mode != Mode::Protect => {
            format!("route `{}` stores no new keys; write `mode: protect`", rules.route)
        }
        (Ok(route), Some(rules), _) if reads(route, rules, operation, key) => {
            return Ok(Some((key, rules)));
        }
        (_, Some(rules), _) => {
            format!("route `{}` doesn't read it there; write `header` or `key.from`", rules.route)
        }
        (Ok(route), ..) if route.watched.is_some() => {
            format!("route `{}` only watches; remove `mode: watch`", route.name)
        }
        (.., Err(mistake)) => {
            format!("its path {}; add a route yourself, and {}", mistake.wrong, mistake.right)
        }
        (Ok(route), ..) => {
            format!("route `{}` only forwards it; add it to a protected route", route.name)
        }
        (Err(_), ..) => "no route accepts it; add it to a protected route".to_owned(),
    };
    Err(Mismatch::Unprotected(format!("has a key in {key}, but {wrong}")))
}

/// Whether no request with the declared key passes unprotected, and some pass.
fn reads(route: &Route, rules: &Protection, operation: &Operation, key: &Key) -> bool {
    let sources = rules.key_from.as_ref().map_or_default(KeySources::names);
    let header = key.header.iter().map(|name| rules.header == **name);
    // A route can have its own names for placeholders.
    let mut placeholders = route.matching.paths.iter().flat_map(PathPattern::placeholders);
    let is_read = |from: &String| match operation.key_segment() {
        Some(at) => {
            placeholders.any(|it| it.1 == at && sources.contains(&format!("path:{}", it.0)))
        }
        None => sources.contains(from),
    };
    let mut places = header.chain(key.from.as_ref().map(is_read));
    if rules.needs_key() { places.any(|is_read| is_read) } else { places.all(|is_read| is_read) }
}

/// A route may ask for more than the API, but its owner should know.
fn stricter(key: &Key, rules: &Protection) -> impl Iterator<Item = String> {
    let (route, limit) = (&rules.route, rules.key.max_length);
    let needs = (rules.needs_key() && !key.required)
        .then(|| format!("its key is optional, but route `{route}` needs one"));
    let longer = key.max_length.filter(|length| *length > limit);
    let longer =
        longer.map(|it| format!("keys have up to {it} bytes, but route `{route}` takes {limit}"));
    needs.into_iter().chain(longer)
}

/// Warns if the route takes the retry of a multipart request for another request.
fn new_boundary(operation: &Operation, rules: &Protection) -> Option<String> {
    let compares_bytes = matches!(rules.recipe.mode, BodyMode::Raw | BodyMode::Json);
    (operation.declared.compares_parts() && compares_bytes).then(|| {
        format!(
            "a multipart retry has a new boundary, so it gets 422; write \
             `fingerprint.body: multipart` in route `{}`",
            rules.route
        )
    })
}

fn lines(texts: impl Iterator<Item = String>) -> String {
    texts.map(|text| visible(&text) + "\n").collect()
}
