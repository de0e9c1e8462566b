//! Parameters of the query and fields of a form that a retry may change.

use super::*;
use crate::domain::Part;

const FORM: &str = "application/x-www-form-urlencoded; charset=utf-8";

fn ignoring(body: BodyMode) -> Arc<Recipe> {
    let fields = vec!["query:ts".to_owned(), "form:auth[sig]".to_owned()];
    Arc::new(Recipe::new(body, Vec::new(), true).ignoring(fields))
}

fn query(text: &str) -> Subject {
    Subject { query: Some(text.into()), ..subject("") }
}

fn form(text: &'static str) -> Subject {
    with(subject(text), "content-type", FORM)
}

#[test]
fn only_the_named_parameters_may_change() {
    let (recipe, first) = (ignoring(BodyMode::Raw), query("a=1&ts=1&b=2"));
    for retry in ["a=1&ts=2&b=2", "ts&a=1&b=2&ts=3", "a=1&b=2", "a=1&b=2&%74s=%"] {
        assert!(same(&recipe, &first, &query(retry)), "{retry}");
    }
    for other in ["a=2&b=2", "b=2&a=1", "a=1b=2", "a=1&b=2&TS=1", "a=1&b=2&tsx", "a=1&b=2&ts=1;a=9"]
    {
        assert!(!same(&recipe, &first, &query(other)), "{other}");
    }
    assert!(same(&recipe, &query("ts=1"), &subject("")));
    assert!(!same(&recipe, &query("auth[sig]=1"), &query("auth[sig]=2")));
}

#[test]
fn fields_are_ignored_only_in_a_body_that_says_that_it_is_a_form() {
    let (one, two) = ("a=1&auth[sig]=1&b=2", "a=1&b=2&auth%5Bsig%5D=2");
    for mode in [BodyMode::Raw, BodyMode::Form] {
        let recipe = ignoring(mode);
        assert!(same(&recipe, &form(one), &form(two)));
        assert!(!same(&recipe, &form(one), &form("a=1&b=3")));
        assert!(!same(&recipe, &form("ts=1"), &form("ts=2")));
        assert_eq!(same(&recipe, &form(one), &form("b=2&a=1")), mode == BodyMode::Form);
        assert!(!same(&recipe, &subject(one), &subject(two)));
        for (name, value) in [("content-encoding", "gzip"), ("content-type", "text/plain")] {
            assert!(!same(&recipe, &with(form(one), name, value), &with(form(two), name, value)));
        }
    }
}

#[test]
fn each_body_mode_keeps_its_meaning() {
    assert!(!same(&ignoring(BodyMode::Raw), &subject("{}"), &subject("\u{feff}{}")));
    let json =
        Arc::new(Arc::unwrap_or_clone(ignoring(BodyMode::Json)).ignoring(vec!["/at".to_owned()]));
    assert!(same(&json, &subject(r#"{"at":1}"#), &subject("\u{feff}{ }")));
    assert!(!same(&json, &subject(r#"{"query:ts":1}"#), &subject("{}")));
}

#[test]
fn an_ignored_parameter_is_never_named_as_the_difference() {
    let (recipe, first) = (ignoring(BodyMode::Raw), query("ts=1"));
    let mut stored = first.fingerprint(&recipe);
    stored.outline = Some(first.outline(&recipe));
    assert_eq!(stored.difference(&Subject { body: "b".into(), ..query("ts=2") }), Some(Part::Body));
}

#[test]
fn only_recipes_that_ignore_fields_are_closed_to_earlier_releases() {
    let plain = Recipe::new(BodyMode::Form, Vec::new(), true);
    assert_eq!(plain.clone().ignoring(Vec::new()), plain);
    assert_eq!(ignoring(BodyMode::Form).version, 4);
    let json = Recipe::new(BodyMode::Json, Vec::new(), true);
    assert_eq!(json.ignoring(vec!["/at".to_owned()]).version, 1);
}
