//! Judges one route after the other, and writes the results.

use std::{collections::BTreeMap, path::Path};

use super::{
    export::{self, Sources},
    judge::Case,
    list::{Key, List},
    orders::Orders,
    periods::{Millis, SECOND},
    plan::{Blank, Plan, Route},
    report::{self, DO_NOT_FILTER},
    results::{PROVIDER_ONLY, RELEASE, RELEASE_5XX, RESOLVE, Results},
    window::Window,
};
use crate::admin::types::{self, State};

pub(crate) struct Run<'a> {
    pub(crate) plan: &'a Plan,
    pub(crate) sources: &'a Sources,
    pub(crate) window: Window,
    pub(crate) folder: &'a Path,
}

#[derive(Debug, Default)]
pub(crate) struct Outcome {
    /// Each is some lines about one subject.
    pub(crate) paragraphs: Vec<Vec<String>>,
    /// Why some routes were not judged.
    pub(crate) errors: Vec<String>,
    /// The times whose stored 5xx had expired.
    pub(crate) gaps: Vec<String>,
    /// Whether a doubt has kept a route from releasing keys.
    pub(crate) has_withheld: bool,
    /// The files for `keys resolve` and `keys release` that have keys.
    pub(crate) filled: Vec<&'static str>,
}

/// The text of a `reconcile.yaml` to fill in.
pub(crate) fn blank_file(
    blank: &Blank,
    sources: &Sources,
    needs_timeouts: bool,
) -> Result<String, String> {
    let exports =
        sources.all().iter().map(|source| Ok((&*source.name, export::columns(&source.files[0])?)));
    Ok(blank.write(&exports.collect::<Result<Vec<_>, String>>()?, needs_timeouts))
}

// === impl Run ===

impl Run<'_> {
    /// Finds the mistakes in the command line, and returns an empty list for the keys.
    pub(crate) fn prepare(&self) -> Result<List, String> {
        let names = self.plan.export_names();
        if let Some(other) =
            self.sources.all().iter().find(|source| !names.contains(&&*source.name))
        {
            return Err(format!(
                "no route has the export `{}`; the file has {}",
                other.name,
                names.join(", ")
            ));
        }
        if self.sources.all().is_empty() {
            return Err(format!(
                "name the exports, like `--export {0}={0}.csv --rows {0}=5210`",
                names[0]
            ));
        }
        let mut references: Vec<_> =
            self.plan.routes.iter().map(|route| route.reference.clone()).collect();
        references.sort_unstable();
        references.dedup();
        Ok(List::new(references))
    }

    /// `served` are the gateway's routes. It is empty if no gateway was asked.
    pub(crate) fn finish(
        &self,
        mut list: List,
        served: &[types::Route],
    ) -> Result<Outcome, String> {
        list.sort();
        self.window.check(&list.keys)?;
        let unjudged = self.routes_beyond_the_file(&list, Key::is_open);
        self.check_names(&list, served)?;
        let (mut outcome, mut results) =
            (Outcome::default(), Results::new(self.plan.export_names()));
        let (mut has_releases, mut has_judged, mut reference) = (false, false, None);
        for route in &self.plan.routes {
            if reference.replace(&route.reference) != Some(&route.reference) {
                list.use_reference(&route.reference);
            }
            let (orders, name) = (Orders::new(&list), list.names.find(&route.name));
            let mut own = Vec::from_iter(&list.keys);
            own.retain(|key| key.route == name);
            let timeout = if own.is_empty() { 0 } else { timeout_of(route, served)? };
            let case = Case {
                plan: self.plan,
                route,
                orders: &orders,
                own: &own,
                timeout,
                window: self.window,
            };
            let summary = case.judge(self.sources, |judged| results.add(&list, route, &judged));

            let has_keys = summary.unknown + summary.stored_5xx > 0;
            let wants_releases = has_keys && route.why_no_releases().is_none();
            has_judged |= has_keys && summary.error.is_none();
            has_releases |= wants_releases && summary.doubts.is_empty();
            outcome.has_withheld |= wants_releases && !summary.doubts.is_empty();
            outcome
                .gaps
                .extend(self.window.gap(&own).map(|gap| format!("route {}: {gap}", route.name)));
            outcome.paragraphs.push(report::of_route(route, &summary));
            outcome.errors.extend(summary.error);
        }
        if !has_judged && !outcome.errors.is_empty() {
            return Err(format!(
                "{}\nNothing was written. {DO_NOT_FILTER}",
                outcome.errors.join("\n")
            ));
        }
        results.write(self.folder, has_releases)?;
        outcome.paragraphs.extend([
            report::of_other_routes(&unjudged),
            report::of_files(&results, self.folder, has_releases),
            report::of_blind_spots(&results),
        ]);
        let Results { resolve, release, release_5xx, provider_only, .. } = &results;
        let files = [
            (RESOLVE, resolve),
            (RELEASE, release),
            (RELEASE_5XX, release_5xx),
            (PROVIDER_ONLY, provider_only),
        ];
        outcome
            .filled
            .extend(files.iter().filter(|(_, rows)| !rows.is_empty()).map(|(name, _)| name));
        Ok(outcome)
    }

    /// The routes that the file lacks, each with the number of its keys in the window that count.
    fn routes_beyond_the_file(
        &self,
        list: &List,
        counts: impl Fn(&Key) -> bool,
    ) -> Vec<(String, usize)> {
        let mut routes = BTreeMap::<_, usize>::new();
        for key in list.keys.iter().filter(|key| counts(key) && self.window.has(key)) {
            *routes.entry(list.text(key.route)).or_default() += 1;
        }
        routes.retain(|name, _| self.plan.routes.iter().all(|route| route.name != *name));
        routes.into_iter().map(|(name, count)| (name.to_owned(), count)).collect()
    }

    /// After a day without payments, a route has no keys. A mistyped name or the wrong ledger looks the same.
    fn check_names(&self, list: &List, served: &[types::Route]) -> Result<(), String> {
        let has_keys = |route: &Route| {
            let name = list.names.find(&route.name);
            list.keys.iter().any(|key| key.route == name)
        };
        let has_payments = self.sources.all().iter().any(|source| source.rows != Some(0));
        let is_wrong_list = has_payments && !self.plan.routes.iter().any(has_keys);
        let has_other_keys = !self
            .routes_beyond_the_file(list, |key| key.is_open() || key.state == State::InProgress)
            .is_empty();
        for route in self.plan.routes.iter().filter(|route| !has_keys(route)) {
            let is_served = served.iter().any(|other| other.name == route.name);
            if is_wrong_list || !is_served && (has_other_keys || !served.is_empty()) {
                return Err(format!(
                    "there is no key of the route {}; check its name, and the gateway or the list",
                    route.name
                ));
            }
        }
        Ok(())
    }
}

/// The longer one of the gateway's and the file's.
fn timeout_of(route: &Route, served: &[types::Route]) -> Result<Millis, String> {
    let seconds = served
        .iter()
        .find(|other| other.name == route.name)
        .and_then(|it| it.request_timeout_seconds);
    let of_gateway =
        seconds.and_then(|seconds| u32::try_from(seconds).ok()).map(|it| Millis::from(it) * SECOND);
    of_gateway.max(route.request_timeout).ok_or_else(|| {
        format!("the gateway doesn't name the timeout of the route {}; add that route's `request_timeout` to the file", route.name)
    })
}
