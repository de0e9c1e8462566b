//! Refuses files in which a request can get past the keyed route that should protect it.

use std::collections::{BTreeMap, BTreeSet};

use oncegate_core::settings::{MAX_DIAGNOSTICS, Value, one_of};

use crate::config::model::{Config, identity_changes};

/// Routes that a message names at most.
const MAX_NAMED: usize = 3;

pub(super) fn refuse(file: &Value<'_>, config: &Config) {
    let fields = file.get("routes").map_or_default(|routes| routes.items());
    for ((keyed, path), (first, method)) in config.shadows().into_iter().take(MAX_DIAGNOSTICS + 1) {
        if let Some(matching) = fields[keyed].get("match") {
            let paths = matching.get(config.routes[keyed].matching.path_field());
            let matching =
                paths.and_then(|it| it.items().into_iter().nth(path)).unwrap_or(matching);
            let first = written(&fields[first], &["name"]);
            let wrong = format!(
                "never gets a {method} request: `{first}` comes first and passes them on \
                 unprotected"
            );
            matching.error(&wrong, "put this route before it");
        }
    }
    refuse_shared_keys(&fields, config);
    refuse_detours(&fields, config);
    let bypassed = config.bypassed(|route| if route.allows_unprotected { 0 } else { usize::MAX });
    let refused = bypassed.into_iter().enumerate().filter(|(_, keyed)| !keyed.is_empty());
    for (route, keyed) in refused.take(MAX_DIAGNOSTICS + 1) {
        if let Some(matching) = fields[route].get("match") {
            let (wrong, right) = explain(config, &fields, route, &keyed);
            let right = format!("{right}, or allow it with `unprotected: allowed` in this route");
            matching.error(&wrong, &right);
        }
    }
}

fn refuse_detours(fields: &[Value<'_>], config: &Config) {
    for (route, keyed) in config.detours() {
        if !config.routes[route].allows_unprotected
            && let Some(matching) = fields[route].get("match")
        {
            let keyed = written(&fields[keyed], &["name"]);
            let wrong = format!(
                "reaches operations of `{keyed}` through another base path, so one key can run twice"
            );
            let right =
                "use one upstream for both, or allow it with `unprotected: allowed` in this route";
            matching.error(&wrong, right);
        }
    }
}

/// Routes for different hosts don't compare the host, so with the same key one could get the answer
/// of the other.
fn refuse_shared_keys(fields: &[Value<'_>], config: &Config) {
    let ignores_host = |route: usize| {
        let fingerprint = fields[route].get("idempotency").and_then(|it| it.get("fingerprint"));
        fingerprint.and_then(|it| it.get("host")?.text()) == Some("ignore")
    };
    let mut seen: BTreeMap<&str, usize> = BTreeMap::new();
    for (index, route) in config.routes.iter().enumerate() {
        let (Some(rules), Some(host)) = (&route.idempotency, &route.matching.host) else {
            continue;
        };
        let first = *seen.entry(&rules.namespace).or_insert(index);
        if config.routes[first].matching.host.as_ref() == Some(host)
            || ignores_host(first) && ignores_host(index)
        {
            continue;
        }
        if let Some(namespace) = fields[index].get("idempotency").and_then(|it| it.get("namespace"))
        {
            let first = written(&fields[first], &["name"]);
            let wrong = format!(
                "is also the namespace of `{first}`, which has another `host`, so a request could get \
                 the response of the other host"
            );
            let right = "write `fingerprint: { host: ignore }` in both routes if both hosts are the \
                         same API; otherwise write another namespace, but then retries of this \
                         route's earlier requests run again (see docs/operations/rollout-and-upgrades.md)";
            namespace.error(&wrong, right);
        }
    }
}

/// What is wrong with `route`, which takes requests of all the `keyed` ones, and what to write.
fn explain(
    config: &Config,
    fields: &[Value<'_>],
    route: usize,
    keyed: &[usize],
) -> (String, String) {
    let names: Vec<String> =
        keyed.iter().take(MAX_NAMED + 1).map(|&index| written(&fields[index], &["name"])).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let names = if names.len() > MAX_NAMED {
        format!("{} and others", one_of(&names[..MAX_NAMED], "and"))
    } else {
        one_of(&names, "and")
    };
    let requests = format!("requests for {names} that name another `Host` match here");

    let rules = |index: usize| config.routes[index].idempotency.as_ref();
    let changes =
        keyed.iter().filter_map(|&index| Some(identity_changes(rules(route)?, rules(index)?)));
    let changes: BTreeSet<_> = changes.flatten().collect();
    if !changes.is_empty() {
        let fields = one_of(&Vec::from_iter(changes), "and");
        return (
            format!(
                "{requests} and get another {fields}, so one key can run twice on their server"
            ),
            format!("write the same {fields}"),
        );
    }
    let host = |index: usize| config.routes[index].matching.host.as_ref();
    let hosts: BTreeSet<_> = keyed.iter().map(|&index| host(index)).collect();
    let right = match hosts.first() {
        Some(Some(_)) if hosts.len() == 1 && host(route).is_none() => {
            format!("write `host: {}` here too", written(&fields[keyed[0]], &["match", "host"]))
        }
        Some(None) if hosts.len() == 1 => format!("put {names} before this route"),
        Some(_) | None => format!("put {names} before this route, without `host`"),
    };
    let wrong =
        format!("{requests} and reach the same server unprotected, so one key can run twice");
    (wrong, right)
}

/// The value at `path` below `field`, as written in the file.
fn written(field: &Value<'_>, path: &[&str]) -> String {
    let value = path.iter().try_fold(field.clone(), |value, key| value.get(key));
    value.map_or_default(|value| value.shown().trim_matches('`').to_owned())
}
