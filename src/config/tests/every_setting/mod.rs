//! Changes each setting of a running gateway, and checks what a reload refuses and what operators see.

use std::{collections::BTreeSet, fs, path::Path};

use oncegate_core::settings::Shape;
use oncegate_testing::certificates::Authority;
use serde_json::Value;

use super::support::read_in;
use crate::config::{Setup, fields::FILE};

/// Its first lines explain its rows.
const CHANGES: &str = include_str!("changes.txt");

/// Each secret of the files begins with this, as text or as base64.
const SECRETS: [&str; 2] = ["top-secret", "dG9wLXNlY3JldC"];

fn rows() -> impl Iterator<Item = &'static str> {
    CHANGES.lines().filter(|row| !row.is_empty() && !row.starts_with('#'))
}

fn without_advice(refusal: &str) -> &str {
    let start = refusal.find("; to change that").or_else(|| refusal.find("; a protected path"));
    &refusal[..start.unwrap_or(refusal.len())]
}

/// Applies a change like `/log/level "warn"`.
fn changed(file: &Value, change: &str) -> Value {
    let (pointer, value) = change.split_once(' ').unwrap();
    let (above, name) = pointer.rsplit_once('/').unwrap();
    let mut file = file.clone();
    let section =
        above.split('/').skip(1).fold(&mut file, |value, key| match key.parse::<usize>() {
            Ok(index) => &mut value[index],
            Err(_) => &mut value[key],
        });
    if value == "null" {
        section.as_object_mut().unwrap().remove(name).unwrap();
    } else {
        section[name] = serde_json::from_str(value).unwrap();
    }
    file
}

/// Writes each file of TLS under two names.
fn write_certificates(folder: &Path) {
    let authority = Authority::new();
    let own = authority.sign("gateway", "DNS:gateway");
    let files =
        [("ca", &authority.certificate()), ("own", &own.certificate), ("key", &own.private_key)];
    for (name, file) in files {
        fs::copy(file, folder.join(format!("{name}.pem"))).unwrap();
        fs::copy(file, folder.join(format!("{name}-2.pem"))).unwrap();
    }
}

#[test]
#[ignore = "is slow: run tests/run.sh"]
fn a_reload_refuses_exactly_the_listed_changes_and_no_secret_is_shown() {
    let folder = tempfile::tempdir().unwrap();
    write_certificates(folder.path());
    let read = |file: &Value| -> Setup {
        let setup = read_in(&format!("{file:#}"), &[("TLS", folder.path().to_str().unwrap())]);
        let shown = setup.effective().to_string();
        assert!(!SECRETS.iter().any(|secret| shown.contains(secret)), "{shown}");
        setup
    };
    let mut file: Value = serde_json::from_str(include_str!("running.json")).unwrap();
    let mut running = read(&file);
    let mut wrong = Vec::new();
    for row in rows() {
        if let Some(change) = row.strip_prefix("from ") {
            file = changed(&file, change);
            running = read(&file);
            continue;
        }
        let mut parts = row.split(" => ");
        let refusals = running.needs_restart(&read(&changed(&file, parts.next().unwrap())));
        if !refusals.iter().map(|it| without_advice(it)).eq(parts) {
            wrong.push((row, refusals));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

/// Adds the pointers of the settings at or below `place`. `*` stands for a name or an index.
fn add_settings(shape: &Shape, place: &str, all: &mut BTreeSet<String>) {
    if let Shape::Section(fields) = shape {
        for field in fields.iter().filter(|field| !field.is_planned()) {
            add_settings(&field.shape, &format!("{place}/{}", field.key), all);
        }
    } else if let Shape::Named(fields) = shape {
        add_settings(&Shape::Section(fields), &format!("{place}/*"), all);
    } else if let Shape::List(item) | Shape::Filled(item) = shape {
        // All other lists have one item, without brackets.
        add_settings(item, if place == "/routes" { "/routes/*" } else { place }, all);
    } else if let Shape::AnyOf(shapes) = shape {
        shapes.iter().for_each(|shape| add_settings(shape, place, all));
    } else {
        all.insert(place.to_owned());
    }
}

#[test]
fn each_setting_is_changed() {
    let mut settings = BTreeSet::new();
    add_settings(&Shape::Section(FILE), "", &mut settings);
    assert!(settings.contains("/routes/*/idempotency/probe/answers/status"), "{settings:?}");
    for row in rows().filter(|row| row.starts_with('/')) {
        let steps: Vec<_> = row.split(' ').next().unwrap().split('/').collect();
        settings.retain(|setting| {
            let fits =
                |(at, own)| steps.get(at).is_some_and(|step: &&str| own == "*" || own == *step);
            !setting.split('/').enumerate().all(fits)
        });
    }
    assert!(settings.is_empty(), "add a row to changes.txt for each of {settings:#?}");
}
