//! Takes each pair of route features through ten situations, and counts the effects at the API.
//!
//! [`features`] has one row for each feature. The expectations come from the manual, not from the code.

mod api;
mod faults;
mod features;
mod manual;
mod outage;
mod payment;
mod releases;
mod requests;
mod route;
mod scene;
mod situations;
mod world;

use std::{
    collections::BTreeSet,
    env,
    num::NonZero,
    panic::{AssertUnwindSafe, catch_unwind},
    thread,
    time::Duration,
};

use oncegate_core::telemetry::capture;
use parking_lot::Mutex;
use serde_json::Value;
use tokio::{runtime::Builder, time::timeout};

use self::{
    features::{FEATURES, WITHOUT_ROW},
    route::{Route, is_within},
    situations::{Failure, RELOAD},
};
use crate::config::schema;

/// The pairs that a gateway refuses. Never add one that a release accepts, because its file would no longer start.
const REFUSED: &str = include_str!("refused.txt");

/// With it, a failure also shows the gateway's log.
const ONLY_PAIR: &str = "ONCEGATE_TEST_PAIR";
const ONLY_SITUATION: &str = "ONCEGATE_TEST_SITUATION";

/// In paused time. No pair takes that long, unless something waits for ever.
const MAX_TIME: Duration = Duration::from_mins(5);

/// Further failures are only named.
const MAX_SHOWN: usize = 10;

fn pairs() -> impl Iterator<Item = Route> {
    let with_later = |(index, one)| FEATURES[index + 1..].iter().map(move |other| [one, other]);
    FEATURES.iter().enumerate().flat_map(with_later).filter_map(Route::of)
}

fn is_refused(route: &Route) -> bool {
    let name = route.name();
    REFUSED.lines().any(|line| line == name)
}

/// Returns the title and the details of each failure.
fn play(route: &Route, only: Option<&str>) -> Vec<(String, String)> {
    let runtime = Builder::new_current_thread().enable_all().start_paused(true).build().unwrap();
    let playing =
        async { timeout(MAX_TIME, Box::pin(situations::play(route.clone(), only))).await };
    let failed = |text: &str| vec![Failure { situation: "", text: text.to_owned() }];
    let failures = match catch_unwind(AssertUnwindSafe(|| runtime.block_on(playing))) {
        Ok(failures) => failures.unwrap_or_else(|_elapsed| failed("it doesn't end")),
        Err(_panic) => failed("it has panicked, with a message above"),
    };
    let describe = |Failure { situation, text }| {
        let (name, earlier) = (route.name(), route.earlier());
        let earlier = if situation == RELOAD && earlier != *route {
            format!("\nBefore the reload:\n{}", earlier.file())
        } else {
            String::new()
        };
        let details = format!(
            "{text}\n\nThe file:\n{}{earlier}\nTo repeat it:\n\
             {ONLY_PAIR}='{name}' {ONLY_SITUATION}='{situation}' cargo test --locked --lib each_pair_of -- --ignored",
            route.file()
        );
        (format!("{name}, {situation}: {}", text.lines().next().unwrap_or_default()), details)
    };
    failures.into_iter().map(describe).collect()
}

#[test]
#[ignore = "is slow: run tests/run.sh"]
fn each_pair_of_features_keeps_the_promises_in_each_situation() {
    let chosen = |variable| env::var(variable).ok().filter(|value| !value.is_empty());
    let (pair, situation) = (chosen(ONLY_PAIR), chosen(ONLY_SITUATION));
    assert!(situation.as_deref().is_none_or(situations::is_situation), "no such situation");
    let is_chosen = |route: &Route| pair.as_ref().is_none_or(|pair| *pair == route.name());
    let routes: Vec<_> = pairs().filter(|route| !is_refused(route) && is_chosen(route)).collect();
    assert!(!routes.is_empty(), "no such pair");
    check(routes, situation.as_deref(), pair.is_some());
}

#[test]
fn each_feature_keeps_the_promises_in_one_pair() {
    let accepted: Vec<_> = pairs().filter(|route| !is_refused(route)).collect();
    let mut missing: BTreeSet<_> = FEATURES.iter().map(|feature| feature.name).collect();
    let mut sample = Vec::new();
    // Pairs of two missing features come first, which keeps the sample small.
    for wanted in [2, 1] {
        for route in &accepted {
            let names = route.features.map(|feature| feature.name);
            if names.iter().filter(|name| missing.contains(*name)).count() == wanted {
                missing.retain(|name| !names.contains(name));
                sample.push(route.clone());
            }
        }
    }
    assert!(missing.is_empty(), "these features are in no pair: {missing:?}");
    check(sample, None, false);
}

/// Plays the routes on all CPU cores.
fn check(routes: Vec<Route>, situation: Option<&str>, is_logged: bool) {
    let (routes, failures) = (Mutex::new(routes), Mutex::new(Vec::new()));
    let next = || routes.lock().pop();
    thread::scope(|scope| {
        for _ in 0..thread::available_parallelism().map_or(1, NonZero::get) {
            scope.spawn(|| {
                let log = tracing_subscriber::fmt().without_time().with_test_writer();
                let _logging = is_logged.then(|| capture::start(&log.finish().into()));
                while let Some(route) = next() {
                    let found = play(&route, situation);
                    failures.lock().extend(found);
                }
            });
        }
    });

    let mut failures = failures.into_inner();
    failures.sort();
    for (title, details) in failures.iter().take(MAX_SHOWN) {
        println!("==== {title}\n{details}\n");
    }
    let titles: Vec<_> = failures.iter().map(|(title, _)| title.as_str()).collect();
    assert!(titles.is_empty(), "{} failures:\n{}", titles.len(), titles.join("\n"));
}

/// If any other pair is refused, it fails the test of each pair.
#[test]
fn each_pair_that_is_left_out_is_refused() {
    for name in REFUSED.lines() {
        let route = pairs().find(|route| route.name() == name);
        let is_refused = route.is_some_and(|route| world::read(&route).is_err());
        assert!(is_refused, "remove this line from refused.txt: {name}");
    }
}

/// Adds the settings below `name`, and each word but the default, like `mode: watch`.
fn collect(name: &str, schema: &Value, default: &Value, found: &mut BTreeSet<String>) {
    let each = |member| schema[member].as_array().into_iter().flatten();
    for word in each("enum").filter(|word| *word != default) {
        found.insert(format!("{name}: {}", word.as_str().unwrap()));
    }
    each("anyOf").for_each(|shape| collect(name, shape, default, found));
    for (field, schema) in schema["properties"].as_object().into_iter().flatten() {
        let name = if name.is_empty() { field.clone() } else { format!("{name}.{field}") };
        collect(&name, schema, &schema["default"], found);
        found.insert(name);
    }
}

#[test]
fn each_setting_of_a_route_has_a_row_or_a_reason() {
    let (schema, mut settings) = (schema().parse::<Value>().unwrap(), BTreeSet::new());
    let section = &schema["properties"]["routes"]["items"]["properties"]["idempotency"];
    collect("", section, &Value::Null, &mut settings);
    let stale: Vec<_> = WITHOUT_ROW.iter().filter(|(name, _)| !settings.contains(*name)).collect();
    assert!(stale.is_empty(), "these are no settings: {stale:?}");

    let has_row = |setting: &str| {
        let mut rows = FEATURES.iter().flat_map(|feature| feature.settings);
        rows.any(|(name, value)| is_within(name, setting) || format!("{name}: {value}") == setting)
    };
    let has_reason = |setting: &str| WITHOUT_ROW.iter().any(|(name, _)| *name == setting);
    settings.retain(|setting| !has_row(setting) && !has_reason(setting));
    assert!(settings.is_empty(), "add a row or a reason to features.rs: {settings:?}");
}
