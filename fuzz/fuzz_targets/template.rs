//! A path template is refused or read, and what is concluded about two of them holds for any path.
//!
//! The input is `<template> <template or prefix> <path>`.

#![no_main]

#[expect(dead_code, reason = "the gateway uses more of it")]
#[path = "../../crates/tower/src/routing/pattern/template.rs"]
mod template;

use libfuzzer_sys::fuzz_target;
use template::PathPattern;

fuzz_target!(|input: &str| {
    let mut words = input.splitn(3, ' ');
    let [one, other, path] = [(); 3].map(|()| words.next().unwrap_or("/"));
    let Ok(one) = PathPattern::template(one) else { return };
    assert!(one.matches(&one.example()) && one.covers(&one));
    let Ok(template) = PathPattern::template(other) else { return };
    for other in [template, PathPattern::prefix(other)] {
        assert_eq!(other.covers(&one), other.matches(&one.example()));
        assert_eq!(other.overlaps(&one), one.overlaps(&other));
        let common = one.intersection(&other);
        let example = common.as_ref().unwrap_or(&other).example();
        for path in [path, &example] {
            let is_common = common.as_ref().is_some_and(|common| common.matches(path));
            assert_eq!(is_common, one.matches(path) && other.matches(path), "{path}");
        }
    }
});
