//! A small valid file, and ways to change it.

use std::collections::BTreeMap;

use oncegate_tower::idempotency::Protection;

use crate::config::{self, Setup};

/// Only the required fields.
pub(super) const MINIMAL: &str = "\
listen: { address: '127.0.0.1:8080' }
admin: { address: '127.0.0.1:9090' }
ledger: { kind: embedded, embedded: { path: ledger.redb } }
upstreams:
  payments: { endpoints: ['http://127.0.0.1:9000'] }
routes:
  - name: charges
    match: { path_prefix: /v1/charges }
    upstream: payments
    idempotency: { scope: [X-Api-Key] }
";

pub(super) fn environment(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

pub(super) fn read(text: &str) -> Setup {
    read_in(text, &[])
}

pub(super) fn read_in(text: &str, pairs: &[(&str, &str)]) -> Setup {
    match Setup::parse("x.yaml", text.as_bytes(), &environment(pairs)) {
        Ok(setup) => setup,
        Err(errors) => panic!("{}\n{text}", config::render_errors(&errors)),
    }
}

/// The smallest file with more fields in its `idempotency` block.
pub(super) fn with_rules(fields: &str) -> Protection {
    rules_of(read(&MINIMAL.replace("[X-Api-Key] }", &format!("[X-Api-Key], {fields} }}"))))
}

pub(super) fn rules_of(mut setup: Setup) -> Protection {
    setup.config.routes.remove(0).idempotency.unwrap()
}
