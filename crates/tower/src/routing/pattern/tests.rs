//! Patterns and their tree agree with trying every path.

use oncegate_testing::patterns::{PATHS, pattern, seeded};
use proptest::{collection::vec, prelude::*};

use super::*;

#[test]
fn a_prefix_is_whole_segments() {
    let starts_with = |path: &str, prefix: &str| PathPattern::prefix(prefix).matches(path);
    assert!(starts_with("/v1/charges", "/v1/charges"));
    assert!(starts_with("/v1/charges/x", "/v1/charges"));
    assert!(starts_with("/v1/charges/", "/v1/charges"));
    assert!(!starts_with("/v1/charges-old", "/v1/charges"));
    assert!(!starts_with("/V1/charges", "/v1/charges"));
    assert!(starts_with("/anything", ""));
}

#[test]
fn a_template_matches_whole_paths_with_a_value_for_each_placeholder() {
    for (template, matched, others) in [
        ("/", "/", "/a *"),
        ("/pay/", "/pay /pay/", "/pay/1 /pays /"),
        ("/pay/{id}/refund", "/pay/1/refund /pay/é/refund/", "/pay//refund /pay/1/2/refund /pay/1"),
        ("/pay/:pay-id", "/pay/1", "/pay /pay/ /pay/1/2"),
        ("/{job.id}:cancel", "/1:cancel /a:b:cancel", "/:cancel /1 /1:cancels"),
        ("/:id.json", "/1.json", "/.json /1"),
    ] {
        let pattern = PathPattern::template(template).unwrap();
        assert!(matched.split(' ').all(|path| pattern.matches(path)), "{template}");
        assert!(!others.split(' ').any(|path| pattern.matches(path)), "{template}");
    }
}

#[test]
fn notations_that_mean_something_else_in_other_routers_are_refused() {
    let long = format!("{} /{}", "/a".repeat(65), "a".repeat(2048));
    let others = r"pay /{ /} /{} /: /v{n} /{a}.{b} /{{a}} /* /{*rest} /{rest...} /{proxy+} /{id:int}
        /{name=a/b} /:id? /:id+ /:id(\d+) /a//b // /a/.. /a?b /%61 /é";
    for text in others.split_whitespace().chain(long.split(' ')) {
        assert!(PathPattern::template(text).is_err(), "{text}");
    }
    assert!(PathPattern::template(&"/a".repeat(64)).is_ok());
}

proptest! {
    #![proptest_config(seeded())]

    #[test]
    fn comparisons_and_the_tree_agree_with_trying_every_path(
        patterns in vec(any::<bool>().prop_flat_map(|is_prefix| {
            pattern(is_prefix, PathPattern::prefix, PathPattern::template)
        }), 6),
    ) {
        let mut tree = PathTree::default();
        for (index, pattern) in patterns.iter().enumerate() {
            tree.insert(pattern, index);
        }
        for path in &*PATHS {
            let mut found = Vec::new();
            tree.matching(path, &mut |index| found.push(index));
            found.sort_unstable();
            let matching: Vec<_> = (0..6).filter(|&it| patterns[it].matches(path)).collect();
            prop_assert_eq!(found, matching);
        }
        let paths = |it: &PathPattern| -> Vec<_> { PATHS.iter().filter(|path| it.matches(path)).collect() };
        for one in &patterns {
            let own = paths(one);
            for (index, other) in patterns.iter().enumerate() {
                let both: Vec<_> = own.iter().copied().filter(|path| other.matches(path)).collect();
                prop_assert_eq!(other.covers(one), both == own);
                prop_assert_eq!(other.overlaps(one), !both.is_empty());
                prop_assert!(both.is_empty() || tree.near(one).contains(&index));
                prop_assert_eq!(one.intersection(other).as_ref().map_or_default(paths), both);
            }
        }
    }

    #[test]
    fn a_text_is_refused_or_matches_its_own_example(text in r"(/(\{a\}|[a:.{}%é]){0,3}){1,3}") {
        if let Ok(pattern) = PathPattern::template(&text) {
            prop_assert!(pattern.matches(&pattern.example()));
        }
    }
}
