//! Generates patterns, for tests. Those of the gateway include this file, too.

use std::sync::LazyLock;

use proptest::{collection::vec, prelude::*, sample::select, test_runner::RngSeed};

use super::PathPattern;

/// Enough paths to tell any two results of [`pattern`] apart.
pub(super) static PATHS: LazyLock<Vec<String>> = LazyLock::new(|| {
    let segments = ["a", "b", ":b", "a:b", "z", "zb", "z:b"];
    let mut paths = vec!["/".to_owned()];
    for first in segments {
        paths.push(format!("/{first}"));
        for second in segments {
            paths.extend([format!("/{first}/{second}"), format!("/{first}/{second}/z")]);
        }
    }
    paths
});

pub(super) fn pattern(is_prefix: bool) -> impl Strategy<Value = PathPattern> {
    const SEGMENTS: &[&str] = &["a", "b", "a:b", "{x}", ":y", "{x}b", "{x}:b"];
    vec(select(if is_prefix { &SEGMENTS[..3] } else { SEGMENTS }), 0..3).prop_map(move |segments| {
        let text = format!("/{}", segments.join("/"));
        if is_prefix { PathPattern::prefix(&text) } else { PathPattern::template(&text).unwrap() }
    })
}

pub(super) fn seeded() -> ProptestConfig {
    let rng_seed = RngSeed::Fixed(7);
    ProptestConfig { failure_persistence: None, rng_seed, ..ProptestConfig::default() }
}
