//! Checks that the limits of a file lend only if it leaves them out.

use std::collections::BTreeMap;

use oncegate_tower::common::Lending;

use crate::config::Setup;

const WRITTEN: &str =
    "max_in_flight_per_scope: 1000, buffered_bodies: 512MiB, buffered_bodies_per_scope: 128MiB";

fn file(limits: &str) -> String {
    format!(
        "listen: {{ address: ':8080' }}\n\
         admin: {{ address: 'localhost:9090' }}\n\
         ledger: {{ kind: embedded, embedded: {{ durability: memory }} }}\n\
         limits: {{ {limits} }}\n\
         upstreams: {{ api: {{ endpoints: 'http://api', request_timeout: 30s }} }}\n\
         routes: [{{ name: all, match: {{ path_prefix: / }}, upstream: api }}]\n"
    )
}

fn read(text: &str) -> Setup {
    Setup::parse("x.yaml", text.as_bytes(), &BTreeMap::new()).unwrap()
}

#[test]
fn written_limits_stay_fixed_in_the_effective_configuration() {
    let written = read(&file(WRITTEN));
    assert_ne!(read(&file("")).lending, Lending::default());
    assert_eq!(written.lending, Lending::default());
    assert_eq!(read(&written.effective().to_string()).config, written.config);
}

#[test]
fn a_reload_notices_that_a_default_limit_is_now_written() {
    let before = read(&file("max_in_flight: 10000"));
    let after = read(&file("max_in_flight: 10000, max_in_flight_per_scope: 1000"));
    assert!(!before.is_unchanged_in(&after));
}
