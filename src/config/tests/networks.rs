//! Checks how `trusted_proxies` reads its networks.

use std::collections::BTreeMap;

use crate::config::Setup;

fn read(network: &str) -> Option<String> {
    let file = format!(
        "listen: {{ address: ':8080', trusted_proxies: ['{network}'] }}\n\
         admin: {{ address: 'localhost:9090' }}\n\
         ledger: {{ kind: embedded, embedded: {{ durability: memory }} }}\n\
         upstreams: {{ api: {{ endpoints: 'http://api' }} }}\n\
         routes: [{{ name: all, match: {{ path_prefix: / }}, upstream: api }}]\n"
    );
    let setup = Setup::parse("x.yaml", file.as_bytes(), &BTreeMap::new()).ok()?;
    Some(setup.config.listen.trusted_proxies.networks[0].to_string())
}

/// Some programs read such a number as octal, and others as decimal.
#[test]
fn a_network_with_leading_zeros_is_refused() {
    assert_eq!(read("10.0.0.0/8").unwrap(), "10.0.0.0/8");
    for wrong in ["010.000.0.0/8", "192.168.001.000/24", "010.0.0.1"] {
        assert_eq!(read(wrong), None, "{wrong}");
    }
}
