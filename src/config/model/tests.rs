//! What the router and the checks conclude about routes is what trying every request shows.

use std::collections::{BTreeMap, BTreeSet};

use http::Method;
use oncegate_testing::patterns::{PATHS, pattern, seeded};
use oncegate_tower::routing::{Matcher, pattern::PathPattern};
use proptest::{collection::vec, prelude::*, sample::select};

use super::Config;
use crate::config::{self, Setup};

const HOSTS: [&str; 3] = ["one", "two", "other"];
const METHODS: [Method; 2] = [Method::POST, Method::PATCH];

/// Takes the `match` of each route, and its namespace if it is keyed.
fn file(routes: &[(&str, Option<&str>)]) -> String {
    let routes = routes.iter().enumerate().map(|(index, (matching, namespace))| {
        let rules = namespace.map(|it| format!("idempotency: {{ scope: none, namespace: {it} }}"));
        let rules = rules.unwrap_or_default();
        format!("{{ name: r{index}, upstream: api, match: {{ {matching} }}, {rules} }}")
    });
    format!(
        "listen: {{ address: '127.0.0.1:0' }}\nadmin: {{ address: '127.0.0.1:0' }}\n\
         ledger: {{ kind: embedded, embedded: {{ durability: memory }} }}\n\
         upstreams: {{ api: {{ endpoints: ['http://api'] }} }}\nroutes: [{}]",
        routes.collect::<Vec<_>>().join(",")
    )
}

fn read(routes: &[(&str, Option<&str>)]) -> Config {
    Setup::parse("x.yaml", file(routes).as_bytes(), &BTreeMap::new()).unwrap().config
}

/// Any routes, also those that the reader would refuse.
fn model(name: &'static str) -> impl Strategy<Value = Config> {
    let kinds = read(&[("path: /a", None), ("path: /b", Some("b")), ("path: /c", Some("c"))]);
    let paths = any::<bool>().prop_flat_map(|is_prefix| {
        vec(pattern(is_prefix, PathPattern::prefix, PathPattern::template), 1..3)
    });
    let host = select(&[None, None, Some("one"), Some("two")][..]);
    vec((0..3_usize, host, paths, 0..4_usize), 1..6).prop_map(move |routes| {
        let routes = routes.into_iter().enumerate().map(|(index, (kind, host, paths, method))| {
            let mut route = kinds.routes[kind].clone();
            let methods = METHODS.get(method).map(|method| vec![method.clone()]);
            if let Some((rules, methods)) = route.idempotency.as_mut().zip(methods.clone()) {
                rules.methods = methods;
            }
            route.name = format!("{name}{index}");
            route.matching = Matcher { host: host.map(Into::into), paths: paths.into(), methods };
            route
        });
        Config { routes: routes.collect(), ..kinds.clone() }
    })
}

fn operations() -> impl Iterator<Item = (Method, &'static str)> {
    PATHS.iter().flat_map(|path| METHODS.map(|method| (method, &**path)))
}

/// The first route that matches, and its namespace.
fn first<'a>(
    model: &'a Config,
    host: &str,
    (method, path): &(Method, &str),
) -> Option<(usize, Option<&'a str>)> {
    let index = model.routes.iter().map(|route| &route.matching).position(|it| {
        it.host.as_deref().is_none_or(|own| own == host)
            && it.has_method(method)
            && it.paths.iter().any(|own| own.matches(path))
    })?;
    Some((index, model.routes[index].idempotency.as_ref().map(|rules| &*rules.namespace)))
}

proptest! {
    #![proptest_config(seeded())]

    #[test]
    fn the_index_finds_the_same_routes_as_a_comparison_with_each(model in model("r")) {
        let index = model.match_index();
        for other in model.routes.iter().map(|route| &route.matching) {
            let compared = |holds: fn(&Matcher, &Matcher) -> bool| -> Vec<usize> {
                (0..model.routes.len()).filter(|&at| holds(index.at(at), other)).collect()
            };
            prop_assert_eq!(index.covering(other), compared(Matcher::covers));
            prop_assert_eq!(index.overlapping(other), compared(Matcher::overlaps));
        }
    }

    #[test]
    fn the_first_matching_route_takes_a_request(model in model("r"), host in select(&HOSTS[..])) {
        let finder = model.finder();
        for operation in operations() {
            let found = finder.find(&operation.0, &host.to_uppercase(), operation.1).ok();
            let expected = first(&model, host, &operation).map(|(index, _)| index);
            prop_assert_eq!(found, expected, "{:?}", operation);
        }
    }

    #[test]
    fn a_bypass_is_found_exactly_if_the_host_changes_the_key(model in model("r")) {
        let mut expected = vec![BTreeSet::new(); model.routes.len()];
        for operation in operations() {
            let routes: Vec<_> = HOSTS.iter().filter_map(|it| first(&model, it, &operation)).collect();
            for (route, own) in &routes {
                let others = routes.iter().filter(|(_, other)| other.is_some() && other != own);
                expected[*route].extend(others.map(|it| it.0).filter(|it| own.is_none() || it < route));
            }
        }
        let expected: Vec<_> = expected.into_iter().map(Vec::from_iter).collect();
        prop_assert_eq!(model.bypassed(|_| usize::MAX), expected);
    }

    #[test]
    fn a_change_is_refused_exactly_if_a_retry_would_run_again(old in model("a"), new in model("b")) {
        let runs_again = operations().any(|operation| HOSTS.iter().any(|host| {
            let both = first(&old, host, &operation).zip(first(&new, host, &operation));
            both.is_some_and(|((_, old), (_, new))| old.is_some() && old != new)
        }));
        let conflicts = old.key_rule_set().conflicts(&new.key_rule_set());
        prop_assert_eq!(!conflicts.is_empty(), runs_again, "{:?}", conflicts);
    }
}

#[test]
fn other_spellings_of_a_template_are_protected_or_refused_and_other_operations_pass() {
    let model = read(&[
        ("path: [/orders/search, '/orders/{id}:view', '/{any}']", None),
        (
            "path: [/v2/pay, /pay/:id/refund, /orders/:id, /jobs/:id:cancel, /sms/:id.json]",
            Some("a"),
        ),
        ("path_prefix: /", None),
    ]);
    let finder = model.finder();
    let refused = r"/V2/pay /v2/pay.json /v2/pay/.json /v2/pay/;x /v2/pay/x/..; /v2/pay.a%5Cb /v2\pay
        /v2/pay%3fa/b /pay/1/Refund /pay/1/refund.json /pay/1/refund;x=1 /pay;x/1/refund /pay/1/refund%0a
        /pay/a%2Fb/refund /pay//refund /Pay/a%5Cb/refund /pay\a%252Fb/refund /Pay/%20/refund /Orders/%20
        /Orders/;x /orders\1 /orders/1;:view /jobs/1%3Acancel /jobs/a;b:Cancel /jobs/%20:Cancel
        /jobs/a.b:cancel.json /jobs/1:cancel;x /jobs/a%5Cb:Cancel /sms/1";
    for (paths, route) in [
        ("/orders/search /orders/search/ /orders/A1:view /Health", Some(0)),
        ("/v2/pay/ /pay/A.b;c/refund /pay/a%5Cb/%72efund /orders/Search /jobs/1:cancel", Some(1)),
        (
            "/v2/pay/P1 /pay/A%20b/cancel /pay/a%5Cb/cancel;x /pay/1/refund/2 /jobs/J:view /",
            Some(2),
        ),
        (refused, None),
    ] {
        for path in paths.split_whitespace() {
            assert_eq!(finder.find(&Method::POST, "", path).ok(), route, "{path}");
        }
    }
}

#[test]
fn an_unprotected_route_takes_the_path_of_a_protected_prefix_only_by_naming_it() {
    for (earlier, is_refused) in [
        ("path: /v1/:name", true),
        ("path: /v1/:name, methods: GET", false),
        ("path: [/v1/:name, /v1/charges]", false),
        ("path: /v1/:name/search", false),
    ] {
        let text = file(&[(earlier, None), ("path_prefix: /v1/charges", Some("a"))]);
        let read = Setup::parse("x.yaml", text.as_bytes(), &BTreeMap::new());
        assert_eq!(read.is_err(), is_refused, "{earlier}");
    }
}

#[test]
fn a_warning_names_the_path_of_a_list_that_no_request_reaches() {
    let text = file(&[("path: /orders/:id", None), ("path: [/orders/7, /a/<id>, /b/:id]", None)]);
    let setup = Setup::parse("x.yaml", text.as_bytes(), &BTreeMap::new()).unwrap();
    let warnings = config::render_warnings(&setup.warnings);
    assert!(warnings.contains("path[0]: this path never matches"), "{warnings}");
    assert!(warnings.contains("path[1]: a part of the path looks like a pattern"), "{warnings}");
    assert!(!warnings.contains("path[2]"), "{warnings}");
}

/// What one server does to a path before it routes or forwards it.
const READINGS: [fn(&str) -> String; 9] = [
    |path| percent_encoding::percent_decode_str(path).decode_utf8_lossy().into_owned(),
    |path| path.replace("//", "/"),
    |path| path.replace('\\', "/"),
    |path| path.split('/').map(|it| it.split(';').next().unwrap()).collect::<Vec<_>>().join("/"),
    |path| path.split('?').next().unwrap().to_owned(),
    |path| path.replace(' ', ""),
    str::to_lowercase,
    |path| match path.strip_prefix("//") {
        Some(rest) => format!("/{}", rest.split_once('/').unwrap_or_default().1),
        None => path.to_owned(),
    },
    |path| path.strip_suffix('/').filter(|it| !it.is_empty()).unwrap_or(path).to_owned(),
];

/// What any number of servers in a row can make of a path.
fn readings(path: &str) -> BTreeSet<String> {
    let (mut all, mut open) = (BTreeSet::new(), vec![path.to_owned()]);
    while let Some(path) = open.pop() {
        if all.insert(path.clone()) {
            open.extend(READINGS.map(|read| read(&path)));
        }
    }
    all
}

fn path_with_odd_slashes() -> impl Strategy<Value = String> {
    let separators = &["/", "/", "/", "//", "%2F", "%2f", "%252F", "\\", "%5C"][..];
    let names = &["a", "a", "b", "b", "A", "%2562", "z", "z", "z:b", "", "..", "%252e"][..];
    let ends = &["", "", "", "", "", "", "", "", ";x", ".json", "%20", "%3Fx"][..];
    let segments = vec((select(separators), select(names), select(ends)), 1..5);
    let paths = segments.prop_map(|segments| {
        let path: String = segments.into_iter().flat_map(<[&str; 3]>::from).collect();
        format!("/{}", path.trim_prefix('/'))
    });
    paths.prop_filter("is plain", |it| ["//", "%2F", "%2f"].iter().any(|odd| it.contains(odd)))
}

proptest! {
    #![proptest_config(seeded())]

    #[test]
    #[ignore = "is slow: run tests/run.sh"]
    fn no_reading_of_forwarded_slashes_is_protected_or_has_a_dot_segment(
        mut model in model("r"),
        paths in vec(path_with_odd_slashes(), 40),
    ) {
        let others = read(&[("path: /z/:id/b", Some("z")), ("path_prefix: /", None)]);
        model.routes.extend(others.routes);
        let finder = model.finder();
        for path in paths.iter().filter(|path| finder.find(&Method::POST, "one", path).is_ok()) {
            for reading in readings(path) {
                // Only the last server removes a format, when it has resolved any dot segments.
                for routed in [&reading, reading.trim_end_matches(".json")] {
                    let (_, namespace) = first(&model, "one", &(Method::POST, routed)).unwrap();
                    prop_assert_eq!(namespace, None, "{} as {}", path, routed);
                }
                prop_assert!(!reading.split('/').any(|it| matches!(it, "." | "..")), "{}", path);
            }
        }
    }
}

#[test]
fn odd_slashes_pass_below_an_earlier_prefix_but_not_to_another_host() {
    let model = read(&[("path_prefix: /files", None), ("path_prefix: /", Some("a"))]);
    assert_eq!(model.finder().find(&Method::POST, "", "/files//a%2Fb"), Ok(0));
    let mut open = read(&[
        ("host: one, path: /pay", Some("a")),
        ("host: two, path: /refund", Some("b")),
        ("path_prefix: /, methods: GET", None),
    ]);
    open.routes[2].matching.methods = None;
    assert_eq!(open.finder().find(&Method::POST, "one", "//two/other"), Ok(2));
    assert!(open.finder().find(&Method::POST, "one", "//two/refund").is_err());
}

#[test]
fn an_upstream_is_not_the_gateway_itself() {
    for (listen, endpoint, is_own) in [
        ("127.0.0.1:8080", "127.0.0.1:8080/v1", true),
        ("127.0.0.1:80", "LocalHost", true),
        ("127.0.0.1:8080", "0.0.0.0:8080", true),
        ("0.0.0.0:8080", "127.0.0.2:8080", true),
        ("[::]:8080", "[::1]:8080", true),
        ("10.0.0.7:8080", "10.0.0.7:8080", true),
        ("10.0.0.7:8080", "localhost:8080", false),
        ("127.0.0.1:8080", "127.0.0.2:8080", false),
        ("127.0.0.1:8080", "127.0.0.1:8081", false),
        ("0.0.0.0:8080", "[::1]:8080", false),
        ("0.0.0.0:8080", "api:8080", false),
    ] {
        let text = file(&[("path: /a", None)]).replacen("127.0.0.1:0", listen, 1);
        let text = text.replace("//api", &format!("//{endpoint}"));
        let read = Setup::parse("x.yaml", text.as_bytes(), &BTreeMap::new());
        assert_eq!(read.is_err(), is_own, "{listen} {endpoint}");
    }
}
