//! Generates the path patterns of routes.

use std::{fmt::Debug, sync::LazyLock};

use proptest::{collection::vec, prelude::*, sample::select, test_runner::RngSeed};

/// Enough paths to tell any two results of [`pattern`] apart.
pub static PATHS: LazyLock<Vec<String>> = LazyLock::new(|| {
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

/// Generates a `path_prefix` or a `path`, and parses it with one of the two functions. The unit tests
/// of the layer have another `PathPattern` than this crate sees.
pub fn pattern<P: Debug, E: Debug>(
    is_prefix: bool,
    prefix: fn(&str) -> P,
    template: fn(&str) -> Result<P, E>,
) -> impl Strategy<Value = P> {
    const SEGMENTS: &[&str] = &["a", "b", "a:b", "{x}", ":y", "{x}b", "{x}:b"];
    vec(select(if is_prefix { &SEGMENTS[..3] } else { SEGMENTS }), 0..3).prop_map(move |segments| {
        let text = format!("/{}", segments.join("/"));
        if is_prefix { prefix(&text) } else { template(&text).unwrap() }
    })
}

pub fn seeded() -> ProptestConfig {
    let rng_seed = RngSeed::Fixed(7);
    ProptestConfig { failure_persistence: None, rng_seed, ..ProptestConfig::default() }
}
