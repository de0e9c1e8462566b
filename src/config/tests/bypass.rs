//! No `Host` leads a request past a keyed route: a file with such routes is refused.

use std::{collections::BTreeMap, fmt::Write as _};

use proptest::prelude::*;

use crate::config::{self, Setup};

const HOSTS: [Option<&str>; 3] = [None, Some("a.test"), Some("b.test")];
const PREFIXES: [&str; 5] = ["/", "/v1", "/v1/charges", "/v1/charges/x", "/v2"];
const METHODS: [&[&str]; 4] = [&[], &["POST"], &["PUT", "POST"], &["GET"]];
/// `one` and `two` are one server.
const UPSTREAMS: [&str; 3] = ["one", "two", "other"];
const NAMESPACES: [Option<&str>; 3] = [None, Some("n"), Some("m")];

/// Indices into the constants above.
type Route = [usize; 5];

fn any_routes() -> impl Strategy<Value = Vec<Route>> {
    let route = (0..3_usize, 0..5_usize, 0..4_usize, 0..3_usize, 0..3_usize).prop_map(
        |(host, prefix, methods, upstream, rules)| [host, prefix, methods, upstream, rules],
    );
    proptest::collection::vec(route, 1..6)
}

fn text(routes: &[Route]) -> String {
    let mut text = "\
listen: { address: '127.0.0.1:8080' }
admin: { address: '127.0.0.1:9090' }
ledger: { kind: embedded, embedded: { durability: memory } }
upstreams:
  one: { endpoints: ['http://10.0.0.7', 'http://localhost:9000'] }
  two: { endpoints: ['http://127.0.0.1:9000'] }
  other: { endpoints: ['http://127.0.0.1:9001'] }
routes:
"
    .to_owned();
    for (number, &[host, prefix, methods, upstream, rules]) in routes.iter().enumerate() {
        write!(text, "  - name: r{number}\n    match: {{ path_prefix: {}", PREFIXES[prefix])
            .unwrap();
        if let Some(host) = HOSTS[host] {
            write!(text, ", host: {host}").unwrap();
        }
        if !METHODS[methods].is_empty() {
            write!(text, ", methods: [{}]", METHODS[methods].join(", ")).unwrap();
        }
        writeln!(text, " }}\n    upstream: {}", UPSTREAMS[upstream]).unwrap();
        if let Some(namespace) = NAMESPACES[rules] {
            writeln!(text, "    idempotency: {{ scope: none, namespace: {namespace} }}").unwrap();
        }
    }
    text
}

/// The server and the namespace that a request gets. `None` if no route matches.
fn led(
    routes: &[Route],
    host: &str,
    path: &str,
    method: &str,
) -> Option<(bool, Option<&'static str>)> {
    let route = routes.iter().find(|&&[own, prefix, methods, ..]| {
        let (prefix, methods) = (PREFIXES[prefix], METHODS[methods]);
        HOSTS[own].is_none_or(|own| own == host)
            && (prefix == "/" || path == prefix || path.starts_with(&format!("{prefix}/")))
            && (methods.is_empty() || methods.contains(&method))
    });
    let &[_, _, methods, upstream, rules] = route?;
    let is_keyed =
        if METHODS[methods].is_empty() { matches!(method, "POST" | "PATCH") } else { true };
    Some((UPSTREAMS[upstream] == "other", NAMESPACES[rules].filter(|_| is_keyed)))
}

/// Whether one server gets the same request with different protection for two hosts.
fn is_bypassed(routes: &[Route]) -> bool {
    let hosts = ["a.test", "b.test", "c.test"];
    let mut requests =
        PREFIXES.iter().flat_map(|path| ["POST", "PATCH", "PUT", "GET"].map(|it| (path, it)));
    requests.any(|(path, method)| {
        let led = hosts.map(|host| led(routes, host, path, method));
        led.iter().flatten().any(|(server, namespace)| {
            let others = led.iter().flatten().filter(|(other, _)| other == server);
            namespace.is_some() && others.into_iter().any(|(_, other)| other != namespace)
        })
    })
}

/// Whether a keyed route never gets one of its methods, because an earlier route forwards it
/// unprotected.
fn is_shadowed(routes: &[Route]) -> bool {
    routes.iter().enumerate().any(|(number, &[host, prefix, methods, upstream, rules])| {
        let keyed = if METHODS[methods].is_empty() { &["POST", "PATCH"] } else { METHODS[methods] };
        NAMESPACES[rules].is_some()
            && keyed.iter().any(|method| {
                let host = HOSTS[host].unwrap_or("c.test");
                let earlier = led(&routes[..number], host, PREFIXES[prefix], method);
                earlier == Some((UPSTREAMS[upstream] == "other", None))
            })
    })
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(400) })]

    #[test]
    #[ignore = "is slow: run tests/run.sh"]
    fn a_file_is_refused_if_and_only_if_a_request_can_get_past_its_keyed_route(
        routes in any_routes(),
    ) {
        let text = text(&routes);
        let errors = match Setup::parse("x.yaml", text.as_bytes(), &BTreeMap::new()) {
            Ok(_) => String::new(),
            Err(errors) => config::render_errors(&errors),
        };
        let says = |words| errors.contains(words);
        prop_assert_eq!(says("one key can run twice"), is_bypassed(&routes), "{}{}", text, errors);
        prop_assert_eq!(says("never gets a"), is_shadowed(&routes), "{}{}", text, errors);
    }
}

#[test]
fn a_route_for_all_hosts_behind_a_keyed_one_for_one_host_is_refused() {
    let example =
        include_str!("../../../config/payments.yaml").replace("${ONCEGATE_ADMIN_TOKEN}", "a");
    assert!(Setup::parse("x.yaml", example.as_bytes(), &BTreeMap::new()).is_ok());
    let open = example.replace("{ host: api.example.com, path_prefix: / }", "{ path_prefix: / }");
    let errors = Setup::parse("x.yaml", open.as_bytes(), &BTreeMap::new()).unwrap_err();
    let fields: Vec<&str> = errors.iter().map(config::ConfigError::field).collect();
    assert_eq!(fields, ["routes[3].match"]);
    let confirmed =
        open.replace("{ path_prefix: / }", "{ path_prefix: / }\n    unprotected: allowed");
    assert!(Setup::parse("x.yaml", confirmed.as_bytes(), &BTreeMap::new()).is_ok());
}
